package sim_test

import (
	"testing"
	"time"

	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// playCutOffLeader plays a story on a topic that is not tiered, with 60 records in several segments.
func playCutOffLeader(t *testing.T, story func(r *TierRun, leader *Member)) {
	t.Helper()
	PlayTiered(t, 1, []string{"log.cleaner.backoff.ms=200", "log.cleaner.io.buffer.size=4096"}, func(r *TierRun) {
		r.Create(3)
		r.Alter("remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.bytes=-2")
		r.Fill(2, 60)
		story(r, r.Leading())
	})
}

func TestCutOffLeaderDoesNotApplyOldRetention(t *testing.T) {
	playCutOffLeader(t, func(r *TierRun, old *Member) {
		r.Alter("retention.ms=35000")
		r.DeposeLeader(60*time.Second, "retention.ms=-1")
		r.RunFor(5 * time.Second)
		r.Expect(r.Log(old).StartOffset() == 0, "the old leader's log starts at %d", r.Log(old).StartOffset())
		r.Check()

		r.MayStartAt = r.Log(old).EndOffset()
		r.Alter("retention.ms=1000")
		r.Await("retention has resumed", func() bool { return r.Log(old).Size() == 0 })
	})
}

func TestRetentionFreesSpaceWithoutAQuorum(t *testing.T) {
	playCutOffLeader(t, func(r *TierRun, leader *Member) {
		r.Alter("retention.ms=35000")
		r.Kill(r.Controllers()[0])
		r.RunFor(time.Minute)
		r.Expect(r.Log(leader).StartOffset() == 0, "retention has not waited")

		r.MayStartAt = r.Log(leader).EndOffset()
		total, free, err := leader.Machine.FS().Usage(FirstDir)
		r.Must(err)
		faults := leader.Machine.Disk().Faults()
		faults.Capacity = (total - free) * 100 / 85
		leader.Machine.Disk().SetFaults(faults)
		r.Await("retention has freed space", func() bool { return r.Log(leader).Size() == 0 })
	})
}

// The operator may have turned compaction off on the other side of the cut.
func TestCompactionWaitsForCurrentSettings(t *testing.T) {
	r := newGuardRun(t, 3, []string{"cleanup.policy=compact", "min.compaction.lag.ms=30000", "min.cleanable.dirty.ratio=0.01"})
	cut := r.leader()
	size := r.logOf(cut).Size()
	for _, m := range r.Brokers() {
		if m != cut {
			r.Cut(cut.Name, m.Name)
			r.Cut(m.Name, cut.Name)
		}
	}
	if r.RunFor(time.Minute); r.logOf(cut).Size() != size {
		t.Errorf("the broker that is cut off has compacted its log from %d to %d bytes", size, r.logOf(cut).Size())
	}
	r.HealAll()
	r.await("compaction", func() bool { return r.logOf(cut).Size() < size })
}
