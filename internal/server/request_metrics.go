package server

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/internal/structures/striped"
)

// Phase is a part of a request's time.
type Phase int

// The four phases after Total add up to it.
const (
	Total         Phase = iota // from the arrival of the request until its response has been written
	Local                      // decoding and handling, on the connection's goroutine
	Remote                     // waiting for replicas, records, a coordinator or the controller
	ResponseQueue              // waiting for the responses to earlier requests of the connection
	ResponseSend               // waiting for the socket
	Phases
)

// milestones are the monotonic times between the phases of a call. conn.mu guards them.
type milestones struct {
	handled   time.Duration // the handler has returned or responded
	responded time.Duration
	sent      time.Duration // the response has been handed to the socket; 0 if it never is
}

// requestTimes holds the measurements of one API, or of the fetches of consumers or of followers.
type requestTimes struct {
	name   string
	phases atomic.Pointer[[Phases]latency.Histogram] // nil until the first request: most APIs get none

	successes striped.Counter
	mu        sync.Mutex
	failures  map[int16]int64 // by error code
}

func (t *requestTimes) observe(phases *[Phases]time.Duration) {
	if t.phases.Load() == nil {
		t.phases.CompareAndSwap(nil, new([Phases]latency.Histogram))
	}
	histograms := t.phases.Load()
	for i, d := range phases {
		histograms[i].Observe(d)
	}
}

// countErrors counts the error codes of a response, and returns how often it has each code other than NONE.
func (t *requestTimes) countErrors(resp protocol.Response, version int16) (failures map[int16]int64) {
	var codes errorCounts
	codes.addResponse(resp, version)
	t.successes.Add(codes.successes)
	if codes.failures == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures == nil {
		t.failures = map[int16]int64{}
	}
	for code, n := range codes.failures {
		t.failures[code] += n
	}
	return codes.failures
}

// CountErrors counts the errors of the call's response. The handler of Produce calls it for a failed
// write with acks=0, whose response is never sent.
func (x *call) CountErrors(resp protocol.Response) {
	if failures := x.api.times.countErrors(resp, x.ctx.APIVersion); failures != nil {
		x.noteRefusals(resp, failures)
	}
}

// classifyFetch makes a Fetch count as FetchConsumer or FetchFollower. Requests adds those up.
func (conn *connection) classifyFetch(x exchange) {
	req, ok := x.request().(*protocol.FetchRequest)
	switch {
	case !ok:
	case req.ReplicaId >= 0 || req.ReplicaState.ReplicaId >= 0:
		x.base().fetchTimes = &conn.server.followerFetches
	default:
		x.base().fetchTimes = &conn.server.consumerFetches
	}
}

// onHandled ends the local phase of the call whose handler has just returned, unless it has responded.
func (conn *connection) onHandled() {
	conn.mu.Lock()
	defer conn.mu.Unlock()
	if conn.handling != nil {
		conn.handling.at.handled = conn.server.env.Monotonic()
		conn.handling = nil
	}
}

// noteResponse ends a call's remote phase, and returns the time. The caller holds mu.
func (conn *connection) noteResponse(c *call) time.Duration {
	c.at.responded = conn.server.env.Monotonic()
	if conn.handling == c {
		c.at.handled = c.at.responded
		conn.handling = nil
	}
	return c.at.responded
}

// observe records the phases of a call that has ended.
func (x *call) observe(now time.Duration) {
	sent := x.at.sent
	if x.state != callSent {
		sent = now
	}
	phases := [Phases]time.Duration{
		Total: now - x.began, Local: x.at.handled - x.began, Remote: x.at.responded - x.at.handled,
		ResponseQueue: sent - x.at.responded, ResponseSend: now - sent,
	}
	cmp.Or(x.fetchTimes, x.api.times).observe(&phases)
}

// RequestStats summarizes the requests of one API, or those of FetchConsumer or FetchFollower.
type RequestStats struct {
	API    string
	Times  [Phases]latency.Summary
	Errors map[string]int64 // by name, with NONE
}

// Requests returns the statistics of each API that has been used, sorted by name. It may be called
// from any goroutine.
func (s *Server) Requests(quantiles ...float64) []RequestStats {
	s.mu.Lock()
	all := append(slices.Collect(maps.Values(s.times)), &s.consumerFetches, &s.followerFetches)
	fetch := s.times[protocol.KeyFetch]
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b *requestTimes) int { return strings.Compare(a.name, b.name) })
	now := s.env.Monotonic()
	var out []RequestStats
	for _, t := range all {
		parts := []*requestTimes{t}
		if t == fetch {
			parts = append(parts, &s.consumerFetches, &s.followerFetches)
		}
		if times := summarize(now, parts, quantiles); times[Total].Count > 0 {
			out = append(out, RequestStats{t.name, times, t.errorsByName()})
		}
	}
	return out
}

func summarize(now time.Duration, parts []*requestTimes, quantiles []float64) (times [Phases]latency.Summary) {
	for phase := range times {
		var histograms []*latency.Histogram
		for _, t := range parts {
			if phases := t.phases.Load(); phases != nil {
				histograms = append(histograms, &phases[phase])
			}
		}
		times[phase] = latency.SummarizeAll(now, histograms, quantiles...)
	}
	return times
}

func (t *requestTimes) errorsByName() map[string]int64 {
	byName := map[string]int64{}
	if n := t.successes.Load(); n > 0 {
		byName[kerr.Name(kerr.None)] = n
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for code, n := range t.failures {
		byName[kerr.Name(code)] = n
	}
	return byName
}
