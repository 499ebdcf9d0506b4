//go:build interop

package remotestore

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

func TestContractOfTheServices(t *testing.T) {
	for name, start := range storetest.Servers {
		t.Run(name, func(t *testing.T) {
			server := start(t)
			checkContract(t, server.URL+"/contract", server.Settings)
			t.Run("a missing bucket is no missing object", func(t *testing.T) {
				s := openBlocking(t, server.URL+"-absent", server.Settings)
				if _, err := s.get("k"); err == nil || errors.Is(err, env.ErrObjectMissing) {
					t.Error(err)
				}
			})
			t.Run("damage in transit", func(t *testing.T) { checkDamage(t, server) })
		})
	}
}

// damaging changes the bytes of uploads that consist of the letter Z.
type damaging struct {
	http.RoundTripper
	damaged *atomic.Int32
}

func (d damaging) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		if i := bytes.Index(body, []byte("ZZZZZZZZ")); i >= 0 {
			body[i]++
			d.damaged.Add(1)
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	return d.RoundTripper.RoundTrip(req)
}

func checkDamage(t *testing.T, server storetest.Server) {
	target, err := url.Parse(server.Settings[server.EndpointKey])
	if err != nil {
		t.Fatal(err)
	}
	var damaged atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: target.Scheme, Host: target.Host})
	proxy.Transport = damaging{http.DefaultTransport, &damaged}
	front := httptest.NewServer(proxy)
	defer front.Close()
	settings := maps.Clone(server.Settings)
	settings[server.EndpointKey] = front.URL + target.Path
	s := openBlocking(t, server.URL+"/damage", settings)
	for _, size := range []int{100, 5<<20 + 100} {
		before := damaged.Load()
		if err := s.put("k", []byte(strings.Repeat("Z", size))); !errors.Is(err, env.ErrDamagedInTransit) || damaged.Load() == before {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}
