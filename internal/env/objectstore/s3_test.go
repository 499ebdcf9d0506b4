package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ottla-io/ottla/internal/env"
)

// fault replaces the server's handling of one request; serve is the correct handling.
type fault func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc)

func refuse(status int, code string) fault {
	return func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

func pass(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) { serve(w, r) }

func hang(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

func flipBit(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	body, _ := io.ReadAll(r.Body)
	body[len(body)/2] ^= 1
	r.Body = io.NopCloser(bytes.NewReader(body))
	serve(w, r)
}

// cutResponse drops the connection after half of the body.
func cutResponse(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
	whole := httptest.NewRecorder()
	serve(whole, r)
	maps.Copy(w.Header(), whole.Header())
	w.WriteHeader(whole.Code)
	_, _ = w.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
}

// bucket is a store and a server that holds one object and follows a script of faults.
type bucket struct {
	*store
	mu       sync.Mutex
	script   []fault
	requests []*http.Request
	delays   []error
	object   []byte
	parts    map[string][]byte // of the open multipart upload; nil if there is none
}

func newBucket(t *testing.T, o env.ObjectStoreOptions, script ...fault) *bucket {
	b := &bucket{script: script}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	o.Bucket, o.Region, o.Endpoint = "bucket", "r", server.URL
	o.OnDelay = func(_ env.ObjectVerb, err error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.delays = append(b.delays, err)
	}
	opened, err := Open(o, nil, func(_ string, callback func()) { callback() }, func() {})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = opened.Close() })
	b.store = opened.(*store)
	return b
}

func signed(o env.ObjectStoreOptions) env.ObjectStoreOptions {
	o.Credentials = func() (env.ObjectCredentials, error) {
		return env.ObjectCredentials{AccessKeyID: "id", SecretAccessKey: "secret"}, nil
	}
	return o
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	next := pass
	if b.requests = append(b.requests, r); len(b.script) > 0 {
		next, b.script = b.script[0], b.script[1:]
	}
	b.mu.Unlock()
	next(w, r, b.serve)
}

func (b *bucket) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	sum, query := md5.Sum(body), r.URL.Query()
	b.mu.Lock()
	defer b.mu.Unlock()
	switch claimed := r.Header.Get("Content-MD5"); {
	case claimed != "" && claimed != base64.StdEncoding.EncodeToString(sum[:]):
		refuse(http.StatusBadRequest, "BadDigest")(w, r, nil)
	case r.Method == http.MethodGet && query.Has("uploads"):
		fmt.Fprintf(w, "<ListMultipartUploadsResult>%s</ListMultipartUploadsResult>",
			strings.Repeat("<Upload><Key>k</Key><UploadId>u</UploadId></Upload>", min(len(b.parts), 1)))
	case r.Method == http.MethodGet:
		http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(b.object))
	case r.Method == http.MethodDelete:
		b.parts = nil
		w.WriteHeader(http.StatusNoContent)
	case query.Has("uploads"):
		b.parts = map[string][]byte{}
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
	case query.Has("partNumber"):
		b.parts[query.Get("partNumber")] = body
	case query.Has("uploadId"):
		for _, n := range slices.Sorted(maps.Keys(b.parts)) {
			b.object = append(b.object, b.parts[n]...)
		}
		b.parts = nil
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
	default:
		b.object = body
	}
}

func await(request func(done func(error))) error {
	result := make(chan error)
	request(func(err error) { result <- err })
	return <-result
}

func (b *bucket) upload(data []byte) error {
	return await(func(done func(error)) {
		b.Put("k", io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))), done)
	})
}

func pattern(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(i % 251)
	}
	return data
}

func TestAnUploadThatIsDamagedInTransitIsRefusedAndRepeated(t *testing.T) {
	t.Parallel()
	data := pattern(2500)
	for _, c := range []struct {
		partBytes int64
		script    []fault
		requests  int
	}{
		{0, []fault{flipBit}, 2},
		{1000, []fault{pass, pass, flipBit}, 6}, // only the damaged part is sent again
	} {
		b := newBucket(t, signed(env.ObjectStoreOptions{PartBytes: c.partBytes}), c.script...)
		if err := b.upload(data); err != nil || !bytes.Equal(b.object, data) || len(b.requests) != c.requests {
			t.Errorf("parts of %d bytes: intact %t after %d requests: %v", c.partBytes, bytes.Equal(b.object, data), len(b.requests), err)
		}
		if len(b.delays) != 1 || !errors.Is(b.delays[0], env.ErrDamagedInTransit) {
			t.Errorf("reported %v", b.delays)
		}
	}
}

func TestPartsOfFailedUploadsAreDiscarded(t *testing.T) {
	t.Parallel()
	deny := refuse(http.StatusForbidden, "AccessDenied")
	b := newBucket(t, signed(env.ObjectStoreOptions{PartBytes: 1000}), pass, pass, deny)
	if err := b.upload(pattern(2500)); !errors.Is(err, env.ErrStoreDenied) || b.parts != nil {
		t.Errorf("%d parts stay after: %v", len(b.parts), err)
	}
	b = newBucket(t, signed(env.ObjectStoreOptions{PartBytes: 1000}), pass, pass, deny, deny)
	if err := b.upload(pattern(2500)); err == nil || len(b.parts) != 1 {
		t.Fatalf("%d parts after a refused abort: %v", len(b.parts), err)
	}
	if err := await(func(done func(error)) { b.AbortUploads("other/", done) }); err == nil || len(b.parts) != 1 { // the server ignores the prefix
		t.Errorf("%d parts stay after AbortUploads of another prefix: %v", len(b.parts), err)
	}
	if err := await(func(done func(error)) { b.AbortUploads("k", done) }); err != nil || b.parts != nil {
		t.Errorf("%d parts stay after AbortUploads: %v", len(b.parts), err)
	}
}

func TestADownloadResumesAfterEachKindOfFailure(t *testing.T) {
	t.Parallel()
	data := pattern(4000)
	script := []fault{refuse(http.StatusServiceUnavailable, "ServiceUnavailable"), cutResponse, cutResponse}
	b, got := newBucket(t, signed(env.ObjectStoreOptions{}), slices.Concat(script, []fault{pass}, script)...), make([]byte, 2000)
	b.object = data
	if err := await(func(done func(error)) { b.ReadAt("k", got, 1000, done) }); err != nil || !bytes.Equal(got, data[1000:3000]) {
		t.Errorf("a range: %v", err)
	}
	err := await(func(done func(error)) { b.Get("k", 4000, func(whole []byte, err error) { got = whole; done(err) }) })
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("a whole object: %v", err)
	}
	var ranges []string
	for _, r := range b.requests {
		ranges = append(ranges, strings.TrimPrefix(r.Header.Get("Range"), "bytes="))
	}
	if want := []string{"1000-2999", "1000-2999", "2000-2999", "2500-2999", "", "", "2000-3999", "3000-3999"}; !slices.Equal(ranges, want) || len(b.delays) != 6 {
		t.Errorf("asked for %q, and reported %v", ranges, b.delays)
	}
}

func TestAHungRequestIsReportedAndRetried(t *testing.T) {
	t.Parallel()
	const short = 5 * time.Millisecond
	for want, shorten := range map[error]func(*store){
		errStalled:               func(s *store) { s.stallTimeout = short },
		context.DeadlineExceeded: func(s *store) { s.opts.AttemptTimeout = short },
	} {
		b := newBucket(t, signed(env.ObjectStoreOptions{}), hang, hang, hang, hang)
		shorten(b.store)
		if err := b.upload(pattern(10)); !errors.Is(err, want) || len(b.delays) != maxAttempts-1 || !errors.Is(b.delays[0], want) {
			t.Errorf("%v after %v, want %v", err, b.delays, want)
		}
	}
}

func TestTimeoutsEndWithTheResponseHeaders(t *testing.T) {
	t.Parallel()
	r := request{store: newBucket(t, signed(env.ObjectStoreOptions{})).store}
	ended := false
	err := r.try(t.Context(), func() { ended = true }, func(a attempt) error {
		return (&download{missing: make([]byte, 1)}).receive(a, strings.NewReader("x"))
	})
	if err != nil || !ended {
		t.Errorf("the call's timeout has ended: %t; %v", ended, err)
	}
}

func TestUploadsShareOneRate(t *testing.T) {
	p, now := pacer{bytesPerSecond: 1000}, time.Unix(1, 0)
	got := []time.Duration{p.reserve(now, 500), p.reserve(now, 2000), p.reserve(now.Add(time.Second), 1), p.reserve(now.Add(time.Hour), 1)}
	if want := []time.Duration{0, 500 * time.Millisecond, 1500 * time.Millisecond, 0}; !slices.Equal(got, want) {
		t.Errorf("pieces wait %v, want %v", got, want)
	}
}

func TestVirtualHostsAreUsedOnlyWherePossible(t *testing.T) {
	for target, want := range map[[2]string]minio.BucketLookupType{
		{"https://s3.example", "a"}: minio.BucketLookupDNS, {"http://s3.example", "a.b"}: minio.BucketLookupDNS,
		{"https://s3.example", "a.b"}: minio.BucketLookupPath, {"http://127.0.0.1:9000", "a"}: minio.BucketLookupPath,
	} {
		endpoint, _ := url.Parse(target[0])
		if got := bucketLookup(env.ObjectStoreOptions{Bucket: target[1], PathStyle: new(false)}, endpoint); got != want {
			t.Errorf("%v: style %d, want %d", target, got, want)
		}
	}
}
