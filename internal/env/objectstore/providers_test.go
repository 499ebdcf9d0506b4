package objectstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/awsauth"
)

const instanceEndpointVariable = "AWS_EC2_METADATA_SERVICE_ENDPOINT"

// The test sets the proxy itself, because net/http reads HTTP_PROXY only once and exempts loopback.
func TestRolesOfContainersAndInstancesUseNoProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the proxy got %s %s with the token %q", r.Method, r.URL, r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/security-credentials/") || r.Method == http.MethodPut {
			fmt.Fprint(w, "name")
			return
		}
		fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"role","SecretAccessKey":"s"}`)
	}))
	defer role.Close()
	proxyURL, err := url.Parse(proxy.URL)
	if err != nil {
		t.Fatal(err)
	}
	for _, variable := range []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI", instanceEndpointVariable} {
		isolate(t)
		t.Setenv(instanceEndpointVariable, role.URL) // so that no lookup can reach a real metadata service
		t.Setenv(variable, role.URL)
		t.Setenv("AWS_EC2_METADATA_DISABLED", "")
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "token")
		if value, err := awsauth.LookUp(t.Context(), http.ProxyURL(proxyURL)); value.AccessKeyID != "role" {
			t.Errorf("%s: the key is %q: %v", variable, value.AccessKeyID, err)
		}
	}
}

func TestInterruptedUploadsAreFoundByTheirKey(t *testing.T) {
	for store, lists := range map[string]func(key, prefix string) bool{
		"S3":               strings.HasPrefix,
		"MinIO":            func(key, prefix string) bool { return key == prefix },
		"directory bucket": func(key, prefix string) bool { return strings.HasSuffix(prefix, "/") && strings.HasPrefix(key, prefix) },
	} {
		var aborted []string
		server := func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
			if r.Method == http.MethodDelete {
				aborted = append(aborted, r.URL.Path)
				w.WriteHeader(http.StatusNoContent)
				return
			}
			fmt.Fprint(w, "<ListMultipartUploadsResult>")
			for _, key := range []string{"p/1-running.log", "p/2-interrupted.log"} {
				if lists(key, r.URL.Query().Get("prefix")) {
					fmt.Fprintf(w, "<Upload><Key>%s</Key><UploadId>u</UploadId></Upload>", key)
				}
			}
			fmt.Fprint(w, "</ListMultipartUploadsResult>")
		}
		b := newBucket(t, signed(env.ObjectStoreOptions{}), server, server, server)
		b.backend.(*s3).directoryBucket = store == "directory bucket"
		err := await(func(done func(error)) { b.AbortUploads("p/2-interrupted.log", done) })
		if err != nil || !slices.Equal(aborted, []string{"/bucket/p/2-interrupted.log"}) {
			t.Errorf("%s: aborted %v: %v", store, aborted, err)
		}
	}
}
