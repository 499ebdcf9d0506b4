package objectstore

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// isolate hides the machine's own sources of credentials, the instance's metadata service included.
func isolate(t *testing.T) (profiles string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	profiles = filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", profiles)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return profiles
}

// signer uploads an object and returns the access key that signed the request.
func (b *bucket) signer() (string, error) {
	if err := b.upload([]byte("x")); err != nil {
		return "", err
	}
	_, credential, _ := strings.Cut(b.requests[len(b.requests)-1].Header.Get("Authorization"), "Credential=")
	id, _, _ := strings.Cut(credential, "/")
	return id, nil
}

func (a *ambientCredentials) awaitRenewal() {
	a.mu.Lock()
	renewing := a.renewing
	a.mu.Unlock()
	if renewing != nil {
		<-renewing
	}
}

func TestARoleIsRenewedInTheBackgroundAndNeverReplacedByUnsignedRequests(t *testing.T) {
	isolate(t)
	var minutes atomic.Int64
	now := func() time.Time { return time.Unix(minutes.Load()*60, 0).UTC() }
	statuses := make(chan int, 1) // the endpoint hangs while it is empty
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case status := <-statuses:
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"AccessKeyId":"key%d","SecretAccessKey":"s","Expiration":%q}`, minutes.Load(), now().Add(time.Hour).Format(time.RFC3339))
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(role.Close)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
	b := newBucket(t, env.ObjectStoreOptions{})
	ambient := b.backend.(*s3).ambient
	ambient.now = now
	expect := func(when, want string) {
		t.Helper()
		if got, err := b.signer(); got != want || err != nil {
			t.Fatalf("%s: signed by %q: %v", when, got, err)
		}
	}
	statuses <- http.StatusOK
	expect("at first", "key0")

	minutes.Store(40)
	expect("while the renewal hangs", "key0")
	statuses <- http.StatusInternalServerError
	ambient.awaitRenewal()
	expect("after the renewal has failed", "key0")
	if len(b.delays) != 1 || !errors.Is(b.delays[0], env.ErrNoCredentials) {
		t.Errorf("reported %v", b.delays)
	}

	minutes.Store(61)
	statuses <- http.StatusForbidden
	sent := len(b.requests)
	for range 2 { // the second request falls into the backoff
		if _, err := b.signer(); !errors.Is(err, env.ErrNoCredentials) || !strings.Contains(err.Error(), "container role: 403") || len(b.requests) != sent {
			t.Errorf("after the expiry: %d requests: %v", len(b.requests)-sent, err)
		}
	}

	minutes.Store(63)
	statuses <- http.StatusOK
	expect("when the endpoint is back", "key63")
}

func TestCredentialsComeFromTheEnvironmentThenAProfile(t *testing.T) {
	profiles := isolate(t)
	b := newBucket(t, env.ObjectStoreOptions{}, pass, refuse(http.StatusForbidden, "AccessDenied"))
	if id, err := b.signer(); id != "" || err != nil {
		t.Errorf("an open server: signed by %q: %v", id, err)
	}
	if _, err := b.signer(); !errors.Is(err, env.ErrStoreDenied) || !strings.Contains(err.Error(), "not signed: the settings and the environment have none") {
		t.Errorf("a server that wants a signature: %v", err)
	}
	if err := os.WriteFile(profiles, []byte("[default]\naws_access_key_id=profile\naws_secret_access_key = s\n[other]\naws_access_key_id=other\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"profile", "environment"} {
		if id, err := newBucket(t, env.ObjectStoreOptions{}).signer(); id != want || err != nil {
			t.Errorf("signed by %q, want %q: %v", id, want, err)
		}
		t.Setenv("AWS_ACCESS_KEY_ID", "environment")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	}
}
