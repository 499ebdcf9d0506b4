package objectstore

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ottla-io/ottla/internal/env"
)

// slowStore is a transport whose responses begin with a space each second.
type slowStore struct {
	spaces int
	body   string
}

func (s slowStore) RoundTrip(req *http.Request) (*http.Response, error) {
	body := io.MultiReader(&spaces{req.Context(), s.spaces}, strings.NewReader(s.body))
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(body), Request: req}, nil
}

type spaces struct {
	ctx  context.Context
	left int
}

func (s *spaces) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	if err := sleep(s.ctx, time.Second); err != nil {
		return 0, err
	}
	s.left--
	return copy(p, " "), nil
}

// The clock is virtual, so the timeouts are the real ones.
func TestASlowResponseIsNoStall(t *testing.T) {
	complete := func(r request, s *s3) error { return s.sendParts(r, "id", nil, minio.PutObjectOptions{}) }
	list := func(r request, s *s3) error {
		return r.call(func(a attempt) error { return s.list(a.ctx, listing{}, func(env.ObjectInfo) bool { return true }) })
	}
	const completed = "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>"
	for name, c := range map[string]struct {
		call  func(request, *s3) error
		store slowStore
		want  error
	}{
		"completion":         {complete, slowStore{300, completed}, nil},
		"listing":            {list, slowStore{35, "<ListBucketResult></ListBucketResult>"}, nil},
		"listing of uploads": {func(r request, s *s3) error { return s.abortUploads(r) }, slowStore{35, "<ListMultipartUploadsResult/>"}, nil},
		"endless completion": {complete, slowStore{-1, ""}, errStalled},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := signed(env.ObjectStoreOptions{Bucket: "bucket", Region: "r", Endpoint: "http://127.0.0.1:1", OnDelay: func(env.ObjectVerb, error) {}})
			opened, err := Open(o, nil, func(_ string, callback func()) { callback() }, func() {})
			if err != nil {
				t.Fatal(err)
			}
			defer opened.Close()
			backend := opened.(*store).backend.(*s3)
			backend.transport.RegisterProtocol("http", c.store) // no request reaches a socket
			if err := c.call(request{store: opened.(*store), key: "k"}, backend); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		})
	}
}
