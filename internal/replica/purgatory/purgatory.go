// Package purgatory parks requests until a partition changes or a deadline passes.
//
// Called by replica, from any goroutine, for Produce with acks=all, Fetch and DeleteRecords.
//
// Never polls, and never completes an operation while it holds a lock. Each operation decides for
// itself when its wait is over.
package purgatory

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// Purgatory holds the operations that wait for a change of a partition or for their deadline
// (Kafka's DelayedOperationPurgatory). The deadlines share a few heaps and timers, so a waiting
// operation costs only its own memory: no goroutine, no timer and no polling.
type Purgatory struct {
	env env.Env

	shards [shardCount]shard
	lists  atomic.Uint32 // the last number that a WatchList was given
}

// Init prepares a zero Purgatory for use.
func (p *Purgatory) Init(e env.Env) {
	p.env = e
	for i := range p.shards {
		p.shards[i].owner = p
	}
}

// Operation is a request in the purgatory (Kafka's DelayedOperation).
type Operation interface {
	// TryComplete reports whether the wait is over. i is the index of the watched partition that
	// may have changed. TryComplete runs under the Waiter's lock, so it must not respond.
	TryComplete(i int) bool
	// OnComplete responds. It is called once, with no lock held, after TryComplete has returned true
	// or the deadline has passed.
	OnComplete(timedOut bool)
}

// Waiter is an operation's entry in the purgatory. It may be reused for another operation once
// OnComplete has been called. A late notification then checks the new operation, or finds none,
// which is harmless. The operations that contain Waiters are pooled per process, and a process may
// run several brokers, so a reused Waiter may even belong to another Purgatory.
type Waiter struct {
	mu        sync.Mutex
	op        Operation  // nil unless waiting
	owner     *Purgatory // nil unless waiting
	deadline  time.Duration
	watches   []watch
	shard     *shard // has the deadline; nil unless the operation is parked
	heapIndex int    // index in the shard's heap plus one, or 0; guarded by shard.mu

	parked Operation // op while the Waiter is in the heap, for Each; guarded by shard.mu
}

// watch is a Waiter's entry in one WatchList.
type watch struct {
	Waiter     *Waiter
	list       *WatchList
	index      int32 // the partition's index among those that the operation watches
	prev, next *watch
}

// WatchList holds the waiters of one partition in arrival order. The zero value is empty.
type WatchList struct {
	n      atomic.Int32  // the length of the list, readable without mu
	number atomic.Uint32 // selects a shard; 0 until the first wait
	mu     sync.Mutex
	root   watch // the sentinel of a circular list
}

func (l *WatchList) add(w *watch) {
	l.mu.Lock()
	if l.root.next == nil {
		l.root.prev, l.root.next = &l.root, &l.root
	}
	w.prev, w.next = l.root.prev, &l.root
	w.prev.next, l.root.prev = w, w
	l.mu.Unlock()
	l.n.Add(1)
}

func (l *WatchList) remove(w *watch) {
	l.mu.Lock()
	if w.next != nil {
		w.prev.next, w.next.prev = w.next, w.prev
		w.prev, w.next = nil, nil
		l.n.Add(-1)
	}
	l.mu.Unlock()
}

// wakeup is a pending notification of one Waiter.
type wakeup struct {
	Waiter *Waiter
	index  int32
}

var wakeupPool = sync.Pool{New: func() any { s := make([]wakeup, 0, 64); return &s }}

// Notify tries to complete every operation on the list. If the list is empty, it costs one atomic
// load. Call it with no lock held, after the change has become visible. No wakeup can be lost,
// because Wait adds an operation to the list before it checks the operation's condition: either
// that check sees the change, or Notify sees the operation.
func (p *Purgatory) Notify(l *WatchList) {
	if l.n.Load() == 0 {
		return
	}
	pooled := wakeupPool.Get().(*[]wakeup)
	wakeups := (*pooled)[:0]
	l.mu.Lock()
	for w := l.root.next; w != nil && w != &l.root; w = w.next {
		wakeups = append(wakeups, wakeup{w.Waiter, w.index})
	}
	l.mu.Unlock()
	for _, w := range wakeups {
		p.tryComplete(w.Waiter, w.index)
	}
	clear(wakeups)
	*pooled = wakeups
	wakeupPool.Put(pooled)
}

// tryComplete completes the operation in w if its wait is over. index is the watched partition that
// has changed. w may have been reused since the notification, so tryComplete first checks that w
// still waits in this Purgatory and watches that index.
func (p *Purgatory) tryComplete(w *Waiter, index int32) {
	w.mu.Lock()
	op := w.op
	if w.owner != p || int(index) >= len(w.watches) || w.watches[index].list == nil || !op.TryComplete(int(index)) {
		w.mu.Unlock()
		return
	}
	p.remove(w)
	w.mu.Unlock()
	op.OnComplete(false)
}

// Watch sets the n lists on which w will wait; list(i) returns the i-th, or nil to skip it. Call
// Watch before Wait, while w is not waiting.
func (w *Waiter) Watch(n int, list func(i int) *WatchList) {
	if cap(w.watches) < n {
		w.watches = make([]watch, n)
	}
	w.watches = w.watches[:n]
	for i := range w.watches {
		w.watches[i] = watch{Waiter: w, list: list(i), index: int32(i)}
	}
}

// Wait parks op until TryComplete returns true or the monotonic deadline passes. It checks once
// before parking, so OnComplete may run before Wait returns. An operation that watches nothing
// waits for its deadline.
func (p *Purgatory) Wait(w *Waiter, op Operation, deadline time.Duration) {
	w.mu.Lock()
	w.op, w.owner, w.deadline = op, p, deadline
	for i := range w.watches {
		if l := w.watches[i].list; l != nil {
			l.add(&w.watches[i])
		}
	}
	for i := range w.watches {
		if w.watches[i].list != nil && op.TryComplete(i) {
			p.remove(w)
			w.mu.Unlock()
			op.OnComplete(false)
			return
		}
	}
	s := p.shardOf(w)
	w.shard = s
	s.mu.Lock()
	w.parked = op
	s.push(w)
	s.armTimer()
	s.mu.Unlock()
	w.mu.Unlock()
}

// remove takes w off its lists and the heap. The caller holds w.mu.
func (p *Purgatory) remove(w *Waiter) {
	w.op, w.owner = nil, nil
	for i := range w.watches {
		if l := w.watches[i].list; l != nil {
			l.remove(&w.watches[i])
		}
	}
	if s := w.shard; s != nil {
		w.shard = nil
		s.mu.Lock()
		if w.heapIndex != 0 {
			s.removeAt(w.heapIndex - 1)
		}
		s.mu.Unlock()
	}
}

// Len returns the number of waiting operations.
func (p *Purgatory) Len() (n int) {
	for i := range p.shards {
		s := &p.shards[i]
		s.mu.Lock()
		n += len(s.heap)
		s.mu.Unlock()
	}
	return n
}

// Each calls visit with each waiting operation and the number of partitions that it watches. visit
// runs under a lock, and may look only at the operation's type.
func (p *Purgatory) Each(visit func(op Operation, watched int)) {
	for i := range p.shards {
		s := &p.shards[i]
		s.mu.Lock()
		for _, w := range s.heap {
			visit(w.parked, len(w.watches))
		}
		s.mu.Unlock()
	}
}
