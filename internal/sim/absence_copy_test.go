package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A copy that begins at an old high watermark is continuous too, and need not start over,
// whether that high watermark stays or rises past the copy.
func TestCopyFromEmptyAboveAnOldHighWatermark(t *testing.T) {
	t.Run("stays", func(t *testing.T) { copyAboveAnOldHighWatermark(t, false /* rises */) })
	t.Run("rises", func(t *testing.T) { copyAboveAnOldHighWatermark(t, true /* rises */) })
}

func copyAboveAnOldHighWatermark(t *testing.T, rises bool) {
	r := newTableRun(t, 1, EagerCompaction, "ottla.compaction.hold.ms=0", "replica.high.watermark.checkpoint.interval.ms=600000",
		"ottla.demotion.enable=false", "ottla.replica.streaming.enable=false", "replica.fetch.max.bytes=1")
	leader, empty, other := r.roles()
	isr := func() []int32 { return r.NewestImage().Topics.Partition(WorkloadTopic, 0).ISR }
	r.must(r.Shutdown(empty))
	const kept = 5
	r.do(func(a *Actor) {
		for i := range kept { // the first responses end below the removal
			r.put(a, fmt.Sprint("kept", i), "value", false)
		}
		r.put(a, "key", "old", false)
		r.put(a, "key", "", false)
	})
	r.traffic(4 * time.Second)
	r.Kill(other)
	r.await("the ISR shrinks", func() bool { return len(isr()) == 1 })
	r.Kill(leader)
	r.Cut(leader.Name, other.Name) // with that follower in the ISR, the high watermark would rise at once
	r.RunFor(5 * time.Second)
	r.Restart(leader)
	r.await("the leader leads again", func() bool { return leader.Running && r.partitionState().Leader == leader.ID })
	r.Restart(other) // any earlier, it could win the election
	if log := r.logOf(leader); log.HighWatermark() != 0 || log.CompactionHistory().RemovedTo < kept+2 {
		t.Fatalf("inconclusive: high watermark %d, history %+v", log.HighWatermark(), log.CompactionHistory())
	}
	r.Cut(leader.Name, empty.Name) // or the copy would end before the broker has started
	r.Restart(empty)
	r.await("the follower starts", func() bool { return empty.Running })
	r.Heal(leader.Name, empty.Name)
	if rises {
		r.await("the copy begins", func() bool { return r.logOf(empty).EndOffset() > 0 })
		r.Cut(leader.Name, empty.Name)
		r.Heal(leader.Name, other.Name)
		r.await("the high watermark rises", func() bool { return r.logOf(leader).HighWatermark() > kept })
		end := r.logOf(empty).EndOffset()
		r.expect(end < kept-1, "inconclusive: the copy has reached offset %d", end)
		r.Heal(leader.Name, empty.Name)
	}
	r.await("the follower joins or starts over", func() bool {
		return r.AllRunning() && (slices.Contains(isr(), empty.Config.NodeID) || r.raised(condition.RecopyingReplica) > 0)
	})
	if r.raised(condition.RecopyingReplica) > 0 {
		t.Fatal("a copy from an empty log has started over")
	}
	r.Heal(leader.Name, other.Name)
	r.awaitInSync()
	r.must(r.compareTables())
}
