package tiered

import (
	"errors"
	"math"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// step is an asynchronous action that calls done once.
type step = func(done func(error))

// sequence runs steps in order, and stops at the first error.
func sequence(done func(error), steps ...step) {
	each(steps, func(s step, done func(error)) { s(done) }, done)
}

// each runs an action for one item after the other, and stops at the first error.
func each[T any](items []T, action func(T, func(error)), done func(error)) {
	if len(items) == 0 {
		done(nil)
		return
	}
	action(items[0], func(err error) {
		if err != nil {
			done(err)
			return
		}
		each(items[1:], action, done)
	})
}

// task repeats a step on the Manager's queue: after remote.log.manager.task.interval.ms, or after an
// exponential backoff if it has failed.
type task struct {
	m         *Manager
	operation Operation
	partition catalog.PartitionID
	run       step

	timer    env.Timer
	running  bool
	stopped  bool
	delay    time.Duration // after the current run, if it succeeds
	failures int
}

// schedule has the task run after a delay, which counts from the end of a run in progress.
func (t *task) schedule(delay time.Duration) {
	if t.running || t.stopped {
		t.delay = min(t.delay, delay)
		return
	}
	if t.timer != nil {
		t.timer.Stop()
	}
	t.timer = t.m.queue.After(delay, "remote "+string(t.operation), func() {
		t.running, t.delay = true, t.m.options.Load().interval
		t.run(t.finish)
	})
}

func (t *task) finish(err error) {
	t.running = false
	if err == nil || t.stopped || errors.Is(err, errNotLeader) || errors.Is(err, errOutdated) {
		t.failures = 0
	} else {
		t.delay = t.m.backoff(t.failures)
		t.failures++
		t.m.report(t.operation, t.partition, err)
	}
	t.schedule(t.delay)
}

func (t *task) stop() {
	if t.stopped = true; t.timer != nil {
		t.timer.Stop()
	}
}

// backoff returns the delay after an attempt that follows so many failures.
func (m *Manager) backoff(failures int) time.Duration {
	o := m.options.Load()
	delay := min(math.Ldexp(float64(o.backoff), failures), float64(o.maxBackoff))
	return time.Duration(delay * (1 + o.jitter*float64(m.env.Rand().IntN(201)-100)/100))
}

// pool bounds how many steps run at once. The Manager's queue owns it.
type pool struct {
	size, running int
	waiting       []func()
}

// limit returns s, delayed until the pool has a free slot.
func (p *pool) limit(s step) step {
	return func(done func(error)) {
		p.waiting = append(p.waiting, func() {
			s(func(err error) {
				p.running--
				done(err)
				p.dispatch()
			})
		})
		p.dispatch()
	}
}

func (p *pool) dispatch() {
	for p.running < p.size && len(p.waiting) > 0 {
		start := p.waiting[0]
		p.waiting, p.running = p.waiting[1:], p.running+1
		start()
	}
}

// quota is a token bucket of bytes that may be overdrawn (KIP-956). Any goroutine may use it.
type quota struct {
	mu    sync.Mutex
	rate  float64 // per second
	burst float64
	debt  float64
	at    time.Duration // when debt was computed
}

func (q *quota) set(bytesPerSecond int64, window time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rate, q.burst = float64(bytesPerSecond), float64(bytesPerSecond)*window.Seconds()
}

// charge takes bytes, which may be 0, and returns how long the next transfer has to wait.
func (q *quota) charge(now time.Duration, bytes int64) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.debt = max(q.debt-q.rate*max(now-q.at, 0).Seconds(), 0) + float64(bytes)
	q.at = max(q.at, now)
	return time.Duration(min(max(q.debt-q.burst, 0)/q.rate, time.Hour.Seconds()) * float64(time.Second))
}
