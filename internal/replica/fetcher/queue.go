package fetcher

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// fetcherQueue is an event queue that can be stopped synchronously: after stop has returned, no
// event runs. This matters when num.replica.fetchers changes and a partition moves to another
// fetcher. The leader epoch stays the same, so the Partition would still accept writes from the old
// fetcher, which could truncate records that the new fetcher has appended.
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

// run runs an event directly on the caller's goroutine, without waiting for the posted events. The
// fetcher handles responses this way, so that reading a response, appending its records and writing
// the next request all happen on the connection's goroutine, without a goroutine switch.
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
