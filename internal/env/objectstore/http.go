package objectstore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// tokenTimeout bounds a request for an access token.
const tokenTimeout = 10 * time.Second

// idleConnections covers the requests that a restore has in flight, so that it reuses its connections.
const idleConnections = 128

// httpBackend is what the backends for Azure and Google share.
type httpBackend struct {
	transport *http.Transport
	client    *http.Client
}

func newHTTPBackend(authorities []*x509.Certificate) httpBackend {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
		DisableCompression: true, MaxIdleConnsPerHost: idleConnections, IdleConnTimeout: time.Minute,
	}
	trust(transport.TLSClientConfig, authorities)
	return httpBackend{transport, &http.Client{
		Transport: keepAliveTransport{transport}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// tokenClient returns a client for an identity provider.
func (b httpBackend) tokenClient() *http.Client {
	return &http.Client{Transport: tokenRetries{b.transport}, Timeout: tokenTimeout}
}

// tokenRetries repeats a request to an identity provider that is overloaded or drops the connection.
// The libraries report that like wrong credentials, which no caller retries.
type tokenRetries struct{ http.RoundTripper }

func (t tokenRetries) RoundTrip(req *http.Request) (*http.Response, error) {
	for n := 1; ; n++ {
		resp, err := t.RoundTripper.RoundTrip(req)
		isTransient := err != nil || resp.StatusCode >= http.StatusInternalServerError || resp.StatusCode == http.StatusTooManyRequests
		if !isTransient || n == maxAttempts || req.Body != nil && req.GetBody == nil {
			return resp, err
		}
		if err == nil {
			_ = resp.Body.Close() // nothing reads the refusal
		}
		if err := sleep(req.Context(), minBackoff<<n); err != nil {
			return nil, err
		}
		req = req.Clone(req.Context())
		if req.Body != nil {
			if req.Body, err = req.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// abortUploads has nothing to do: both services discard an unfinished upload after a week.
func (httpBackend) abortUploads(request) error { return nil }

func (b httpBackend) close() { b.transport.CloseIdleConnections() }

func (httpBackend) transient(err error) bool {
	r, hasResponse := errors.AsType[*refusal](err)
	switch {
	case errors.Is(err, env.ErrStoreThrottled), errors.Is(err, env.ErrDamagedInTransit):
		return true
	case isFinal(err):
		return false
	case !hasResponse: // the connection failed, or the response was garbled
		return true
	}
	return r.status >= http.StatusInternalServerError && r.status != http.StatusNotImplemented || r.status == http.StatusRequestTimeout
}

// refusal is a response with an error status.
type refusal struct {
	status int
	reason string
}

func (r *refusal) Error() string { return fmt.Sprintf("HTTP status %d: %.300s", r.status, r.reason) }

// classify wraps a refusal in the error of env.ObjectStore that its status stands for, if there is one.
func (r *refusal) classify() error {
	switch r.status {
	case http.StatusRequestedRangeNotSatisfiable:
		return env.ErrObjectShort
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %w", env.ErrStoreDenied, r)
	case http.StatusTooManyRequests:
		return fmt.Errorf("%w: %w", env.ErrStoreThrottled, r)
	}
	return r
}

// withoutURL drops the URL from the error of a request. Its query may hold a SAS token or the id of an upload,
// each of which grants access.
func withoutURL(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok && !errors.Is(err, env.ErrNoCredentials) {
		return failed.Err
	}
	return err
}

// checkEndpoint returns an endpoint's URL without a final slash.
func checkEndpoint(text string) (string, error) {
	if u, err := url.Parse(text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return "", errors.New("the store's endpoint must be an http or https URL without credentials or parameters")
	}
	return strings.TrimSuffix(text, "/"), nil
}

// sum returns the checksum of a body, which takes an extra read before the body is sent.
func sum(h hash.Hash, body *io.SectionReader) ([]byte, error) {
	buf := env.NewBuffer(pieceBytes)
	defer buf.Release()
	n, err := io.CopyBuffer(h, io.NewSectionReader(body, 0, body.Size()), buf.B)
	if err == nil && n < body.Size() {
		err = io.ErrUnexpectedEOF
	}
	return h.Sum(nil), err
}

// includes reports whether a key under the listing's prefix belongs to it. The services list from a key on,
// not after it.
func (l listing) includes(key string) bool {
	return key > l.after && (l.isRecursive || !strings.Contains(strings.TrimPrefix(key, l.prefix), "/"))
}
