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
// (Kafka's DelayedOperationPurgatory). All deadlines share one heap and one timer, so a waiting
// operation costs only its own memory: no goroutine, no timer and no polling.
type Purgatory struct {
	env env.Env

	mu   sync.Mutex
	heap []*Waiter // by deadline
	// The timer fires no later than the earliest deadline. When the operation with that deadline
	// completes early, the timer is not reset: one needless firing is cheaper than a reset for
	// every request.
	timer         env.Timer
	timerDeadline time.Duration
}

// Init prepares a zero Purgatory for use.
func (p *Purgatory) Init(e env.Env) { p.env = e }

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
	heapIndex int // index in the heap plus one, or 0; guarded by Purgatory.mu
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
	n    atomic.Int32 // the length of the list, readable without mu
	mu   sync.Mutex
	root watch // the sentinel of a circular list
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
	p.mu.Lock()
	p.push(w)
	p.armTimer()
	p.mu.Unlock()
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
	p.mu.Lock()
	if w.heapIndex != 0 {
		p.removeAt(w.heapIndex - 1)
	}
	p.mu.Unlock()
}

// armTimer makes sure that the timer fires by the earliest deadline. The caller holds p.mu.
func (p *Purgatory) armTimer() {
	if len(p.heap) == 0 {
		return
	}
	earliestDeadline := p.heap[0].deadline
	if p.timer != nil {
		if p.timerDeadline <= earliestDeadline {
			return
		}
		p.timer.Stop()
	}
	p.timerDeadline = earliestDeadline
	p.timer = p.env.AfterFunc(max(earliestDeadline-p.env.Monotonic(), 0), p.expire)
}

// expire completes the operations whose deadline has passed.
func (p *Purgatory) expire() {
	now := p.env.Monotonic()
	pooled := wakeupPool.Get().(*[]wakeup)
	expired := (*pooled)[:0]
	p.mu.Lock()
	p.timer = nil
	for len(p.heap) > 0 && p.heap[0].deadline <= now {
		expired = append(expired, wakeup{Waiter: p.heap[0]})
		p.removeAt(0)
	}
	p.armTimer()
	p.mu.Unlock()
	for _, entry := range expired {
		w := entry.Waiter
		w.mu.Lock()
		// The operation may have completed meanwhile, and w may already hold another one.
		op := w.op
		if w.owner != p || w.deadline > now {
			w.mu.Unlock()
			continue
		}
		p.remove(w)
		w.mu.Unlock()
		op.OnComplete(true)
	}
	clear(expired)
	*pooled = expired
	wakeupPool.Put(pooled)
}

// Len returns the number of waiting operations.
func (p *Purgatory) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.heap)
}

// The methods below implement a binary min-heap by deadline. Their callers hold p.mu.

func (p *Purgatory) push(w *Waiter) {
	p.heap = append(p.heap, w)
	w.heapIndex = len(p.heap)
	p.up(len(p.heap) - 1)
}

func (p *Purgatory) removeAt(i int) {
	last := len(p.heap) - 1
	p.heap[i].heapIndex = 0
	if i != last {
		p.heap[i] = p.heap[last]
		p.heap[i].heapIndex = i + 1
	}
	p.heap[last] = nil
	p.heap = p.heap[:last]
	if i != last {
		p.down(i)
		p.up(i)
	}
}

func (p *Purgatory) swap(i, j int) {
	p.heap[i], p.heap[j] = p.heap[j], p.heap[i]
	p.heap[i].heapIndex, p.heap[j].heapIndex = i+1, j+1
}

func (p *Purgatory) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if p.heap[parent].deadline <= p.heap[i].deadline {
			return
		}
		p.swap(i, parent)
		i = parent
	}
}

func (p *Purgatory) down(i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(p.heap); child++ {
			if p.heap[child].deadline < p.heap[least].deadline {
				least = child
			}
		}
		if least == i {
			return
		}
		p.swap(i, least)
		i = least
	}
}
