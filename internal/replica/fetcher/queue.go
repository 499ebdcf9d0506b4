package fetcher

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// fetcherQueue is a queue that can be stopped synchronously. When a partition moves to another
// fetcher within one leader epoch, nothing else keeps the old fetcher from truncating what the new
// one has appended.
type fetcherQueue struct {
	env.Queue
	mu      sync.Mutex // held while an event runs
	stopped bool
}

func (q *fetcherQueue) Post(name string, fn func()) { q.Queue.Post(name, q.guard(fn)) }

func (q *fetcherQueue) After(d time.Duration, name string, fn func()) env.Timer {
	return q.Queue.After(d, name, q.guard(fn))
}

func (q *fetcherQueue) guard(fn func()) func() { return func() { q.run(fn) } }

// run runs an event on the caller's goroutine, ahead of the posted ones. A fetch round thus stays on
// its connection's goroutine, from reading the response to writing the next request.
func (q *fetcherQueue) run(fn func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.stopped {
		fn()
	}
}

// stop waits for the running event and drops all later ones.
func (q *fetcherQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.Close(nil)
}
