package awsauth

import (
	"encoding/base64"
	"encoding/json"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// The files in testdata are the output of Amazon's aws-msk-iam-auth 2.4.0, with these dummy keys and
// AWS_REGION=us-east-2. The token is decoded, and the user agent, which is not signed, is replaced.
func dummy(token string) Credentials {
	return Credentials{AccessKeyID: "DUMMYID", SecretAccessKey: "dummy/secret", SessionToken: token}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func signedAt(text string) time.Time { return must(time.Parse("20060102T150405Z", text)) }

func fieldsOf(message []byte) (fields map[string]string) {
	must(0, json.Unmarshal(message, &fields))
	delete(fields, "user-agent")
	return fields
}

func TestMessagesEqualAmazons(t *testing.T) {
	t.Setenv("AWS_REGION", "us-east-2")
	for line := range strings.Lines(string(must(os.ReadFile("testdata/messages.jsonl")))) {
		want := fieldsOf([]byte(line))
		got := must(MSKMessage(dummy(want["x-amz-security-token"]), want["host"], must(Region(want["host"])), signedAt(want["x-amz-date"])))
		if diff := cmp.Diff(want, fieldsOf(got)); diff != "" {
			t.Error(diff)
		}
	}
}

func TestTokenEqualsAmazons(t *testing.T) {
	want := must(url.Parse(strings.TrimSpace(string(must(os.ReadFile("testdata/token.txt"))))))
	query := want.Query()
	query.Set("User-Agent", userAgent)
	token := must(MSKToken(dummy(query.Get("X-Amz-Security-Token")), "us-east-2", signedAt(query.Get("X-Amz-Date"))))
	got := must(url.Parse(string(must(base64.RawURLEncoding.DecodeString(token)))))
	if diff := cmp.Diff(query, got.Query()); diff != "" || got.Host != want.Host {
		t.Error(got.Host, diff)
	}
}

func TestHostWithoutARegion(t *testing.T) {
	t.Setenv("AWS_REGION", "")
	t.Setenv("AWS_DEFAULT_REGION", "")
	if region, err := Region("my-kafka-1.example.com"); err == nil {
		t.Errorf("the region is %s", region)
	}
}

func TestEndpointsOfSTS(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL_STS", "")
	for id, want := range map[Identity]string{
		{}:                                      "https://sts.amazonaws.com",
		{STSRegion: "ap-southeast-2"}:           "https://sts.ap-southeast-2.amazonaws.com",
		{STSRegion: "cn-north-1"}:               "https://sts.cn-north-1.amazonaws.com.cn",
		{STSRegion: "us-east-2", UseFIPS: true}: "https://sts-fips.us-east-2.amazonaws.com",
		{UseFIPS: true}:                         "",
		{STSRegion: "example.com/"}:             "",
	} {
		if got, _ := id.sts(); (id.Check() != nil) != (want == "") || want != "" && got != want {
			t.Errorf("%+v: %s, %v", id, got, id.Check())
		}
	}
}
