package objectstore

import (
	"io"
	"net/http"
)

// keepAliveKey is the context key of the func() that tells an attempt that a response is arriving.
type keepAliveKey struct{}

// keepAliveTransport reports the headers and the bytes of each response to its attempt. The S3 library reads
// most responses whole before it returns, so a slow one would otherwise look like a stall.
type keepAliveTransport struct{ http.RoundTripper }

func (t keepAliveTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if keepAlive, ok := req.Context().Value(keepAliveKey{}).(func()); ok && err == nil {
		keepAlive()
		resp.Body = keepAliveBody{resp.Body, keepAlive}
	}
	return resp, err
}

type keepAliveBody struct {
	io.ReadCloser
	keepAlive func()
}

func (b keepAliveBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.keepAlive()
	}
	return n, err
}
