package sim

import (
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// queue implements env.Queue. Each of its functions runs as a separate event of the simulator.
type queue struct {
	n         *Node
	name      string
	items     []item
	delayed   []item // see SlowDownQueue
	scheduled bool
	closed    bool
	onClosed  []func()
}

type item struct {
	name  string
	fn    func()
	timer *queueTimer
}

// NewQueue creates a queue that runs until this incarnation ends.
func (n *Node) NewQueue(name string) env.Queue { return &queue{n: n, name: name} }

// SlowDownQueue makes each function that is posted to the queues with a name run that much later.
// The node's other events go on meanwhile, as they do beside a goroutine that has a backlog.
func (n *Node) SlowDownQueue(name string, delay time.Duration) {
	if n.queueDelays == nil {
		n.queueDelays = map[string]time.Duration{}
	}
	n.queueDelays[name] = delay
}

func (q *queue) Post(name string, fn func()) {
	delay := q.n.queueDelays[q.name]
	if delay == 0 {
		q.post(item{name: name, fn: fn})
		return
	}
	q.delayed = append(q.delayed, item{name: name, fn: fn})
	q.n.w.schedule(delay, q.n, "queue", q.name+"/delay", func() {
		first := q.delayed[0]
		q.delayed = q.delayed[1:]
		q.post(first)
	})
}

// OnAbandon implements env.Abandoner; see World.Release.
func (q *queue) OnAbandon(fn func()) { q.n.w.onRelease = append(q.n.w.onRelease, fn) }

func (q *queue) post(it item) {
	if q.closed || q.n.dead {
		return
	}
	q.items = append(q.items, it)
	q.wake()
}

func (q *queue) wake() {
	if q.scheduled {
		return
	}
	q.scheduled = true
	name := q.name
	if len(q.items) > 0 {
		name += "/" + q.items[0].name
	}
	w := q.n.w
	// The delay is at least a microsecond, so that a queue that keeps posting to itself cannot stop
	// virtual time.
	w.schedule(w.Scheduling.Between(time.Microsecond, w.opts.SchedulingDelay), q.n, "queue", name, q.runNext)
}

func (q *queue) runNext() {
	q.scheduled = false
	if len(q.items) > 0 {
		it := q.items[0]
		q.items[0] = item{}
		q.items = q.items[1:]
		if len(q.items) == 0 {
			q.items = nil
		}
		defer q.scheduleNext() // deferred, so that it also runs if the function panics
		if it.timer == nil {
			it.fn()
		} else if it.timer.state == timerWaiting {
			it.timer.state = timerFired
			it.fn()
		}
		return
	}
	q.scheduleNext()
}

// scheduleNext schedules the next item, or runs the callbacks of Close if the queue is closed and
// empty.
func (q *queue) scheduleNext() {
	switch {
	case len(q.items) > 0:
		q.wake()
	case q.closed:
		done := q.onClosed
		q.onClosed = nil
		for _, fn := range done {
			q.n.Do(q.name+"/closed", fn)
		}
	}
}

func (q *queue) Len() int { return len(q.items) }

func (q *queue) Close(done func()) {
	q.closed = true
	if done != nil {
		q.onClosed = append(q.onClosed, done)
	}
	q.wake()
}

// queueTimer posts its function when it comes due.
type queueTimer struct {
	q     *queue
	state timerState
	timer timer
}

type timerState int

const (
	timerWaiting timerState = iota
	timerStopped
	timerFired
)

func (q *queue) After(d time.Duration, name string, fn func()) env.Timer {
	t := &queueTimer{q: q}
	t.timer = q.n.after(d, "timer", q.name+"/"+name, func() {
		q.post(item{name, fn, t})
	})
	return t
}

func (t *queueTimer) Stop() bool {
	if t.state != timerWaiting {
		return false
	}
	t.state = timerStopped
	t.timer.Stop()
	return true
}
