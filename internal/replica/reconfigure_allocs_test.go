//go:build !race

// The race detector makes a sync.Pool drop entries at random. Parsing a list of settings then allocates
// regexp's 37 KB again and again, which drowns what these tests measure.

package replica

import (
	"runtime"
	"testing"
)

// bytesToReconfigure returns what it allocates to reload the settings of the topic t. It takes the least of five
// rounds, because a garbage collection empties regexp's pool, which a round then fills again.
func (w *world) bytesToReconfigure() uint64 {
	least := ^uint64(0)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 20 {
			w.ConfigsChanged([]string{"t"}, w.img)
		}
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

func TestThrottledReplicasAreParsedOnceForATopic(t *testing.T) {
	small, large := newWorld(t), newWorld(t)
	small.createThrottled("t", 1, 20)
	large.createThrottled("t", 1, 200)
	if few, many := small.bytesToReconfigure(), large.bytesToReconfigure(); many > 15*few {
		t.Errorf("20 partitions take %d bytes, and 200 take %d", few, many)
	}
	for _, p := range large.All() {
		if !p.leaderThrottled.Load() || p.followerThrottled.Load() {
			t.Errorf("%s has the wrong throttle", p.Name())
		}
	}
}

func TestReconfiguringATopicVisitsNoOtherLog(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1)
	alone := w.bytesToReconfigure()
	w.createThrottled("other", 2, 1000)
	if beside := w.bytesToReconfigure(); beside > 2*alone {
		t.Errorf("the topic takes %d bytes alone, and %d beside 1,000 other logs", alone, beside)
	}
}
