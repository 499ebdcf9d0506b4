package purgatory

import (
	"testing"
	"time"
)

func TestEveryShardKeepsItsDeadlines(t *testing.T) {
	const n = 3 * shardCount
	w := newWorld()
	var (
		lists   [n]WatchList
		waiters [n]Waiter
		waits   [n]scriptedWait
	)
	for i := range n {
		waits[i].park(w, &waiters[i], &lists[i], time.Duration(n-i)*time.Second)
	}
	for i := range w.purgatory.shards {
		if got := len(w.purgatory.shards[i].heap); got != n/shardCount {
			t.Errorf("shard %d has %d of the %d operations", i, got, n)
		}
	}
	w.sim.RunFor(time.Second / 2)
	for i := n - 1; i >= 0; i-- {
		if w.sim.RunFor(time.Second); waits[i].finished != 1 || w.purgatory.Len() != i {
			t.Fatalf("operation %d has completed %d times at its deadline, and %d still wait", i, waits[i].finished, w.purgatory.Len())
		}
	}
}
