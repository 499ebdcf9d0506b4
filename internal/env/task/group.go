package task

import (
	"iter"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// Group runs procedures on the queue of a core, between that core's other events. A procedure shares the
// core's state, which can change at each of its waits. Only the queue may call a Group's methods.
type Group struct {
	env         env.Env
	queue       env.Queue
	running     map[*Task]struct{}
	isAbandoned bool
}

// NewGroup returns a Group for a queue. The core calls Abandon before it closes that queue.
func NewGroup(e env.Env, queue env.Queue) *Group {
	g := &Group{env: e, queue: queue, running: map[*Task]struct{}{}}
	if q, ok := queue.(env.Abandoner); ok {
		q.OnAbandon(g.Abandon)
	}
	return g
}

// Go runs fn up to its first wait, and then returns.
func (g *Group) Go(fn func(*Task)) {
	if g.isAbandoned {
		return
	}
	t := &Task{Env: g.env, Queue: g.queue, group: g}
	t.resume, t.cancel = iter.Pull(func(yield func(struct{}) bool) {
		t.suspend = yield
		_ = t.run(func(t *Task) error { // only Abandon fails it
			fn(t)
			return nil
		})
		delete(g.running, t)
	})
	g.running[t] = struct{}{}
	t.resume()
}

// Abandon ends all procedures where they wait, which frees their goroutines. No procedure may call it.
func (g *Group) Abandon() {
	g.isAbandoned = true
	for t := range g.running {
		t.Abandon()
	}
}

// Call is Await for an operation that calls done on the task's queue. The procedure goes on within that event.
func Call[T any](t *Task, start func(done func(T, error))) (result T, err error) {
	t.Wait(func(done func()) {
		start(func(r T, e error) {
			result, err = r, e
			done()
		})
	})
	return result, err
}

// Wait is Call for an operation without a result.
func (t *Task) Wait(start func(done func())) {
	isDone := false
	start(func() {
		isDone = true
		t.advance()
	})
	t.Until(func() bool { return isDone })
}

// Receive is Await with a name for the event that brings the result.
func Receive[T any](t *Task, event string, start func(done func(T, error))) (T, error) {
	return Call(t, func(done func(T, error)) {
		start(func(result T, err error) { t.Queue.Post(event, func() { done(result, err) }) })
	})
}

// Pause is Sleep with a name for the event that ends it.
func (t *Task) Pause(d time.Duration, event string) {
	t.Wait(func(done func()) { t.Queue.After(d, event, done) })
}

// Parallel runs step for 0 to n-1, at most width at once, each on a task of the Group that t belongs to. It
// returns the first error when all steps have ended.
func Parallel(t *Task, n, width int, step func(t *Task, i int) error) error {
	var first error
	var started, running int
	work := func(worker *Task) {
		for started < n {
			started++
			if err := step(worker, started-1); first == nil {
				first = err
			}
		}
		running--
		t.advance()
	}
	for started < n && running < width && !t.group.isAbandoned {
		running++
		t.group.Go(work)
	}
	t.Until(func() bool { return running == 0 })
	return first
}
