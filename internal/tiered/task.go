package tiered

import (
	"errors"
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// onSuccess returns the callback for an asynchronous step. It calls next if the step has succeeded,
// and otherwise passes the step's error to done.
func onSuccess(done func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			done(err)
			return
		}
		next()
	}
}

// forEach calls an asynchronous action for one item after the other, and stops at the first error.
func forEach[T any](items []T, action func(T, func(error)), done func(error)) {
	if len(items) == 0 {
		done(nil)
		return
	}
	action(items[0], onSuccess(done, func() {
		forEach(items[1:], action, done)
	}))
}

// task repeats a job on the Manager's queue: after remote.log.manager.task.interval.ms, or after an
// exponential backoff if it has failed. It is Kafka's RLMTask.
type task struct {
	m         *Manager
	operation Operation
	partition catalog.PartitionID
	run       func(done func(error))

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
		t.m.reportAttempt(t.operation, t.partition, t.failures, err)
		t.failures++
	}
	t.schedule(t.delay)
}

func (t *task) stop() {
	t.stopped = true
	if t.timer != nil {
		t.timer.Stop()
	}
}

// backoff returns the delay after an attempt that follows so many failures.
func (m *Manager) backoff(failures int) time.Duration {
	o := m.options.Load()
	delay := min(math.Ldexp(float64(o.backoff), failures), float64(o.maxBackoff))
	return duration.Scale(time.Nanosecond, delay*(1+o.jitter*float64(m.env.Rand().IntN(201)-100)/100))
}

// pool bounds how many jobs run at once. The Manager's queue owns it.
type pool struct {
	size, running int
	waiting       []func()
}

// run starts job once the pool has a free slot, and passes its result to done.
func (p *pool) run(job func(done func(error)), done func(error)) {
	p.waiting = append(p.waiting, func() {
		job(func(err error) {
			p.running--
			done(err)
			p.dispatch()
		})
	})
	p.dispatch()
}

func (p *pool) dispatch() {
	for p.running < p.size && len(p.waiting) > 0 {
		start := p.waiting[0]
		p.waiting, p.running = p.waiting[1:], p.running+1
		start()
	}
}
