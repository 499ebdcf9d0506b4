package serve

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Go reads HTTP_PROXY once in a process, so the probe runs in a child.
func TestReadyIgnoresTheProxy(t *testing.T) {
	const urlVariable = "READY_TEST_URL"
	if url := os.Getenv(urlVariable); url != "" {
		if err := askReady(t.Context(), url); err != nil {
			t.Fatal(err)
		}
		return
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ready") }))
	defer node.Close()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the probe went to the proxy", http.StatusBadGateway)
	}))
	defer proxy.Close()
	url := strings.Replace(node.URL, "127.0.0.1", "LOCALHOST", 1) // Go exempts only the usual spellings from the proxy
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), urlVariable+"="+url, "HTTP_PROXY="+proxy.URL, "NO_PROXY=", "no_proxy=")
	if output, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}
