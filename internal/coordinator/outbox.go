package coordinator

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// maxPipelined bounds the requests in flight to one broker.
	maxPipelined = 16
	// minSendGap keeps the batches large on a fast link, where a request takes less time than this.
	minSendGap = time.Millisecond
)

// Outbox combines items for the same broker into requests. It pipelines them if the broker runs them
// concurrently, and spreads them over the time that a request takes. Otherwise it has one request in
// flight. Any goroutine may use it.
type Outbox[K comparable, T any] struct {
	Env env.Env
	// Key identifies an item in a response. An item waits until the earlier ones with its key have finished.
	Key func(T) K
	// Send sends one request, and calls finished when it has succeeded or failed.
	Send func(broker int32, items []T, finished func())
	// MayPipeline reports whether a broker starts a request while an earlier one of the connection waits.
	// It must not call the Outbox.
	MayPipeline func(broker int32) bool

	mu    sync.Mutex
	lanes map[int32]*lane[K, T]
}

// lane is the state of the requests to one broker.
type lane[K comparable, T any] struct {
	queued       []T
	requests     int // in flight
	keysInFlight map[K]bool
	lastSentAt   time.Duration // monotonic
	lastDuration time.Duration // of the request that has finished last
	timerSet     bool
}

// Add sends an item now, or with the next request.
func (o *Outbox[K, T]) Add(broker int32, item T) {
	o.mu.Lock()
	if o.lanes == nil {
		o.lanes = make(map[int32]*lane[K, T])
	}
	l := o.lanes[broker]
	if l == nil {
		l = &lane[K, T]{keysInFlight: make(map[K]bool)}
		o.lanes[broker] = l
	}
	l.queued = append(l.queued, item)
	o.sendAndUnlock(broker, l)
}

// sendAndUnlock releases mu, and sends a request if one is due.
func (o *Outbox[K, T]) sendAndUnlock(broker int32, l *lane[K, T]) {
	now := o.Env.Monotonic()
	var items []T
	if o.isDue(broker, l, now) {
		items = o.take(l)
	}
	if len(items) == 0 {
		o.mu.Unlock()
		return
	}
	l.requests++
	l.lastSentAt = now
	o.mu.Unlock()
	o.Send(broker, items, func() {
		o.mu.Lock()
		l.requests--
		l.lastDuration = o.Env.Monotonic() - now
		for _, item := range items {
			delete(l.keysInFlight, o.Key(item))
		}
		o.sendAndUnlock(broker, l)
	})
}

// isDue reports whether a request may go out now. If only the gap since the last one is too short, it
// sets a timer. The caller holds mu.
func (o *Outbox[K, T]) isDue(broker int32, l *lane[K, T], now time.Duration) bool {
	switch {
	case l.requests == 0:
		return true
	case len(l.queued) == 0 || l.requests >= maxPipelined || !o.MayPipeline(broker):
		return false
	}
	wait := l.lastSentAt + max(l.lastDuration/maxPipelined, minSendGap) - now
	if wait > 0 && !l.timerSet {
		l.timerSet = true
		o.Env.AfterFunc(wait, func() {
			o.mu.Lock()
			l.timerSet = false
			o.sendAndUnlock(broker, l)
		})
	}
	return wait <= 0
}

// take removes the queued items whose keys are not in flight. The caller holds mu.
func (o *Outbox[K, T]) take(l *lane[K, T]) (items []T) {
	var later []T
	for _, item := range l.queued {
		if key := o.Key(item); l.keysInFlight[key] {
			later = append(later, item)
		} else {
			l.keysInFlight[key], items = true, append(items, item)
		}
	}
	l.queued = later
	return items
}
