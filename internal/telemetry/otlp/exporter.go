package otlp

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/telemetry"
)

const (
	postTimeout = 10 * time.Second
	// maxSenders bounds the requests in progress, and so the connections.
	maxSenders = 16
	// maxQueuedBytes bounds the undelivered pushes; each counts as at least minPushBytes.
	maxQueuedBytes, minPushBytes = 32 << 20, 1 << 10
	maxResponseBytes             = 4 << 20
	// A push is retried until it is maxAge old.
	maxAge                   = 5 * time.Minute
	firstBackoff, maxBackoff = time.Second, 30 * time.Second
	warnInterval             = time.Minute
)

// retriableStatuses are the only ones that OTLP allows a client to retry.
var retriableStatuses = []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

type exporter struct {
	endpoint string
	client   http.Client
	log      *slog.Logger
	ctx      context.Context
	cancel   context.CancelFunc

	mu       sync.Mutex
	queue    []push
	senders  int
	stats    telemetry.ExportStats
	outage   bool      // the last request can be retried
	resumeAt time.Time // no request starts earlier
	backoff  time.Duration
	warned   map[string]time.Time // by message
}

type push struct {
	body     []byte
	deadline time.Time
}

func (p push) cost() int64 { return int64(max(cap(p.body), minPushBytes)) }

// NewExporter returns an Exporter that posts to a collector's metrics URL.
func NewExporter(endpoint string, log *slog.Logger) (telemetry.Exporter, error) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the value is not an http or https URL")
	}
	e := &exporter{endpoint: endpoint, log: log.With("collector", u.Host), warned: map[string]time.Time{}, client: http.Client{
		Timeout: postTimeout, CheckRedirect: keepPost,
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, MaxConnsPerHost: maxSenders, MaxIdleConnsPerHost: maxSenders, IdleConnTimeout: time.Minute,
			TLSHandshakeTimeout: postTimeout},
	}}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e, nil
}

// keepPost follows only the redirects that repeat the body: 307 and 308.
func keepPost(next *http.Request, via []*http.Request) error {
	const maxRedirects = 5
	if next.Method != http.MethodPost || len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// Export implements telemetry.Exporter.
func (e *exporter) Export(client telemetry.Labels, payload []byte) error {
	body, err := withLabels(payload, asService(client))
	if err != nil {
		return err
	}
	p := push{body, now().Add(maxAge)}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stats.QueuedBytes+p.cost() > maxQueuedBytes {
		e.drop(errors.New("the queue for the collector is full"))
		return nil
	}
	e.stats.QueuedBytes += p.cost()
	if e.queue = append(e.queue, p); e.senders < maxSenders {
		e.senders++
		go e.send()
	}
	return nil
}

// Stats implements telemetry.Exporter.
func (e *exporter) Stats() telemetry.ExportStats {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.stats
}

// Close implements telemetry.Exporter.
func (e *exporter) Close() {
	e.cancel()
	e.client.CloseIdleConnections()
}

// send works until the queue is empty. It holds the lock except while it waits.
func (e *exporter) send() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.queue) > 0 {
		p := e.queue[0]
		e.queue[0], e.queue = push{}, e.queue[1:]
		e.deliver(p)
		e.stats.QueuedBytes -= p.cost()
	}
	e.senders--
}

func (e *exporter) deliver(p push) {
	for e.ctx.Err() == nil {
		if now().After(p.deadline) || e.resumeAt.After(p.deadline) {
			e.drop(fmt.Errorf("the collector did not take them within %v", maxAge))
			return
		}
		if wait := e.resumeAt.Sub(now()); wait > 0 {
			e.sleep(wait)
			continue
		}
		e.mu.Unlock()
		r := e.post(p.body)
		e.mu.Lock()
		if e.ctx.Err() != nil || e.settle(r) {
			return
		}
	}
}

func (e *exporter) sleep(d time.Duration) {
	e.mu.Unlock()
	defer e.mu.Lock()
	select {
	case <-time.After(d): //nolint:forbidigo // not a core
	case <-e.ctx.Done():
	}
}

// result is the outcome of a request.
type result struct {
	err        error
	retriable  bool
	retryAfter time.Duration
	body       []byte
}

func (e *exporter) post(body []byte) result {
	req, err := http.NewRequestWithContext(e.ctx, http.MethodPost, e.endpoint, bytes.NewReader(body))
	if err != nil {
		return result{err: errors.Unwrap(err)}
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("User-Agent", "ottla")
	resp, err := e.client.Do(req)
	if err != nil {
		return result{err: errors.Unwrap(err), retriable: true} // without the URL, which may hold a secret
	}
	defer resp.Body.Close()
	body, _ = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // the status decides; reading keeps the connection
	if resp.StatusCode < http.StatusMultipleChoices {
		return result{body: body}
	}
	return result{
		err:       fmt.Errorf("the collector responded with status %d %q", resp.StatusCode, reasonOf(resp.Header.Get("Content-Type"), body)),
		retriable: slices.Contains(retriableStatuses, resp.StatusCode), retryAfter: retryAfter(resp.Header.Get("Retry-After")),
	}
}

// reasonOf returns the start of a receiver's own words. OTLP asks for a protobuf Status, but Prometheus and proxies send text.
func reasonOf(contentType string, body []byte) string {
	if !strings.Contains(contentType, "protobuf") && isText(body) {
		return strings.TrimSpace(string(body[:min(len(body), maxMessageBytes)]))
	}
	return messageOf(body)
}

func isText(body []byte) bool { return strings.HasPrefix(http.DetectContentType(body), "text/") }

// retryAfter reads seconds or a date; zero if the header has neither.
func retryAfter(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return min(at.Sub(now()), maxAge)
	}
	seconds, _ := strconv.ParseInt(header, 10, 32)
	return min(duration.Seconds(seconds), maxAge)
}

// settle counts and logs a result, and reports whether the push is done with.
func (e *exporter) settle(r result) (done bool) {
	if e.stats.Failing = r.err != nil; r.retriable {
		e.pause(r)
		return false
	}
	if r.err != nil {
		e.drop(r.err)
		return true
	}
	if e.outage {
		e.log.Info("The OTLP collector accepts client metrics again")
	}
	e.outage, e.backoff = false, 0
	e.stats.Delivered++
	if rejected, message := partialSuccess(r.body); rejected > 0 || message != "" {
		e.stats.RejectedPoints += rejected
		e.warn("The OTLP collector accepted client metrics only in part", slog.Int64("rejectedPoints", rejected), slog.String("reason", message))
	}
	return true
}

// pause holds back all senders, so that their retries do not add up. The backoff doubles once per round.
func (e *exporter) pause(r result) {
	if !e.outage {
		e.warn("The OTLP collector is unavailable; retrying", slog.Any("error", r.err))
	}
	e.outage = true
	e.stats.Retries++
	if !now().Before(e.resumeAt) {
		var jitter [1]byte
		_, _ = rand.Read(jitter[:]) // it never fails
		e.backoff = min(max(2*e.backoff, firstBackoff), maxBackoff)
		e.resumeAt = now().Add(e.backoff/2 + e.backoff*time.Duration(jitter[0])/256)
	}
	if at := now().Add(r.retryAfter); at.After(e.resumeAt) {
		e.resumeAt = at
	}
}

func (e *exporter) drop(reason error) {
	e.stats.Dropped++
	e.warn("Client metrics were dropped", slog.Any("error", reason), slog.Int64("droppedSinceStart", e.stats.Dropped))
}

// warn logs each message at most once per warnInterval.
func (e *exporter) warn(message string, attrs ...slog.Attr) {
	if now().Sub(e.warned[message]) >= warnInterval {
		e.warned[message] = now()
		e.log.LogAttrs(e.ctx, slog.LevelWarn, message, attrs...)
	}
}

func now() time.Time { return time.Now() } //nolint:forbidigo // not a core
