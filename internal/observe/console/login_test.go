package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ottla-io/ottla/internal/observe/inspect"
)

func TestAnUncheckedPasswordIsNotCalledWrong(t *testing.T) {
	c := &Console{exposed: true, logins: newLogins(1), o: Options{Node: func() *inspect.Inspector { return new(inspect.Inspector) }}}
	c.logins.checking <- struct{}{}
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	for path, method := range map[string]string{"/login": http.MethodPost, "/topics": http.MethodGet} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(expired, method, path, nil)
		r.SetBasicAuth("alice", "secret")
		if c.routes().ServeHTTP(w, r); w.Code != http.StatusServiceUnavailable {
			t.Errorf("%s: status %d, want 503", path, w.Code)
		}
	}
}
