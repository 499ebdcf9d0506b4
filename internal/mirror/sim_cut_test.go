package mirror_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A failback has set the whole log aside, and its source is lost before the copy.
func TestFailoverAfterAWholeLogWasSetAside(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.cleaner.backoff.ms=500", smallCleaner}, quickCompaction...)
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "a=2")
		r.Commit(r.Src, "g", "t", 3, 0)
		r.Idle(6 * time.Second)
	})
	r.failBackPaused()
	notes := r.promote(mirrorapi.Promotion{Force: true}).Notes
	r.Expect(len(notes) == 2 && strings.Contains(notes[0], "only up to offset 0") && strings.Contains(notes[1], "apply-retention"), "the notes are %q", notes)
	r.Expect(r.Committed("g", "t").CommittedOffset == 0, "the group would skip new records")
}

// The source is still there. Copying on would move the log start past the offset to which a group is lowered.
func TestFailoverStaysSealedWhileItLowersGroups(t *testing.T) {
	r := newMirroredTopic(t, nil, "retention.ms=-1")
	r.failOverAndDiverge(func() {
		r.Commit(r.Src, "g", "t", 3, 0)
		r.Must(r.DeleteRecords(r.Src, "t", 1))
	})
	r.failBackPaused()
	r.Must(r.DeleteRecords(r.Src, "t", 5))
	r.cutLink()
	r.Must(r.do(protocol.MirrorResume))
	r.Await(func() error {
		if _, err := r.attempt(mirrorapi.Promotion{Force: true}); err == nil || !strings.Contains(err.Error(), "shorter than before") {
			return fmt.Errorf("the failover got %w", err)
		}
		return nil
	})
	r.HealAll()
	r.RunFor(time.Minute)
	r.promote(mirrorapi.Promotion{Force: true})
	offset, log := r.Committed("g", "t").CommittedOffset, replicaLogs(r.Dst, "t", 0)[0]
	r.Expect(offset == 0 && log.EndOffset() == 0, "the group is at offset %d, and the log has %d to %d", offset, log.StartOffset(), log.EndOffset())
}

// failBackPaused cuts topic t, and copies nothing.
func (r *mirrorRun) failBackPaused() {
	spec := r.spec("t2")
	spec.Failback = true
	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.Await(func() error { return r.create(spec) })
	r.Must(r.do(protocol.MirrorPause))
	_, err := r.failBack("t", false)
	r.Must(err)
}

func TestFailbackSetsDamagedRecordsAside(t *testing.T) {
	for _, position := range []int64{8, 65} { // in the length of the first unmirrored batch, and in its record
		r := newMirroredTopic(t, nil)
		m, p, _ := LeaderReplica(r.Src, "t", 0)
		disk, segment, common := m.Machine.Disk(), p.Log().Dir()+"/00000000000000000000.log", p.Log().Size()
		r.failOverAndDiverge(func() {
			r.Produce(r.Src, "t", "damaged=1")
			r.Produce(r.Src, "t", "intact=1")
		})
		r.Must(disk.Corrupt(segment, common+position, 1))
		before, err := disk.ReadFile(segment)
		r.Must(err)
		_, err = r.failBack("t", false)
		r.Must(err)
		r.promote(mirrorapi.Promotion{})
		r.Must(r.sameRecords("t"))
		r.Expect(slices.ContainsFunc(disk.Files(), func(name string) bool {
			saved, _ := disk.ReadFile(name)
			return strings.Contains(name, "unmirrored.t-0.") && bytes.Equal(saved, before)
		}), "no file of %q has the damaged records", disk.Files())
	}
}

// A follower whose log is empty beyond the cut, and has no leader epoch, is down from the failback until after the promotion.
func TestFailbackCutsAnEmptyReplicaThatReturnsLate(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 1, "min.insync.replicas=1"))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	leader, _, _ := LeaderReplica(r.Src, "t", 0)
	late := r.Src.Broker(3 - leader.ID)
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "lost=1", "lost=2")
		r.Must(r.DeleteRecords(r.Src, "t", 3))
		_, err := r.Src.Request(leader, &protocol.AlterPartitionReassignmentsRequest{
			TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
				Name: "t", Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: []int32{leader.ID, late.ID}}},
			}},
		}, 0)
		r.Must(err)
		r.RunFor(10 * time.Second)
	})
	r.Must(r.DeleteRecords(r.Src, "t", 1)) // or the whole log would be copied again
	spec := r.spec("t2")
	spec.Failback = true
	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.Await(func() error { return r.create(spec) })
	r.Must(r.Dst.Shutdown(late))
	r.Await(func() error { _, err := r.failBack("t", false); return err })
	r.promote(mirrorapi.Promotion{Topics: []string{"t"}})
	r.Dst.Restart(late)
	r.Expect(r.RunUntil(time.Minute, func() bool { return r.Dst.AllRunning() && r.Dst.AllInSync() }), "the follower does not return")
	for _, log := range replicaLogs(r.Dst, "t", 0) {
		r.Expect(log.StartOffset() == 1 && log.EndOffset() == 5, "a replica has the offsets from %d to %d", log.StartOffset(), log.EndOffset())
	}
}

// The old source has deleted its first records after the failover. They come back unless they have expired.
func TestFailbackCopiesRecordsThatOnlyTheSourceRetains(t *testing.T) {
	for retention, want := range map[string]int{"-1": 7, "3600000": 7, "5000": 4} {
		r := newMirrorRun(t, 1, OneNode(), OneNode())
		r.Must(r.Src.CreateTopic("t", 1, 1, "retention.ms="+retention))
		r.Produce(r.Src, "t", "a=1", "b=1", "c=1")
		r.Must(r.create(r.spec("t")))
		r.awaitSame("t")
		r.RunFor(6 * time.Second)
		r.failOverAndDiverge(func() { r.Must(r.DeleteRecords(r.Src, "t", 3)) })
		plan, err := r.failBack("t", false)
		r.Must(err)
		r.promote(mirrorapi.Promotion{})
		got := r.records(r.Dst)
		r.Expect(len(got) == want && plan.Cuts[0].Whole == (want == 7), "with retention.ms=%s, the topic has %q after the cut %+v", retention, got, plan.Cuts[0])
	}
}

// The standby has had no record since its cut, and has been found equal.
func TestFailbackStopsForASourceThatLosesItsLogLater(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.promote(mirrorapi.Promotion{})
	r.reverse()
	_, err := r.failBack("t", false)
	r.Must(err)
	r.awaitState("t", mirrorapi.Copying, "")
	before := r.records(r.Dst)
	r.Must(r.do(protocol.MirrorPause))
	r.loseLogAndWrite(5)
	r.Must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Stopped, "differs from the mirror")
	r.Expect(slices.Equal(r.records(r.Dst), before), "the standby has %q", r.records(r.Dst))
}

// loseLogAndWrite makes the source's log of t-0 start again at offset 0, with new records.
func (r *mirrorRun) loseLogAndWrite(records int) {
	m, p, _ := LeaderReplica(r.Src, "t", 0)
	m.Machine.Do("lose", func() { r.Must(p.Log().TruncateFullyAndStartAt(0)) })
	r.Restart(r.Src, m)
	for i := range records {
		r.Produce(r.Src, "t", fmt.Sprintf("k%d=1", i))
	}
}

// A record that a failback copies again must not get a producer id that this cluster hands out.
func TestFailbackKeepsCopiedProducerIDsApart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() {})
	b := r.BatchOf("migrated=1")
	b.SetProducer(replica.FirstMirroredProducerID+7, 0, 0)
	r.appendDirectly(r.Src, b)
	_, err := r.failBack("t", false)
	r.Must(err)
	r.promote(mirrorapi.Promotion{})
	b = r.BatchOf("local=1")
	b.SetProducer(7, 0, 0)
	p, err := r.TryProduce(r.Dst, "t", b)
	r.Expect(err == nil && p.BaseOffset == 8, "a local producer got offset %d, %v", p.BaseOffset, err)
}

// A consumer that has read unmirrored records commits once more when it shuts down.
func TestFailbackReplacesALateCommitOfUnmirroredRecords(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() { r.Produce(r.Src, "t", "lost=1", "lost=2", "lost=3") })
	r.Commit(r.Src, "g", "t", 4, -1)
	r.Commit(r.Src, "moved", "t", 1, -1)
	_, err := r.failBack("t", false)
	r.Must(err)
	r.RunFor(20 * time.Second)
	r.Commit(r.Dst, "g", "t", 6, 0)
	r.Commit(r.Dst, "moved", "t", 3, 0)
	r.promote(mirrorapi.Promotion{})
	r.Expect(r.Committed("moved", "t").CommittedOffset == 3, "a group that has read common records here is moved back")
	r.Expect(r.Committed("g", "t").CommittedOffset == 4, "the group would skip records")
}

// The source's log is empty beyond the cut, so no batch gives the follower a leader epoch.
func TestFailbackCutsAnEmptyReplicaOnlyOnce(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 2, "min.insync.replicas=1"))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.failOverAndDiverge(func() {})
	r.Must(r.DeleteRecords(r.Src, "t", 5))
	_, err := r.failBack("t", false)
	r.Must(err)
	r.awaitState("t", mirrorapi.Copying, "")
	r.cutLink()
	leader, _, _ := LeaderReplica(r.Dst, "t", 0)
	follower := r.Dst.Broker(3 - leader.ID)
	r.RunFor(10 * time.Second)        // for the checkpoints
	r.Cut(follower.Name, leader.Name) // or the leader would make up for a second cut
	r.Restart(r.Dst, follower)
	r.RunFor(time.Second)
	end := OnlineReplica(follower, "t").Log().EndOffset()
	r.Expect(end == 5, "the follower ends at offset %d after its restart", end)
	r.Heal(follower.Name, leader.Name)
	for _, m := range []*Member{follower, leader} {
		r.Restart(r.Dst, m)
		r.RunUntil(time.Minute, r.Dst.AllInSync)
		for _, log := range replicaLogs(r.Dst, "t", 0) {
			r.Expect(log.EndOffset() == 5, "a replica ends at offset %d after the restart of broker %d", log.EndOffset(), m.ID)
		}
	}
	r.Expect(!r.HasLogged("Discarded"), "the log has %q", r.Logged)
}

func TestFailbackStopsAnEmptyLogWhoseSourceHasLostItsOwn(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Must(r.DeleteRecords(r.Src, "t", 3))
	r.awaitSame("t")
	r.promote(mirrorapi.Promotion{})
	r.reverse()
	r.failBackPaused()
	r.loseLogAndWrite(5)
	r.Must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Stopped, "has lost its log")
}

func TestFailoverAwaitsALeaderForALogThatWasSetAsideWhole(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 1, "retention.ms=-1"))
	r.Produce(r.Src, "t", "a=1")
	r.Commit(r.Src, "g", "t", 1, 0)
	r.Must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	r.failOverAndDiverge(func() { r.Must(r.DeleteRecords(r.Src, "t", 1)) })
	r.failBackPaused()
	r.RunFor(5 * time.Second)
	leader, _, _ := LeaderReplica(r.Dst, "t", 0)
	r.Must(r.Dst.Shutdown(leader))
	r.Await(func() error {
		if _, err := r.attempt(mirrorapi.Promotion{Force: true}); err == nil || !strings.Contains(err.Error(), "start one of its brokers") {
			return fmt.Errorf("the failover got %w", err)
		}
		return nil
	})
	r.Expect(r.Committed("g", "t").CommittedOffset == 1, "the group's offset was lowered on a guess")
	r.Dst.Restart(leader)
	r.promote(mirrorapi.Promotion{Force: true})
	r.Expect(r.Committed("g", "t").CommittedOffset == 0, "the group would skip new records")
}

// A follower restarts its log in a leader epoch without records, and then copies those of an earlier one.
func TestFailbackLeavesAFollowerTheEpochsOfItsRecords(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 2, "min.insync.replicas=1"))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.failOverAndDiverge(func() {})
	_, err := r.failBack("t", false)
	r.Must(err)
	r.promote(mirrorapi.Promotion{})
	leader, _, _ := LeaderReplica(r.Dst, "t", 0)
	follower := r.Dst.Broker(3 - leader.ID)
	r.Must(r.Dst.Shutdown(follower))
	r.Produce(r.Dst, "t", "deleted=1")
	r.Produce(r.Dst, "t", "kept=1")
	r.Must(r.DeleteRecords(r.Dst, "t", 6))
	r.Must(r.Dst.Shutdown(leader))
	r.Dst.Restart(leader)
	r.RunFor(5 * time.Second)
	r.Dst.Restart(follower)
	r.Expect(r.RunUntil(time.Minute, func() bool { return r.Dst.AllRunning() && r.Dst.AllInSync() }), "the follower does not return")
	logs := replicaLogs(r.Dst, "t", 0)
	r.Expect(logs[0].EpochAt(6) == logs[1].EpochAt(6), "the record has the leader epochs %d and %d", logs[0].EpochAt(6), logs[1].EpochAt(6))
}

// The coordinator cannot load a group's partition, so it does not list that group.
func TestFailbackWaitsForACoordinatorThatHasFailed(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "lost=1")
		r.Commit(r.Src, "g", "t", 4, 0)
	})
	m := r.Dst.Broker(1)
	groups := m.Node.Groups()
	partition := groups.PartitionOf("g")
	m.Machine.Do("unload", func() { groups.OnResignation(partition, -1) })
	_, err := r.failBack("t", false)
	r.Must(err)
	r.RunFor(10 * time.Second)
	r.Restart(r.Dst, m)
	r.promote(mirrorapi.Promotion{})
	r.Expect(r.Committed("g", "t").CommittedOffset == 3, "the group would skip a record")
}
