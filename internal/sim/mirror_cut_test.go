package sim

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
)

// A failback has set the whole log aside, and its source is lost before the copy.
func TestFailoverAfterAWholeLogWasSetAside(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.cleaner.backoff.ms=500", smallCleaner}, quickCompaction...)
	r.failOverAndDiverge(func() {
		r.produce(r.src, "t", "a=2")
		r.commit(r.src, "g", "t", 3, 0)
		r.idle(6 * time.Second)
	})
	r.failBackPaused()
	notes := r.promote(mirrorapi.Promotion{Force: true}).Notes
	r.expect(len(notes) == 2 && strings.Contains(notes[0], "only up to offset 0") && strings.Contains(notes[1], "apply-retention"), "the notes are %q", notes)
	r.expect(r.committed("g", "t").CommittedOffset == 0, "the group would skip new records")
}

// The source is still there. Copying on would move the log start past the offset to which a group is lowered.
func TestFailoverStaysSealedWhileItLowersGroups(t *testing.T) {
	r := newMirroredTopic(t, nil, "retention.ms=-1")
	r.failOverAndDiverge(func() {
		r.commit(r.src, "g", "t", 3, 0)
		r.must(r.deleteRecords(r.src, "t", 1))
	})
	r.failBackPaused()
	r.must(r.deleteRecords(r.src, "t", 5))
	r.cutLink()
	r.must(r.do(protocol.MirrorResume))
	r.await(func() error {
		if _, err := r.attempt(mirrorapi.Promotion{Force: true}); err == nil || !strings.Contains(err.Error(), "shorter than before") {
			return fmt.Errorf("the failover got %w", err)
		}
		return nil
	})
	r.HealAll()
	r.RunFor(time.Minute)
	r.promote(mirrorapi.Promotion{Force: true})
	offset, log := r.committed("g", "t").CommittedOffset, replicaLogs(r.dst, "t", 0)[0]
	r.expect(offset == 0 && log.EndOffset() == 0, "the group is at offset %d, and the log has %d to %d", offset, log.StartOffset(), log.EndOffset())
}

// failBackPaused cuts topic t, and copies nothing.
func (r *mirrorRun) failBackPaused() {
	spec := r.spec("t2")
	spec.Failback = true
	r.must(r.src.createTopic("t2", 1, 1))
	r.await(func() error { return r.create(spec) })
	r.must(r.do(protocol.MirrorPause))
	_, err := r.failBack("t", false)
	r.must(err)
}

func TestFailbackSetsDamagedRecordsAside(t *testing.T) {
	for _, position := range []int64{8, 65} { // in the length of the first unmirrored batch, and in its record
		r := newMirroredTopic(t, nil)
		m, p, _ := leaderReplica(r.src, "t", 0)
		disk, segment, common := m.machine.Disk(), p.Log().Dir()+"/00000000000000000000.log", p.Log().Size()
		r.failOverAndDiverge(func() {
			r.produce(r.src, "t", "damaged=1")
			r.produce(r.src, "t", "intact=1")
		})
		r.must(disk.Corrupt(segment, common+position, 1))
		before, err := disk.ReadFile(segment)
		r.must(err)
		_, err = r.failBack("t", false)
		r.must(err)
		r.promote(mirrorapi.Promotion{})
		r.must(r.sameRecords("t"))
		r.expect(slices.ContainsFunc(disk.Files(), func(name string) bool {
			saved, _ := disk.ReadFile(name)
			return strings.Contains(name, "unmirrored.t-0.") && bytes.Equal(saved, before)
		}), "no file of %q has the damaged records", disk.Files())
	}
}

// A follower whose log is empty beyond the cut, and has no leader epoch, is down from the failback until after the promotion.
func TestFailbackCutsAnEmptyReplicaThatReturnsLate(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, oneNode())
	r.must(r.src.createTopic("t", 1, 1, "min.insync.replicas=1"))
	r.produce(r.src, "t", "a=1")
	r.must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	leader, _, _ := leaderReplica(r.src, "t", 0)
	late := r.src.broker(3 - leader.ID)
	r.failOverAndDiverge(func() {
		r.produce(r.src, "t", "lost=1", "lost=2")
		r.must(r.deleteRecords(r.src, "t", 3))
		_, err := r.src.request(leader, &protocol.AlterPartitionReassignmentsRequest{
			TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
				Name: "t", Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: []int32{leader.ID, late.ID}}},
			}},
		}, 0)
		r.must(err)
		r.RunFor(10 * time.Second)
	})
	r.must(r.deleteRecords(r.src, "t", 1)) // or the whole log would be copied again
	spec := r.spec("t2")
	spec.Failback = true
	r.must(r.src.createTopic("t2", 1, 1))
	r.await(func() error { return r.create(spec) })
	r.must(r.dst.Shutdown(late))
	r.await(func() error { _, err := r.failBack("t", false); return err })
	r.promote(mirrorapi.Promotion{Topics: []string{"t"}})
	r.dst.Restart(late)
	r.expect(r.RunUntil(time.Minute, func() bool { return r.dst.allRunning() && r.dst.allInSync() }), "the follower does not return")
	for _, log := range replicaLogs(r.dst, "t", 0) {
		r.expect(log.StartOffset() == 1 && log.EndOffset() == 5, "a replica has the offsets from %d to %d", log.StartOffset(), log.EndOffset())
	}
}

// The old source has deleted its first records after the failover. They come back unless they have expired.
func TestFailbackCopiesRecordsThatOnlyTheSourceRetains(t *testing.T) {
	for retention, want := range map[string]int{"-1": 7, "3600000": 7, "5000": 4} {
		r := newMirrorRun(t, 1, oneNode(), oneNode())
		r.must(r.src.createTopic("t", 1, 1, "retention.ms="+retention))
		r.produce(r.src, "t", "a=1", "b=1", "c=1")
		r.must(r.create(r.spec("t")))
		r.awaitSame("t")
		r.RunFor(6 * time.Second)
		r.failOverAndDiverge(func() { r.must(r.deleteRecords(r.src, "t", 3)) })
		plan, err := r.failBack("t", false)
		r.must(err)
		r.promote(mirrorapi.Promotion{})
		got := r.records(r.dst)
		r.expect(len(got) == want && plan.Cuts[0].Whole == (want == 7), "with retention.ms=%s, the topic has %q after the cut %+v", retention, got, plan.Cuts[0])
	}
}

// The standby has had no record since its cut, and has been found equal.
func TestFailbackStopsForASourceThatLosesItsLogLater(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.promote(mirrorapi.Promotion{})
	r.reverse()
	_, err := r.failBack("t", false)
	r.must(err)
	r.awaitState("t", mirrorapi.Copying, "")
	before := r.records(r.dst)
	r.must(r.do(protocol.MirrorPause))
	r.loseLogAndWrite(5)
	r.must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Stopped, "differs from the mirror")
	r.expect(slices.Equal(r.records(r.dst), before), "the standby has %q", r.records(r.dst))
}

// loseLogAndWrite makes the source's log of t-0 start again at offset 0, with new records.
func (r *mirrorRun) loseLogAndWrite(records int) {
	m, p, _ := leaderReplica(r.src, "t", 0)
	m.machine.Do("lose", func() { r.must(p.Log().TruncateFullyAndStartAt(0)) })
	r.restart(r.src, m)
	for i := range records {
		r.produce(r.src, "t", fmt.Sprintf("k%d=1", i))
	}
}

// A record that a failback copies again must not get a producer id that this cluster hands out.
func TestFailbackKeepsCopiedProducerIDsApart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() {})
	b := r.batchOf("migrated=1")
	b.SetProducer(replica.FirstMirroredProducerID+7, 0, 0)
	r.appendDirectly(r.src, b)
	_, err := r.failBack("t", false)
	r.must(err)
	r.promote(mirrorapi.Promotion{})
	b = r.batchOf("local=1")
	b.SetProducer(7, 0, 0)
	p, err := r.tryProduce(r.dst, "t", b)
	r.expect(err == nil && p.BaseOffset == 8, "a local producer got offset %d, %v", p.BaseOffset, err)
}

// A consumer that has read unmirrored records commits once more when it shuts down.
func TestFailbackReplacesALateCommitOfUnmirroredRecords(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() { r.produce(r.src, "t", "lost=1", "lost=2", "lost=3") })
	r.commit(r.src, "g", "t", 4, -1)
	r.commit(r.src, "moved", "t", 1, -1)
	_, err := r.failBack("t", false)
	r.must(err)
	r.RunFor(20 * time.Second)
	r.commit(r.dst, "g", "t", 6, 0)
	r.commit(r.dst, "moved", "t", 3, 0)
	r.promote(mirrorapi.Promotion{})
	r.expect(r.committed("moved", "t").CommittedOffset == 3, "a group that has read common records here is moved back")
	r.expect(r.committed("g", "t").CommittedOffset == 4, "the group would skip records")
}

// The source's log is empty beyond the cut, so no batch gives the follower a leader epoch.
func TestFailbackCutsAnEmptyReplicaOnlyOnce(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, oneNode())
	r.must(r.src.createTopic("t", 1, 2, "min.insync.replicas=1"))
	r.produce(r.src, "t", "a=1")
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.failOverAndDiverge(func() {})
	r.must(r.deleteRecords(r.src, "t", 5))
	_, err := r.failBack("t", false)
	r.must(err)
	r.awaitState("t", mirrorapi.Copying, "")
	r.cutLink()
	leader, _, _ := leaderReplica(r.dst, "t", 0)
	follower := r.dst.broker(3 - leader.ID)
	r.RunFor(10 * time.Second)        // for the checkpoints
	r.Cut(follower.name, leader.name) // or the leader would make up for a second cut
	r.restart(r.dst, follower)
	r.RunFor(time.Second)
	end := onlineReplica(follower, "t").Log().EndOffset()
	r.expect(end == 5, "the follower ends at offset %d after its restart", end)
	r.Heal(follower.name, leader.name)
	for _, m := range []*Member{follower, leader} {
		r.restart(r.dst, m)
		r.RunUntil(time.Minute, r.dst.allInSync)
		for _, log := range replicaLogs(r.dst, "t", 0) {
			r.expect(log.EndOffset() == 5, "a replica ends at offset %d after the restart of broker %d", log.EndOffset(), m.ID)
		}
	}
	r.expect(!r.hasLogged("Discarded"), "the log has %q", r.logged)
}

func TestFailbackStopsAnEmptyLogWhoseSourceHasLostItsOwn(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.must(r.deleteRecords(r.src, "t", 3))
	r.awaitSame("t")
	r.promote(mirrorapi.Promotion{})
	r.reverse()
	r.failBackPaused()
	r.loseLogAndWrite(5)
	r.must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Stopped, "has lost its log")
}

func TestFailoverAwaitsALeaderForALogThatWasSetAsideWhole(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, oneNode())
	r.must(r.src.createTopic("t", 1, 1, "retention.ms=-1"))
	r.produce(r.src, "t", "a=1")
	r.commit(r.src, "g", "t", 1, 0)
	r.must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	r.failOverAndDiverge(func() { r.must(r.deleteRecords(r.src, "t", 1)) })
	r.failBackPaused()
	r.RunFor(5 * time.Second)
	leader, _, _ := leaderReplica(r.dst, "t", 0)
	r.must(r.dst.Shutdown(leader))
	r.await(func() error {
		if _, err := r.attempt(mirrorapi.Promotion{Force: true}); err == nil || !strings.Contains(err.Error(), "start one of its brokers") {
			return fmt.Errorf("the failover got %w", err)
		}
		return nil
	})
	r.expect(r.committed("g", "t").CommittedOffset == 1, "the group's offset was lowered on a guess")
	r.dst.Restart(leader)
	r.promote(mirrorapi.Promotion{Force: true})
	r.expect(r.committed("g", "t").CommittedOffset == 0, "the group would skip new records")
}

// A follower restarts its log in a leader epoch without records, and then copies those of an earlier one.
func TestFailbackLeavesAFollowerTheEpochsOfItsRecords(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 2}, oneNode())
	r.must(r.src.createTopic("t", 1, 2, "min.insync.replicas=1"))
	r.produce(r.src, "t", "a=1")
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.failOverAndDiverge(func() {})
	_, err := r.failBack("t", false)
	r.must(err)
	r.promote(mirrorapi.Promotion{})
	leader, _, _ := leaderReplica(r.dst, "t", 0)
	follower := r.dst.broker(3 - leader.ID)
	r.must(r.dst.Shutdown(follower))
	r.produce(r.dst, "t", "deleted=1")
	r.produce(r.dst, "t", "kept=1")
	r.must(r.deleteRecords(r.dst, "t", 6))
	r.must(r.dst.Shutdown(leader))
	r.dst.Restart(leader)
	r.RunFor(5 * time.Second)
	r.dst.Restart(follower)
	r.expect(r.RunUntil(time.Minute, func() bool { return r.dst.allRunning() && r.dst.allInSync() }), "the follower does not return")
	logs := replicaLogs(r.dst, "t", 0)
	r.expect(logs[0].EpochAt(6) == logs[1].EpochAt(6), "the record has the leader epochs %d and %d", logs[0].EpochAt(6), logs[1].EpochAt(6))
}

// The coordinator cannot load a group's partition, so it does not list that group.
func TestFailbackWaitsForACoordinatorThatHasFailed(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() {
		r.produce(r.src, "t", "lost=1")
		r.commit(r.src, "g", "t", 4, 0)
	})
	m := r.dst.broker(1)
	groups := m.node.Groups()
	partition := groups.PartitionOf("g")
	m.machine.Do("unload", func() { groups.OnResignation(partition, -1) })
	_, err := r.failBack("t", false)
	r.must(err)
	r.RunFor(10 * time.Second)
	r.restart(r.dst, m)
	r.promote(mirrorapi.Promotion{})
	r.expect(r.committed("g", "t").CommittedOffset == 3, "the group would skip a record")
}
