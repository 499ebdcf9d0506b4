package replica

import (
	"testing"
	"time"
)

// Consumers' empty fetches that begin together end apart, never early, and at most 1% or 5 ms late.
func TestEmptyFetchesDoNotEndInStep(t *testing.T) {
	for _, c := range []struct {
		replica      int32
		wait, jitter time.Duration
	}{
		{-1, 100 * time.Millisecond, time.Millisecond},
		{-1, 5 * time.Second, 5 * time.Millisecond},
		{2, 500 * time.Millisecond, 0},
	} {
		w := newWorld(t)
		w.replay(brokerRecord(1), brokerRecord(2))
		w.create("t", 1, 1, 2)
		due := w.sim.Now() + c.wait
		var fetches []*fetched
		for range 50 {
			fetches = append(fetches, w.fetch(c.replica, c.wait, 1, part("t", 0)))
		}
		w.sim.RunFor(2 * c.wait)
		first, last := fetches[0].at, fetches[0].at
		for _, f := range fetches {
			first = min(first, f.at)
			last = max(last, f.at)
		}
		const slack = 200 * time.Microsecond // the simulator's timers are a little late
		if first < due || last > due+c.jitter+slack || last-first < c.jitter/2 {
			t.Errorf("replica %d, wait %v: the fetches end between %v and %v after the wait", c.replica, c.wait, first-due, last-due)
		}
	}
}
