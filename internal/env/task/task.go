// Package task runs a sequential procedure as events of an env.Queue.
//
// Called by the backup and the mirror, whose procedures are long sequences of requests.
//
// Never runs a procedure beside its queue: the procedure is a coroutine that only the queue's events
// resume. It therefore needs no lock, and the simulator runs it deterministically.
package task

import (
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// ErrStopped is the result of a task that Stop has ended.
var ErrStopped = errors.New("interrupted")

// Task is one running procedure. Only Post and Stop may be called from outside its queue.
type Task struct {
	Env   env.Env
	Queue env.Queue

	resume  func() (struct{}, bool)
	cancel  func()
	suspend func(struct{}) bool
	isReady func() bool // set while the procedure waits
	group   *Group      // nil if the task has a queue of its own
}

// stopped unwinds a procedure, so that its deferred calls run.
type stopped struct{}

// Start runs fn on a new queue, and then calls done there.
func Start(e env.Env, name string, fn func(*Task) error, done func(error)) *Task {
	t := &Task{Env: e, Queue: e.NewQueue(name), isReady: func() bool { return true }}
	t.Queue.Post("start", func() {
		t.resume, t.cancel = iter.Pull(func(yield func(struct{}) bool) {
			t.suspend = yield
			err := t.run(fn)
			t.Queue.Close(nil)
			done(err)
		})
		t.advance()
	})
	return t
}

func (t *Task) run(fn func(*Task) error) (err error) {
	defer func() {
		cause := recover()
		switch cause.(type) {
		case nil:
		case stopped:
			err = ErrStopped
		case error, string: // iter.Pull panics again in its caller, without this stack
			panic(fmt.Sprintf("%v\n\n%s", cause, debug.Stack()))
		default: // such as a crash in the simulator
			panic(cause)
		}
	}()
	return fn(t)
}

func (t *Task) advance() {
	if t.isReady != nil && t.isReady() {
		t.isReady = nil
		t.resume()
	}
}

// Stop ends the procedure where it waits. Its deferred calls must not wait.
func (t *Task) Stop() { t.Queue.Post("stop", t.Abandon) }

// Abandon is Stop for a queue that runs no more events, such as that of a killed simulated process.
func (t *Task) Abandon() {
	if t.isReady = nil; t.cancel != nil {
		t.cancel()
	}
}

// Post runs fn on the queue, and then resumes the procedure if what it waits for has happened.
func (t *Task) Post(fn func()) {
	t.Queue.Post("event", func() {
		fn()
		t.advance()
	})
}

// Until waits until a condition holds. Only functions given to Post may make it true.
func (t *Task) Until(condition func() bool) {
	if condition() {
		return
	}
	if t.isReady = condition; !t.suspend(struct{}{}) {
		panic(stopped{})
	}
}

// UntilOrFor is Until with a limit on the wait.
func (t *Task) UntilOrFor(d time.Duration, condition func() bool) {
	isOver := false
	timer := t.Queue.After(d, "give up", func() {
		isOver = true
		t.advance()
	})
	t.Until(func() bool { return isOver || condition() })
	timer.Stop()
}

// Sleep waits for a duration.
func (t *Task) Sleep(d time.Duration) {
	isOver := false
	t.Queue.After(max(d, 0), "wake", func() {
		isOver = true
		t.advance()
	})
	t.Until(func() bool { return isOver })
}

// NowMs returns the wall clock time in Unix milliseconds.
func (t *Task) NowMs() int64 { return t.Env.Now().UnixMilli() }

// Await starts an operation and waits for its result. The operation may call done on any goroutine.
func Await[T any](t *Task, start func(done func(T, error))) (result T, err error) {
	isDone := false
	start(func(r T, e error) { t.Post(func() { result, err, isDone = r, e, true }) })
	t.Until(func() bool { return isDone })
	return result, err
}

// Do is Await for an operation without a result.
func Do(t *Task, start func(done func(error))) error {
	_, err := Await(t, func(done func(struct{}, error)) { start(func(err error) { done(struct{}{}, err) }) })
	return err
}

// Each starts operations 0 to n-1, with at most width of them unconsumed, and passes their results to
// consume in order. It returns once consume returns false, without waiting for the operations in flight.
func Each[T any](t *Task, n, width int, start func(i int, done func(T, error)), consume func(i int, result T, err error) bool) {
	type outcome struct {
		result T
		err    error
	}
	outcomes := map[int]outcome{}
	for i, started := 0, 0; i < n; i++ {
		for ; started < min(n, i+width); started++ {
			k := started
			start(k, func(result T, err error) { t.Post(func() { outcomes[k] = outcome{result, err} }) })
		}
		t.Until(func() bool { _, isDone := outcomes[i]; return isDone })
		o := outcomes[i]
		if delete(outcomes, i); !consume(i, o.result, o.err) {
			return
		}
	}
}
