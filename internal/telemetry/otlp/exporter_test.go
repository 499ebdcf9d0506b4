package otlp

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ottla-io/ottla/internal/telemetry"
)

// collector is an HTTP server on in-memory connections, so that the tests run in virtual time.
type collector struct {
	*exporter
	conns  chan net.Conn
	down   atomic.Bool
	dials  atomic.Int32
	logged strings.Builder

	requestsMu sync.Mutex
	requests   []time.Time
	lastBody   []byte
}

func (c *collector) Addr() net.Addr { return &net.TCPAddr{} }

func (c *collector) Close() error { c.exporter.Close(); return nil }

func (c *collector) Accept() (net.Conn, error) {
	select {
	case conn := <-c.conns:
		return conn, nil
	case <-c.ctx.Done():
		return nil, net.ErrClosed
	}
}

// withCollector runs a test. respond gets the number of the request, from 1.
func withCollector(t *testing.T, respond func(n int, w http.ResponseWriter, r *http.Request), test func(*testing.T, *collector)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &collector{conns: make(chan net.Conn)}
		e, _ := NewExporter("http://user:hunter2@localhost/v1/metrics", slog.New(slog.NewTextHandler(&c.logged, nil)))
		c.exporter = e.(*exporter)
		c.client.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			if c.down.Load() {
				return nil, errors.New("connection refused")
			}
			client, server := net.Pipe()
			c.dials.Add(1)
			c.conns <- server
			return client, nil
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			c.requestsMu.Lock()
			c.lastBody = body
			c.requests = append(c.requests, now())
			n := len(c.requests)
			c.requestsMu.Unlock()
			respond(n, w, r)
		})}
		go func() { _ = server.Serve(c) }()
		defer server.Close()
		if test(t, c); strings.Contains(c.logged.String(), "hunter2") {
			t.Error("the log shows the password")
		}
	})
}

// push exports some pushes and lets time pass.
func (c *collector) push(count, size int, then time.Duration) {
	for range count {
		_ = c.Export(nil, appendField(nil, resourceMetricsField, appendField(nil, 3, make([]byte, size))))
	}
	<-time.After(then) //nolint:forbidigo // virtual time
	synctest.Wait()
}

func (c *collector) expect(t *testing.T, want telemetry.ExportStats, logged ...string) {
	t.Helper()
	if got := c.Stats(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, text := range logged {
		if !strings.Contains(c.logged.String(), text) {
			t.Errorf("the log lacks %q:\n%s", text, &c.logged)
		}
	}
}

func TestStatuses(t *testing.T) {
	for _, status := range []int{301, 302, 307, 400, 401, 413, 429, 500, 502, 503, 504} {
		withCollector(t, func(n int, w http.ResponseWriter, _ *http.Request) {
			if n == 1 {
				w.Header().Set("Location", "/other")
				w.Header().Set("Retry-After", "20")
				w.WriteHeader(status)
				_, _ = w.Write(appendField(nil, 2, []byte("because")))
			}
		}, func(t *testing.T, c *collector) {
			switch c.push(1, 10, time.Hour); status {
			case 307:
				c.expect(t, telemetry.ExportStats{Delivered: 1})
			case 429, 502, 503, 504:
				if c.expect(t, telemetry.ExportStats{Delivered: 1, Retries: 1}, "unavailable", "again"); c.requests[1].Sub(c.requests[0]) != 20*time.Second {
					t.Errorf("status %d: the requests came at %v", status, c.requests)
				}
			default:
				c.expect(t, telemetry.ExportStats{Dropped: 1, Failing: true}, "were dropped", "because")
			}
		})
	}
}

func TestAClientIsAServiceAndTheReceiversReasonIsLogged(t *testing.T) {
	withCollector(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "invalid temporality and type combination", http.StatusInternalServerError) // as Prometheus does
	}, func(t *testing.T, c *collector) {
		_ = c.Export(telemetry.Labels{"client_id": "billing", "client_instance_id": "one"}, appendField(nil, resourceMetricsField, nil))
		synctest.Wait()
		c.expect(t, telemetry.ExportStats{Dropped: 1, Failing: true}, "invalid temporality and type combination")
		if !regexp.MustCompile(`(?s)service\.instance\.id.{4}one.*service\.name.{4}billing`).Match(c.lastBody) {
			t.Errorf("the collector has got %q", c.lastBody)
		}
	})
}

func TestPartialSuccess(t *testing.T) {
	withCollector(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
		rejected := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 3)
		_, _ = w.Write(appendField(nil, 1, appendField(rejected, 2, []byte("too old"))))
	}, func(t *testing.T, c *collector) {
		for range 10 {
			c.push(1, 10, time.Second)
		}
		if c.expect(t, telemetry.ExportStats{Delivered: 10, RejectedPoints: 30}, "too old"); c.dials.Load() != 1 {
			t.Errorf("%d connections, want 1", c.dials.Load())
		}
	})
}

func TestSlowAndHungCollector(t *testing.T) {
	withCollector(t, func(n int, _ http.ResponseWriter, r *http.Request) {
		delay := 2 * time.Second
		if n <= maxSenders {
			delay = time.Hour
		}
		select {
		case <-time.After(delay): //nolint:forbidigo // virtual time
		case <-r.Context().Done():
		}
	}, func(t *testing.T, c *collector) {
		if c.push(600, 10, postTimeout/2); c.dials.Load() != maxSenders {
			t.Errorf("%d connections, want %d", c.dials.Load(), maxSenders)
		}
		c.push(0, 0, maxAge)
		c.expect(t, telemetry.ExportStats{Delivered: 600, Retries: maxSenders}, "unavailable", "again")
	})
}

func TestLongOutage(t *testing.T) {
	withCollector(t, func(int, http.ResponseWriter, *http.Request) {}, func(t *testing.T, c *collector) {
		c.down.Store(true)
		c.push(40, 1<<20, time.Minute)
		if s := c.Stats(); s.QueuedBytes > maxQueuedBytes || s.Dropped < 8 || !s.Failing || s.Retries > 8*maxSenders {
			t.Errorf("after a minute: %+v", s)
		}
		c.push(0, 0, maxAge)
		c.down.Store(false)
		c.push(1, 10, time.Minute)
		c.expect(t, telemetry.ExportStats{Delivered: 1, Dropped: 40, Retries: c.Stats().Retries}, "connection refused", "is full", "did not take them", "again")
	})
}

func TestClientCannotForgeLabels(t *testing.T) {
	attribute := func(number protowire.Number, key, value string) []byte {
		return appendField(nil, number, appendField(appendField(nil, keyField, []byte(key)), valueField, appendField(nil, stringValueField, []byte(value))))
	}
	point := slices.Concat(attribute(7, "principal", "forged"), attribute(7, "client_id", "kept"))
	resource := slices.Concat(attribute(1, "principal", "forged"), attribute(1, "client_id", "forged"), attribute(1, "group_id", "kept"))
	scope := appendField(nil, 2, appendField(nil, 7, appendField(nil, 1, point)))
	out, err := withLabels(appendField(nil, 1, appendField(appendField(nil, 1, resource), 2, scope)), telemetry.Labels{"principal": "User:app", "client_id": "app"})
	if err != nil || bytes.Contains(out, []byte("forged")) || bytes.Count(out, []byte("kept")) != 2 || !bytes.Contains(out, attribute(1, "principal", "User:app")) {
		t.Errorf("got %q, %v", out, err)
	}
}
