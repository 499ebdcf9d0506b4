package sim

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
)

// reverse exchanges the roles of the clusters.
func (r *mirrorRun) reverse() { r.src, r.dst = r.dst, r.src }

func (r *mirrorRun) failBack(topics string, dryRun bool) (mirrorapi.Plan, error) {
	spec := r.spec(topics)
	spec.Failback, spec.DryRun = true, dryRun
	return askMirror[mirrorapi.Plan](r, protocol.MirrorCreate, spec)
}

// setAside describes the records that a broker has set aside for a partition, like committedRecords.
func (r *mirrorRun) setAside(m *Member, topic string, index int32) (lines []string) {
	r.t.Helper()
	var failure error
	isDone := false
	m.machine.Do("read", func() {
		fsys := m.machine.FS()
		for _, logDir := range m.cfg.LogDirs {
			dirs, _ := fsys.ReadDir(logDir)
			for _, dir := range dirs {
				if !strings.HasPrefix(dir.Name(), fmt.Sprintf("unmirrored.%s-%d.", topic, index)) {
					continue
				}
				files, _ := fsys.ReadDir(filepath.Join(logDir, dir.Name()))
				for _, file := range files {
					b, err := env.ReadFile(fsys, filepath.Join(logDir, dir.Name(), file.Name()))
					failure = errors.Join(failure, err)
					for batch, rest, err := record.Next(b); err == nil; batch, rest, err = record.Next(rest) {
						lines = append(lines, describeRecords(batch, 0)...)
					}
				}
			}
		}
		isDone = true
	})
	r.RunUntil(time.Minute, func() bool { return isDone })
	r.must(failure)
	return lines
}

func (r *mirrorRun) records(c *Cluster) []string {
	r.t.Helper()
	lines, _, _, err := committedRecords(c, "t", 0)
	r.must(err)
	return lines
}

// failOverAndDiverge fails topic t over, writes to both clusters, and reverses their roles.
func (r *mirrorRun) failOverAndDiverge(atOldSource func()) {
	r.cutLink()
	r.promote(mirrorapi.Promotion{Force: true})
	r.applyRetention()
	atOldSource()
	for i := range 4 {
		r.produce(r.dst, "t", fmt.Sprintf("new%d=1", i))
	}
	r.HealAll()
	r.reverse()
}

func (r *mirrorRun) restart(c *Cluster, m *Member) {
	r.must(c.Shutdown(m))
	c.Restart(m)
	r.RunUntil(time.Minute, c.allRunning)
	clear(c.conns)
}

func TestFailbackCopiesOnlyTheDifference(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, oneNode())
	r.must(r.src.createTopic("t", 1, 3))
	r.produce(r.src, "t", "a=1", "b=1")
	torn := &rawProducer{id: 4}
	torn.write(r, r.src, "torn=1")
	r.commit(r.src, "moved", "t", 1, 0)
	r.must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	r.RunFor(15 * time.Second)
	r.failOverAndDiverge(func() {
		r.produce(r.src, "t", "lost=1", "lost=2")
		r.commit(r.src, "moved", "t", 5, 0)
		r.commit(r.src, "left", "t", 5, 0)
	})
	r.commit(r.src, "moved", "t", 4, 1<<20)
	r.must(errors.Join(r.src.createTopic("t2", 1, 1), r.addPartitions(r.src, "t", 2)))

	r.refused(r.create(r.spec("t.*")), "--failback")
	_, err := r.failBack("t.*", false)
	r.refused(err, "open transaction of producer 4")
	torn.end(r, r.dst, true /* commit */)
	before := r.records(r.dst)
	plan, err := r.failBack("t.*", true)
	r.must(err)
	want := mirrorapi.PlannedCut{Topic: "t", Common: 3, End: 6, FirstOpen: 2}
	r.expect(slices.Equal(plan.Cuts, []mirrorapi.PlannedCut{want}) && len(plan.Topics) == 1, "the plan is %+v", plan)
	r.expect(len(r.entries()) == 0 && slices.Equal(r.records(r.dst), before), "the dry run has changed something")

	// A follower is down during the cut, and until after the promotion.
	leader, _, _ := leaderReplica(r.dst, "t", 0)
	absent := r.dst.broker(leader.ID%3 + 1)
	spec := r.spec("t2")
	spec.Failback = true
	r.must(r.create(spec)) // as if the run had been interrupted before topic t
	r.must(r.dst.Shutdown(absent))
	r.await(func() error { _, err := r.failBack("t.*", false); return err })
	r.awaitSame("t")
	_, err = r.tryProduce(r.dst, "t", r.batchOf("late=1"))
	r.expect(errors.Is(err, kerr.PolicyViolation), "a write got %v", err)
	r.promote(mirrorapi.Promotion{})
	r.await(func() error {
		if err := r.do(protocol.MirrorDelete); err == nil || !strings.Contains(err.Error(), "may not have set aside") {
			return fmt.Errorf("deleting the mirror without a replica got %w", err)
		}
		return nil
	})
	r.dst.Restart(absent)
	r.RunUntil(time.Minute, func() bool { return r.dst.allRunning() && r.dst.allInSync() })
	clear(r.dst.conns)
	r.awaitSame("t2")
	r.expect(r.endOfEpoch(0) == 3, "a consumer that has read unmirrored records is told that its epoch ends at %d", r.endOfEpoch(0))

	for _, m := range r.dst.Brokers() {
		got := r.setAside(m, "t", 0)
		r.expect(slices.Equal(got, before[2:]), "broker %d has set aside %q, want %q", m.ID, got, before[2:])
	}
	_, err = r.sameCommittedTable("t")
	r.must(err)
	_, p, _ := leaderReplica(r.dst, "t", 0)
	r.expect(p.Log().EpochAt(2) == 0, "the common records were copied again")
	r.expect(r.hasLogged("Set aside records for a failback") && !r.hasLogged("Discarded"), "the log has %q", r.logged)
	moved, left := r.committed("moved", "t").CommittedOffset, r.committed("left", "t").CommittedOffset
	r.expect(moved == 4 && left == 3, "the groups have offsets %d and %d", moved, left)

	// The standby follows again, and has nothing to set aside.
	r.produce(r.dst, "t", "back=1")
	r.reverse()
	r.must(r.do(protocol.MirrorDelete))
	plan, err = r.failBack("t.*", false)
	r.must(err)
	r.awaitSame("t", "t2")
	r.expect(len(plan.Cuts) == 3 && len(r.setAside(r.dst.broker(1), "t", 0)) == 0, "the second plan is %+v", plan)
}

// endOfEpoch returns what a consumer of t-0 in the destination is told about its epoch.
func (r *mirrorRun) endOfEpoch(epoch int32) int64 {
	leader, _, err := leaderReplica(r.dst, "t", 0)
	r.must(err)
	resp, err := r.dst.request(leader, &protocol.OffsetForLeaderEpochRequest{ReplicaId: -1, Topics: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{
		{Topic: "t", Partitions: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}},
	}}, 4)
	r.must(err)
	return resp.(*protocol.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].EndOffset
}

func TestMirrorAnswersAnEpochOfTheSource(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.restart(r.dst, r.dst.broker(1))
	r.produce(r.src, "t", "d=1")
	r.promote(mirrorapi.Promotion{})
	r.produce(r.dst, "t", "local=1")
	own := knownImage(r.dst).Topics.Partition("t", 0).LeaderEpoch
	r.expect(own > 1<<20 && r.endOfEpoch(1<<20) == 3 && r.endOfEpoch(own) == 5, "the leader epoch is %d", own)
	for _, epoch := range []int32{0, 1, 40} {
		r.expect(r.endOfEpoch(epoch) == 4, "the source's epoch %d ends at %d", epoch, r.endOfEpoch(epoch))
	}
	r.must(r.do(protocol.MirrorDelete))
	r.expect(r.endOfEpoch(0) == 5, "a commit with the source's epoch would be rewound to %d", r.endOfEpoch(0))
}

// The old source has lost a record that was mirrored, and has written others at its offset.
func TestFailbackAfterLostRecords(t *testing.T) {
	for _, knowsEpoch := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		if r.cutLink(); !knowsEpoch {
			r.restart(r.dst, r.dst.broker(1))
		}
		r.failOverAndDiverge(func() {
			m, p, _ := leaderReplica(r.src, "t", 0)
			m.machine.Do("lose", func() { r.must(p.Log().TruncateTo(2)) })
			r.restart(r.src, m)
			r.produce(r.src, "t", "x=1")
			r.produce(r.src, "t", "y=1")
		})
		before := r.records(r.dst)
		plan, err := r.failBack("t", false)
		r.must(err)
		r.expect((plan.Cuts[0].Common == 2) == knowsEpoch, "the plan is %+v", plan)
		r.awaitSame("t")
		got := slices.Sorted(slices.Values(r.setAside(r.dst.broker(1), "t", 0)))
		r.expect(slices.Equal(got, before[2:]), "%q are set aside, want %q", got, before[2:])
	}
}

// An unmirrored record has made the old source's cleaner remove a value that both clusters had.
func TestFailbackOfACompactedTopic(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.cleaner.backoff.ms=500", smallCleaner}, quickCompaction...)
	r.failOverAndDiverge(func() {
		r.produce(r.src, "t", "a=2")
		r.idle(6 * time.Second)
	})
	before := r.records(r.dst)
	plan, err := r.failBack("t", false)
	r.must(err)
	r.promote(mirrorapi.Promotion{})
	r.must(r.sameTable("t"))
	r.expect(plan.Cuts[0].Whole && slices.Equal(tableOf(r.setAside(r.dst.broker(1), "t", 0)), tableOf(before)), "the plan is %+v", plan)
}

func TestFailbackAfterRetention(t *testing.T) {
	for _, isAtSource := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		r.failOverAndDiverge(func() { r.produce(r.src, "t", "x=1", "y=1") })
		before := r.records(r.dst)[3:]
		if isAtSource {
			r.must(r.deleteRecords(r.src, "t", 5))
		} else {
			r.must(r.deleteRecords(r.dst, "t", 4))
			before = before[1:]
		}
		_, err := r.failBack("t", false)
		r.must(err)
		r.promote(mirrorapi.Promotion{})
		got, want := r.records(r.dst), r.records(r.src)
		r.expect(len(got) >= 2 && slices.Equal(got, want[len(want)-len(got):]), "the topic has %q, and its source %q", got, want)
		saved := r.setAside(r.dst.broker(1), "t", 0)
		r.expect(len(saved) == 2 && slices.Equal(saved[2-len(before):], before), "%q are set aside, want %q", saved, before)
	}
}

func TestFailbackRefusals(t *testing.T) {
	r := newMirroredTopic(t, nil)
	a, b := r.src, r.dst
	c := r.newSourceAs("third-", oneNode(), "AAAAAAAAAAAAAAAAAAAAAw")
	r.must(c.StartAll())
	r.src, r.dst = b, c
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	for _, r.src = range []*Cluster{b, c} {
		r.dst = a
		r.refused(r.create(r.spec("t")), "this would be a loop of mirrors")
		_, err := r.failBack("t", false)
		r.refused(err, "this would be a loop of mirrors")
	}
	r.expect(len(r.entries()) == 0, "something was created")

	r.src, r.dst = a, b
	r.promote(mirrorapi.Promotion{})
	r.reverse()
	r.must(r.addPartitions(a, "t", 2))
	_, err := r.failBack("t", false)
	r.refused(err, "has 2 partitions here and 1 at the source")
	r.deleteTopic(a, "t")
	r.must(a.createTopic("t", 1, 1))
	r.RunFor(time.Second)
	_, err = r.failBack("t", false)
	r.refused(err, "no mirror of the source has promoted it from the topic here")
	r.expect(len(r.entries()) == 0, "something was created")
}

// A second failover comes before the first one's abort marker was copied. No coordinator would end that transaction.
func TestFailoverDuringAFailback(t *testing.T) {
	r := newMirroredTopic(t, nil)
	torn := &rawProducer{id: 4}
	torn.write(r, r.src, "torn=1")
	r.awaitSame("t")
	r.failOverAndDiverge(func() {
		torn.end(r, r.src, true /* commit */)
		r.commit(r.src, "g", "t", 5, 0)
	})
	r.failBackPaused()
	r.promote(mirrorapi.Promotion{Force: true})
	_, p, _ := leaderReplica(r.dst, "t", 0)
	r.expect(p.Log().LastStableOffset() == 5 && len(p.Log().AbortedTxns(0, 5)) == 1, "the transaction is not aborted")
	r.expect(r.committed("g", "t").CommittedOffset == 4, "the group would skip a record")
}
