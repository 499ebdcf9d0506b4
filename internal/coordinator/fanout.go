package coordinator

import (
	"sync"
	"sync/atomic"
)

// Gather collects results that arrive in any order, from any goroutine, and hands them over in order.
type Gather[T any] struct {
	results []T
	left    atomic.Int64
	done    func([]T)
}

// NewGather calls done when n results are set: at once if n is 0.
func NewGather[T any](n int, done func([]T)) *Gather[T] {
	g := &Gather[T]{results: make([]T, n), done: done}
	g.left.Store(int64(n))
	if n == 0 {
		done(nil)
	}
	return g
}

// Set stores result i. It must be called once for each.
func (g *Gather[T]) Set(i int, v T) {
	g.results[i] = v
	if g.left.Add(-1) == 0 {
		g.done(g.results)
	}
}

// Outbox combines items for the same broker into requests, with one request in flight per broker.
// Any goroutine may use it.
type Outbox[K comparable, T any] struct {
	// Key identifies an item in a response. Items with equal keys go into separate requests, in order.
	Key func(T) K
	// Send sends one request, and calls finished when it has succeeded or failed.
	Send func(broker int32, items []T, finished func())

	mu     sync.Mutex
	queued map[int32][]T // has an entry while a request to the broker is in flight
}

// Add sends an item now, or after the request that is in flight.
func (o *Outbox[K, T]) Add(broker int32, item T) {
	o.mu.Lock()
	if o.queued == nil {
		o.queued = make(map[int32][]T)
	}
	queue, busy := o.queued[broker]
	o.queued[broker] = append(queue, item)
	o.mu.Unlock()
	if !busy {
		o.sendNext(broker)
	}
}

func (o *Outbox[K, T]) sendNext(broker int32) {
	if items := o.take(broker); len(items) > 0 {
		o.Send(broker, items, func() { o.sendNext(broker) })
	}
}

func (o *Outbox[K, T]) take(broker int32) (items []T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var later []T
	seen := make(map[K]bool)
	for _, item := range o.queued[broker] {
		if key := o.Key(item); seen[key] {
			later = append(later, item)
		} else {
			seen[key], items = true, append(items, item)
		}
	}
	o.queued[broker] = later
	if len(items) == 0 {
		delete(o.queued, broker)
	}
	return items
}

// Each starts work for all items at once, and calls done with the results in the order of the items.
func Each[T, R any](items []T, work func(item T, done func(R)), done func([]R)) {
	all := NewGather(len(items), done)
	for i, item := range items {
		work(item, func(r R) { all.Set(i, r) })
	}
}
