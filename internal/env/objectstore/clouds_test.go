package objectstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

// cloud is a store whose server is a script, for what the emulators cannot do.
type cloud struct {
	env.ObjectStore
	requests atomic.Int32
}

// startCloud runs a server with TLS. configure gets its URL.
func startCloud(t *testing.T, configure func(url string, o *env.ObjectStoreOptions), handler http.HandlerFunc) *cloud {
	c := &cloud{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.requests.Add(1); handler(w, r) }))
	t.Cleanup(server.Close)
	o := env.ObjectStoreOptions{Bucket: "bucket", Endpoint: server.URL}
	configure(server.URL, &o)
	var err error
	if c.ObjectStore, err = Open(o, nil, func(_ string, callback func()) { callback() }, func() {}, server.Certificate()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (c *cloud) read() error {
	return await(func(done func(error)) { c.ReadAt("k", make([]byte, 1), 0, done) })
}

func withSAS(_ string, o *env.ObjectStoreOptions) {
	o.Azure = &env.AzureLogin{SASToken: "?sv=1&sig=hunter2"}
}

func anonymous(_ string, o *env.ObjectStoreOptions) { o.GCS = &env.GCSLogin{IsAnonymous: true} }

func TestErrorsOfAzureAndGoogle(t *testing.T) {
	const hangUp = 0
	for _, c := range []struct {
		configure func(string, *env.ObjectStoreOptions)
		status    int
		reason    string
		want      error
		requests  int32
	}{
		{withSAS, 403, "AuthorizationFailure", env.ErrStoreDenied, 1},
		{withSAS, 503, "ServerBusy", env.ErrStoreThrottled, maxAttempts},
		{withSAS, 500, "InternalError", nil, maxAttempts},
		{withSAS, 404, "BlobNotFound", env.ErrObjectMissing, 1},
		{withSAS, 404, "ContainerNotFound", nil, 1},
		{withSAS, hangUp, "", nil, maxAttempts},
		{anonymous, 401, "Invalid Credentials", env.ErrStoreDenied, 1},
		{anonymous, 429, "Slow down", env.ErrStoreThrottled, maxAttempts},
		{anonymous, 408, "Timeout", nil, maxAttempts},
		{anonymous, 404, "No such object: bucket/k", env.ErrObjectMissing, 1},
		{anonymous, 404, "The specified bucket does not exist.", nil, 2},
	} {
		store := startCloud(t, c.configure, func(w http.ResponseWriter, _ *http.Request) {
			if c.status == hangUp {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("x-ms-error-code", c.reason)
			http.Error(w, c.reason, c.status)
		})
		err := store.read()
		isRight := errors.Is(err, c.want) || c.want == nil && !isFinal(err)
		if err == nil || !isRight || store.requests.Load() != c.requests || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%d %s: %v after %d requests", c.status, c.reason, err, store.requests.Load())
		}
	}
}

func TestResumableUploadGoesOnFromWhatGoogleHasKept(t *testing.T) {
	var ranges []string
	store := startCloud(t, func(url string, o *env.ObjectStoreOptions) { anonymous(url, o); o.PartBytes = 4 }, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method == http.MethodPost {
			w.Header().Set("Location", "https://"+r.Host+"/session")
			return
		}
		switch ranges = append(ranges, r.Header.Get("Content-Range")+" "+string(body)); len(ranges) {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2, 3:
			w.Header().Set("Range", map[int]string{2: "bytes=0-1", 3: "bytes=0-5"}[len(ranges)])
			w.WriteHeader(statusIncomplete)
		default:
			fmt.Fprint(w, `{"crc32c":"4waSgw=="}`) // the check value of CRC32C
		}
	})
	err := await(func(done func(error)) {
		store.Put("k", io.NewSectionReader(strings.NewReader("123456789"), 0, 9), done)
	})
	if want := []string{"bytes 0-3/9 1234", "bytes 0-3/9 1234", "bytes 2-5/9 3456", "bytes 6-8/9 789"}; err != nil || !slices.Equal(ranges, want) {
		t.Errorf("sent %q: %v", ranges, err)
	}
}

func TestGoogleListingsAreReadToTheEnd(t *testing.T) {
	store := startCloud(t, anonymous, func(w http.ResponseWriter, r *http.Request) {
		page := cmp.Or(r.FormValue("pageToken"), "1")
		fmt.Fprintf(w, `{"kind":"storage#objects","nextPageToken":%q,"items":[{"name":"a/%s","size":"1"}]}`, map[string]string{"1": "2"}[page], page)
	})
	var keys []string
	err := await(func(done func(error)) { store.List("a/", func(k []string, err error) { keys = k; done(err) }) })
	if err != nil || !slices.Equal(keys, []string{"a/1", "a/2"}) {
		t.Errorf("listed %v: %v", keys, err)
	}
}

// serveToBearer serves an object of one byte to the holder of a token.
func serveToBearer(w http.ResponseWriter, r *http.Request, token string) {
	if r.Header.Get("Authorization") != "Bearer "+token {
		w.WriteHeader(http.StatusForbidden)
	}
	fmt.Fprint(w, "x")
}

func writeSecret(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestGoogleCredentialsCanBeReplaced(t *testing.T) {
	var text string
	store := startCloud(t, func(_ string, o *env.ObjectStoreOptions) {
		o.GCS = &env.GCSLogin{Credentials: func() ([]byte, error) { return []byte(text), nil }}
	}, func(w http.ResponseWriter, r *http.Request) { serveToBearer(w, r, "new") })
	for _, step := range []struct {
		text string
		want error
	}{{"", env.ErrNoCredentials}, {`{"access_token":"old"}`, env.ErrStoreDenied}, {`{"access_token":"new"}`, nil}, {`{"access_`, nil}} {
		text = step.text
		if err := store.read(); !errors.Is(err, step.want) {
			t.Errorf("with %s: %v", text, err)
		}
	}
}

// Both identities exchange a token in a file for an access token, here at the test's own server.
func TestWorkloadIdentities(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AZURE_") {
			t.Setenv(name, "")
		}
	}
	for name, configure := range map[string]func(url, tokenFile string, o *env.ObjectStoreOptions){
		"Azure": func(url, tokenFile string, o *env.ObjectStoreOptions) {
			for key, value := range map[string]string{"AUTHORITY_HOST": url, "TENANT_ID": "tenant", "CLIENT_ID": "client", "FEDERATED_TOKEN_FILE": tokenFile} {
				t.Setenv("AZURE_"+key, value)
			}
			o.Azure = &env.AzureLogin{}
		},
		"Google": func(url, tokenFile string, o *env.ObjectStoreOptions) {
			t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", writeSecret(t, fmt.Sprintf(`{"type":"external_account","audience":"pool",`+
				`"subject_token_type":"urn:ietf:params:oauth:token-type:jwt","token_url":"%s/token","credential_source":{"file":%q}}`, url, tokenFile)))
			o.GCS = &env.GCSLogin{}
		},
	} {
		for subject, want := range map[string]error{"trusted": nil, "unknown": env.ErrNoCredentials} {
			store := startCloud(t, func(url string, o *env.ObjectStoreOptions) { configure(url, writeSecret(t, subject), o) }, func(w http.ResponseWriter, r *http.Request) {
				switch w.Header().Set("Content-Type", "application/json"); {
				case strings.HasSuffix(r.URL.Path, "/openid-configuration"):
					fmt.Fprintf(w, `{"token_endpoint":"https://%s/tenant/token","authorization_endpoint":"https://%[1]s/tenant/a","issuer":"https://%[1]s/tenant/v2.0"}`, r.Host)
				case !strings.HasSuffix(r.URL.Path, "/token"):
					serveToBearer(w, r, "granted")
				case r.FormValue("client_assertion")+r.FormValue("subject_token") == "trusted":
					fmt.Fprint(w, `{"access_token":"granted","token_type":"Bearer","expires_in":3600}`)
				default:
					http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
				}
			})
			if err := store.read(); !errors.Is(err, want) {
				t.Errorf("%s with the subject %s: %v", name, subject, err)
			}
		}
	}
}
