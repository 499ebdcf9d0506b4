package awsauth

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	awscredentials "github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
)

const userAgent = "ottla"

var regionName = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)?-(central|(north|south)(east|west)?|east|west)-\d+$`)

// Region returns the region in a broker's host name, or else that of the environment.
func Region(host string) (string, error) {
	for _, label := range slices.Backward(strings.Split(strings.ToLower(host), ".")) {
		if regionName.MatchString(label) {
			return label, nil
		}
	}
	if region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")); region != "" {
		return region, nil
	}
	return "", fmt.Errorf("the host name %s has no AWS region in it; set AWS_REGION", host)
}

// presign returns the parameters of a request to connect to a host, signed with Signature Version 4.
func presign(c Credentials, host, region string, now time.Time) (url.Values, error) {
	query := url.Values{"Action": {"kafka-cluster:Connect"}, "X-Amz-Expires": {"900"}}
	req := &http.Request{Method: http.MethodGet, URL: &url.URL{Scheme: "https", Host: host, RawQuery: query.Encode()}, Header: http.Header{}}
	emptyBody := sha256.Sum256(nil)
	err := sigv4.New().SignRequest(&sigv4.SignRequestInput{
		Request: req, PayloadHash: emptyBody[:], Service: "kafka-cluster", Region: region, Time: now, SignatureType: v4.SignatureTypeQueryString,
		Credentials: awscredentials.Credentials{AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.SessionToken},
	})
	return req.URL.Query(), err
}

// MSKMessage returns the client's message of the mechanism AWS_MSK_IAM. Only the named host accepts it.
func MSKMessage(c Credentials, host, region string, now time.Time) ([]byte, error) {
	query, err := presign(c, host, region, now)
	if err != nil {
		return nil, err
	}
	fields := map[string]string{"version": "2020_10_22", "host": host, "user-agent": userAgent}
	for key := range query {
		fields[strings.ToLower(key)] = query.Get(key)
	}
	return json.Marshal(fields)
}

// MSKToken returns a token for OAUTHBEARER. Every cluster in the region accepts it for 15 minutes.
func MSKToken(c Credentials, region string, now time.Time) (string, error) {
	host := "kafka." + region + ".amazonaws.com"
	query, err := presign(c, host, region, now)
	if err != nil {
		return "", err
	}
	query.Set("User-Agent", userAgent)
	return base64.RawURLEncoding.EncodeToString([]byte("https://" + host + "/?" + strings.ReplaceAll(query.Encode(), "+", "%20"))), nil
}
