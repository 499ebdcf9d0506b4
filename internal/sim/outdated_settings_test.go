package sim

import (
	"testing"
	"time"
)

// playCutOffLeader plays a story on a topic that is not tiered, with 60 records in several segments.
func playCutOffLeader(t *testing.T, story func(r *tierRun, leader *Member)) {
	t.Helper()
	playTiered(t, 1, []string{"log.cleaner.backoff.ms=200", "log.cleaner.io.buffer.size=4096"}, func(r *tierRun) {
		r.create(3)
		r.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.bytes=-2")
		r.fill(2, 60)
		story(r, r.leading())
	})
}

func TestCutOffLeaderDoesNotApplyOldRetention(t *testing.T) {
	playCutOffLeader(t, func(r *tierRun, old *Member) {
		r.alter("retention.ms=35000")
		r.deposeLeader(60*time.Second, "retention.ms=-1")
		r.RunFor(5 * time.Second)
		r.expect(r.log(old).StartOffset() == 0, "the old leader's log starts at %d", r.log(old).StartOffset())
		r.check()

		r.mayStartAt = r.log(old).EndOffset()
		r.alter("retention.ms=1000")
		r.await("retention has resumed", func() bool { return r.log(old).Size() == 0 })
	})
}

func TestRetentionFreesSpaceWithoutAQuorum(t *testing.T) {
	playCutOffLeader(t, func(r *tierRun, leader *Member) {
		r.alter("retention.ms=35000")
		r.Kill(r.Controllers()[0])
		r.RunFor(time.Minute)
		r.expect(r.log(leader).StartOffset() == 0, "retention has not waited")

		r.mayStartAt = r.log(leader).EndOffset()
		total, free, err := leader.machine.FS().Usage(firstDir)
		r.must(err)
		faults := leader.machine.Disk().Faults()
		faults.Capacity = (total - free) * 100 / 85
		leader.machine.Disk().SetFaults(faults)
		r.await("retention has freed space", func() bool { return r.log(leader).Size() == 0 })
	})
}

// The operator may have turned compaction off on the other side of the cut.
func TestCompactionWaitsForCurrentSettings(t *testing.T) {
	r := newGuardRun(t, 3, []string{"cleanup.policy=compact", "min.compaction.lag.ms=30000", "min.cleanable.dirty.ratio=0.01"})
	cut := r.leader()
	size := r.logOf(cut).Size()
	for _, m := range r.Brokers() {
		if m != cut {
			r.Cut(cut.name, m.name)
			r.Cut(m.name, cut.name)
		}
	}
	if r.RunFor(time.Minute); r.logOf(cut).Size() != size {
		t.Errorf("the broker that is cut off has compacted its log from %d to %d bytes", size, r.logOf(cut).Size())
	}
	r.HealAll()
	r.await("compaction", func() bool { return r.logOf(cut).Size() < size })
}
