package real

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// With the runtime's timers, this test crashes the race detector.
func TestDueTimersInABubbleRunOrStopAtOnce(t *testing.T) {
	const goroutines, rounds = 8, 5000
	synctest.Test(t, func(t *testing.T) {
		e, began := New(Options{InBubble: true}), time.Now()
		q := e.NewQueue("timers")
		defer q.Close(nil)
		var ended atomic.Int32
		end := func() { ended.Add(1) }
		for range goroutines {
			go func() {
				for range rounds {
					e.AfterFunc(0, end)
					q.After(-time.Second, "overdue", end)
					if e.AfterFunc(0, end).Stop() {
						end()
					}
				}
			}()
		}
		synctest.Wait()
		if got, want := ended.Load(), int32(3*goroutines*rounds); got != want || time.Since(began) != 0 {
			t.Errorf("%d timers ran or were stopped after %v, want %d at once", got, time.Since(began), want)
		}
	})
}
