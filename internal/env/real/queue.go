package real

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// queue implements env.Queue with one goroutine.
type queue struct {
	env  *Env
	name string

	mu      sync.Mutex
	wake    sync.Cond
	posted  []item // not yet taken by the goroutine
	closed  bool   // further posts are dropped
	ended   bool   // the goroutine has exited
	onEnd   []func()
	timers  map[*queueTimer]struct{} // pending timers, which Close stops
	waiting atomic.Int64             // functions that are posted and have not started

	// panicked is set after a function has panicked. The queue then runs nothing more, because the
	// state of its component is undefined. Only the queue's goroutine uses this field.
	panicked bool
}

type item struct {
	name  string
	fn    func()
	timer *queueTimer
}

// maxRetainedItems is the largest slice capacity that a queue keeps for reuse after a burst.
const maxRetainedItems = 1024

// NewQueue starts a goroutine that sleeps until something is posted.
func (e *Env) NewQueue(name string) env.Queue {
	q := &queue{env: e, name: name}
	q.wake.L = &q.mu
	go q.run()
	return q
}

func (q *queue) Post(name string, fn func()) { q.post(item{name: name, fn: fn}) }

func (q *queue) post(it item) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return
	}
	q.posted = append(q.posted, it)
	q.waiting.Add(1)
	if len(q.posted) == 1 {
		q.wake.Signal()
	}
	q.mu.Unlock()
}

func (q *queue) run() {
	var batch []item
	for {
		q.mu.Lock()
		for len(q.posted) == 0 && !q.closed {
			q.wake.Wait()
		}
		if len(q.posted) == 0 {
			q.ended = true
			onEnd := q.onEnd
			q.mu.Unlock()
			for _, done := range onEnd {
				q.env.guard(q.name, "closed", done)
			}
			return
		}
		batch, q.posted = q.posted, batch[:0]
		q.mu.Unlock()
		for i := range batch {
			q.waiting.Add(-1)
			q.runItem(&batch[i])
			batch[i] = item{}
		}
		if cap(batch) > maxRetainedItems {
			batch = nil
		}
	}
}

func (q *queue) runItem(it *item) {
	if q.panicked || it.timer != nil && !it.timer.markStarted() {
		return
	}
	q.panicked = !q.env.guard(q.name, it.name, it.fn)
}

func (q *queue) Len() int { return int(q.waiting.Load()) }

func (q *queue) Close(done func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for t := range q.timers {
		t.timer.Stop()
	}
	q.timers = nil
	q.closed = true
	switch {
	case done == nil:
	case q.ended:
		go q.env.guard(q.name, "closed", done)
	default:
		q.onEnd = append(q.onEnd, done)
	}
	q.wake.Signal()
}

// queueTimer posts its function when it expires. Stop prevents the call even while the function is
// queued.
type queueTimer struct {
	q     *queue
	timer env.Timer
	state atomic.Int32 // 0 while pending, then timerStopped or timerStarted
}

const (
	timerStopped = 1
	timerStarted = 2
)

func (q *queue) After(d time.Duration, name string, fn func()) env.Timer {
	t := &queueTimer{q: q}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		t.state.Store(timerStopped)
		return t
	}
	if q.timers == nil {
		q.timers = map[*queueTimer]struct{}{}
	}
	q.timers[t] = struct{}{}
	t.timer = q.env.startTimer(d, func() {
		t.unregister()
		q.post(item{name, fn, t})
	})
	return t
}

func (t *queueTimer) unregister() {
	t.q.mu.Lock()
	delete(t.q.timers, t)
	t.q.mu.Unlock()
}

// markStarted reports whether the timer's function may run, and makes any later Stop fail.
func (t *queueTimer) markStarted() bool { return t.state.CompareAndSwap(0, timerStarted) }

func (t *queueTimer) Stop() bool {
	if !t.state.CompareAndSwap(0, timerStopped) {
		return false
	}
	if t.timer.Stop() {
		t.unregister()
	}
	return true
}
