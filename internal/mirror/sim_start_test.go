package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// DeleteRecords puts the start of a compacted source inside a batch, before the mirror begins and while it runs or
// pauses. A follower of the mirror then loses its disk, and copies that log.
func TestMirrorStartInsideABatchSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		cleaner := []string{"log.cleaner.backoff.ms=500", smallCleaner, "ottla.compaction.hold.ms=0"}
		r := newMirrorRun(t, uint64(seed), OneNode(cleaner...), Layout{Controllers: 1, Brokers: 3, Settings: append(cleaner,
			"default.replication.factor=3", fmt.Sprint("replica.fetch.max.bytes=", 1<<(seed%2*20)), "log.roll.ms=1000", "log.cleaner.min.cleanable.ratio=0")})
		r.Must(r.Src.CreateTopic("t", 1, 1, "cleanup.policy=compact,delete", "delete.retention.ms=1000", "segment.ms=1000", "min.cleanable.dirty.ratio=0"))
		var bases []int64
		write := func() {
			for range 8 {
				i := len(bases)
				p, err := r.TryProduce(r.Src, "t", r.BatchOf(fmt.Sprintf("kept%d=1", i), fmt.Sprintf("deleted%d=1", i), fmt.Sprint("deleted", i-3), fmt.Sprintf("last%d=1", i)))
				r.Must(err)
				bases = append(bases, p.BaseOffset)
			}
			r.Idle(8 * time.Second)
		}
		deleteInto := func(batch int) { r.Must(r.DeleteRecords(r.Src, "t", bases[batch]+1+int64(r.Workload.IntN(3)))) }
		awaitEqual := func() {
			r.Await(func() error { return r.sameTable("t") })
			r.RunFor(time.Second)
			r.Expect(r.RunUntil(2*time.Minute, r.Dst.AllInSync), "seed %d: a follower does not catch up", seed)
			r.RunFor(time.Second)
		}
		r.RunFor(time.Second)
		write()
		deleteInto(1)
		r.Must(r.create(r.spec("t")))
		awaitEqual()
		if r.Workload.Chance(0.5) {
			r.Must(r.do(protocol.MirrorPause))
		}
		write()
		deleteInto(2 + r.Workload.IntN(6))
		r.Must(r.do(protocol.MirrorResume))
		awaitEqual()

		p := KnownImage(r.Dst).Topics.Partition("t", 0)
		follower := r.Dst.Broker(p.Replicas[(p.Leader+1)%3])
		if follower.ID == p.Leader {
			follower = r.Dst.Broker(p.Replicas[(p.Leader+2)%3])
		}
		dir := follower.Node.Logs().Log(replica.TopicPartition{Topic: "t"}).Dir()
		r.Must(r.Dst.Shutdown(follower))
		follower.Machine = follower.Machine.Restart()
		r.Must(follower.Machine.FS().RemoveAll(dir))
		r.Dst.Start(follower)
		r.Expect(r.RunUntil(time.Minute, r.Dst.AllRunning), "seed %d: the follower does not start", seed)
		awaitEqual()
		_, startsOver := follower.Node.Conditions().Count(condition.RecopyingReplica)
		r.Expect(startsOver == 0, "seed %d: the new copy has started over", seed)
		logs := replicaLogs(r.Dst, "t", 0)
		for _, log := range logs {
			r.Expect(log.StartOffset() == logs[0].StartOffset() && log.EndOffset() == logs[0].EndOffset(), "seed %d: the replicas differ", seed)
		}
	}
}

// A mirror's leader begins its epoch at its log end, and the next batch of a compacted source may lie beyond a gap.
// Those records are above the high watermark, so the followers get no compaction notice.
func TestFollowersOfAMirrorLearnAnEpochThatBeginsInAGap(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode("log.cleaner.backoff.ms=200"), Layout{Controllers: 1, Brokers: 3, Settings: []string{"default.replication.factor=3"}})
	r.Must(r.Src.CreateTopic("t", 1, 1, EagerCompaction...))
	r.Produce(r.Src, "t", "kept=value")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.cutLink()
	for range 10 {
		r.Produce(r.Src, "t", "key=value")
		r.RunFor(400 * time.Millisecond)
	}
	state := func() *image.Partition { return r.Dst.NewestImage().Topics.Partition("t", 0) }
	r.Must(r.Dst.Shutdown(r.Dst.Broker(state().Leader)))
	r.HealAll()
	r.Await(func() error { return r.sameTable("t") })
	r.Expect(len(state().ISR) == 2, "inconclusive: the ISR is %v", state().ISR)
	for _, id := range state().ISR {
		log := r.Dst.Broker(id).Node.Logs().Log(replica.TopicPartition{Topic: "t"})
		r.Expect(BatchFrom(log, 1).BaseOffset() > 1, "inconclusive: broker %d has no gap", id)
		r.Expect(log.EpochAt(1) == log.LatestEpoch(), "broker %d has the epochs %v, want the last from offset 1 on", id, log.EpochsBetween(0, 100))
	}
}
