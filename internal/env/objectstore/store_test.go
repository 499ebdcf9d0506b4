package objectstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
)

func open(t *testing.T, o env.ObjectStoreOptions) env.ObjectStore {
	t.Helper()
	store, err := real.New(real.Options{}).OpenObjectStore(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}

// scripted returns an S3 store whose server misbehaves as a real one cannot be made to.
func scripted(t *testing.T, timeout time.Duration, handler http.HandlerFunc) env.ObjectStore {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return open(t, env.ObjectStoreOptions{Bucket: "bucket", Region: "r", Endpoint: server.URL, Timeout: timeout, Credentials: func() (env.ObjectCredentials, error) {
		return env.ObjectCredentials{AccessKeyID: "id", SecretAccessKey: "secret"}, nil
	}})
}

func wait(request func(done func(error))) error {
	result := make(chan error)
	request(func(err error) { result <- err })
	return <-result
}

func list(store env.ObjectStore) (keys []string, err error) {
	err = wait(func(done func(error)) { store.List("a/", func(k []string, err error) { keys = k; done(err) }) })
	return keys, err
}

func TestDirectory(t *testing.T) {
	store, p := open(t, env.ObjectStoreOptions{Dir: t.TempDir() + "/new"}), make([]byte, 3)
	put := func(done func(error)) { store.Put("a/k", io.NewSectionReader(strings.NewReader("hello"), 0, 5), done) }
	read := func(offset int64) error { return wait(func(done func(error)) { store.ReadAt("a/k", p, offset, done) }) }
	remove := func(done func(error)) { store.Delete("a/k", done) }
	if err := errors.Join(wait(put), read(2)); err != nil || string(p) != "llo" {
		t.Errorf("read %q: %v", p, err)
	}
	if err := read(3); !errors.Is(err, env.ErrObjectShort) {
		t.Errorf("past the end: %v", err)
	}
	if keys, err := list(store); !slices.Equal(keys, []string{"a/k"}) {
		t.Errorf("listed %v: %v", keys, err)
	}
	if err := errors.Join(wait(remove), wait(remove)); err != nil || !errors.Is(read(0), env.ErrObjectMissing) {
		t.Errorf("deleting twice: %v, then %v", err, read(0))
	}
}

func TestS3ErrorsAreClassifiedAndOnlyTransientOnesRetried(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status   int
		code     string
		want     error
		attempts int32
	}{
		{403, "AccessDenied", env.ErrStoreDenied, 1}, {503, "SlowDown", env.ErrStoreThrottled, 4}, {429, "TooMany", env.ErrStoreThrottled, 4},
		{404, "NoSuchKey", env.ErrObjectMissing, 1}, {416, "InvalidRange", env.ErrObjectShort, 1},
		{403, "InvalidObjectState", env.ErrObjectArchived, 1},
	} {
		var requests atomic.Int32
		store := scripted(t, 0, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(c.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", c.code)
		})
		if err := wait(func(done func(error)) { store.ReadAt("k", make([]byte, 1), 0, done) }); !errors.Is(err, c.want) || requests.Load() != c.attempts {
			t.Errorf("%s: %v after %d requests", c.code, err, requests.Load())
		}
		if err := wait(func(done func(error)) { store.Delete("k", done) }); (err == nil) != (c.code == "NoSuchKey") {
			t.Errorf("%s on a deletion: %v", c.code, err)
		}
	}
}

func TestS3ListingsAreReadToTheEnd(t *testing.T) {
	t.Parallel()
	var failing atomic.Bool
	store := scripted(t, 0, func(w http.ResponseWriter, r *http.Request) {
		page, _ := strconv.Atoi(r.FormValue("continuation-token"))
		if page == 2 && failing.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>"+
			"<Contents><Key>a/%d</Key></Contents></ListBucketResult>", page < 2, page+1, page)
	})
	if keys, err := list(store); err != nil || !slices.Equal(keys, []string{"a/0", "a/1", "a/2"}) {
		t.Errorf("listed %v: %v", keys, err)
	}
	failing.Store(true)
	if keys, err := list(store); err == nil {
		t.Errorf("a failed page gives %v and no error", keys)
	}
}

func TestASilentS3TimesOut(t *testing.T) {
	store := scripted(t, 20*time.Millisecond, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	if _, err := list(store); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}
