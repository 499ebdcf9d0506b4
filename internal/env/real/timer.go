package real

import (
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// startTimer is time.AfterFunc, except for a timer that is already due in a synctest bubble. Go 1.26 fires
// such a timer on the caller's thread, with a race context that the whole bubble shares, and the race
// detector crashes if two threads do that at once.
func (e *Env) startTimer(d time.Duration, fn func()) env.Timer {
	if d > 0 || !e.inBubble {
		return time.AfterFunc(d, fn)
	}
	t := new(dueTimer)
	go func() {
		if t.Stop() {
			fn()
		}
	}()
	return t
}

// dueTimer ends once: by the start of its function, or by Stop.
type dueTimer struct{ hasEnded atomic.Bool }

func (t *dueTimer) Stop() bool { return !t.hasEnded.Swap(true) }
