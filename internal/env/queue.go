package env

import "time"

// Queue runs posted functions one at a time in FIFO order. A component whose state only its queue's
// functions access needs no lock, and uses the queue in place of a thread. Post never blocks and
// may be called from anywhere, including the queue's own functions.
type Queue interface {
	// Post appends fn to the queue. After Close it does nothing.
	Post(name string, fn func())
	// After posts fn once d has passed. Stopping the timer prevents the call even if fn is already
	// queued.
	After(d time.Duration, name string, fn func()) Timer
	// Len returns the number of queued functions.
	Len() int
	// Close runs the queued functions, drops timers and later posts, and then calls done, which may
	// be nil.
	Close(done func())
}
