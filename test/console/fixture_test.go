package console

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

func startCluster(t testing.TB, o cluster.Options, settings ...string) *cluster.Cluster {
	t.Helper()
	o.Dir, o.Lab = t.TempDir(), true
	o.Logger = func(*cluster.Node) *slog.Logger {
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	}
	o.OnFault = func(n *cluster.Node, err error) { t.Errorf("node %d: %v", n.ID, err) }
	for _, s := range append(settings, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "share.coordinator.state.topic.num.partitions=1") {
		key, value, _ := strings.Cut(s, "=")
		o.Settings = append(o.Settings, cluster.Setting{Key: key, Value: value})
	}
	c, err := cluster.New(o)
	shop.Check(t, err)
	t.Cleanup(c.Close)
	shop.Check(t, c.Start())
	return c
}

// visitor is an HTTP client of a console. It follows no redirects.
type visitor struct {
	t         testing.TB
	url       string
	transport *http.Transport
	header    http.Header
}

func openConsole(t testing.TB, c *cluster.Cluster, listener string) visitor {
	t.Helper()
	console, err := c.OpenConsole(listener)
	shop.Check(t, err)
	t.Cleanup(console.Close)
	return visitor{t, console.URL, new(http.Transport), http.Header{}}
}

func (v visitor) with(header, value string) visitor {
	v.header = v.header.Clone()
	v.header.Set(header, value)
	return v
}

type reply struct {
	status int
	header http.Header
	body   string
}

// send posts the form, if there is one.
func (v visitor) send(path string, form url.Values) reply {
	v.t.Helper()
	req, err := http.NewRequestWithContext(v.t.Context(), http.MethodGet, v.url+path, strings.NewReader(form.Encode()))
	shop.Check(v.t, err)
	if req.Header, req.Host = v.header.Clone(), v.header.Get("Host"); form != nil {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := v.transport.RoundTrip(req)
	shop.Check(v.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	shop.Check(v.t, err)
	if resp.StatusCode == http.StatusInternalServerError {
		v.t.Fatalf("%s: %s", path, body)
	}
	return reply{resp.StatusCode, resp.Header, string(body)}
}

func (v visitor) expect(status int, path string, form url.Values) reply {
	v.t.Helper()
	r := v.send(path, form)
	if r.status != status {
		v.t.Errorf("%s with %v: status %d, want %d", path, v.header, r.status, status)
	}
	return r
}

// await returns a page once it has all texts.
func (v visitor) await(path string, texts ...string) (body string) {
	v.t.Helper()
	shop.Eventually(v.t, func() error {
		r := v.send(path, nil)
		for _, text := range append(texts, "") {
			if body = r.body; r.status != http.StatusOK || !strings.Contains(body, text) {
				return fmt.Errorf("%s has status %d and lacks %q:\n%s", path, r.status, text, body)
			}
		}
		return nil
	})
	return body
}

func (v visitor) lacks(path string, texts ...string) {
	v.t.Helper()
	body := v.await(path)
	for _, text := range texts {
		if strings.Contains(body, text) {
			v.t.Errorf("%s has %q", path, text)
		}
	}
}

func data[T any](v visitor, path string, texts ...string) T {
	v.t.Helper()
	var page struct{ Data T }
	shop.Check(v.t, json.Unmarshal([]byte(v.await(path, texts...)), &page))
	return page.Data
}

func action(name string, node int32) url.Values {
	return url.Values{"action": {name}, "node": {fmt.Sprint(node)}}
}

func (v visitor) lab(name string, node int32) {
	v.t.Helper()
	v.expect(http.StatusSeeOther, "/lab", action(name, node))
}
