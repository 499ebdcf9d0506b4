package mirror_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// reverse exchanges the roles of the clusters.
func (r *mirrorRun) reverse() { r.Src, r.Dst = r.Dst, r.Src }

func (r *mirrorRun) failBack(topics string, dryRun bool) (mirrorapi.Plan, error) {
	spec := r.spec(topics)
	spec.Failback, spec.DryRun = true, dryRun
	return askMirror[mirrorapi.Plan](r, protocol.MirrorCreate, spec)
}

// setAside describes the records that a broker has set aside for a partition, like committedRecords.
func (r *mirrorRun) setAside(m *Member, topic string, index int32) (lines []string) {
	r.T.Helper()
	var failure error
	isDone := false
	m.Machine.Do("read", func() {
		fsys := m.Machine.FS()
		for _, logDir := range m.Config.LogDirs {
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
	r.Must(failure)
	return lines
}

func (r *mirrorRun) records(c *Cluster) []string {
	r.T.Helper()
	lines, _, _, err := committedRecords(c, "t", 0)
	r.Must(err)
	return lines
}

// failOverAndDiverge fails topic t over, writes to both clusters, and reverses their roles.
func (r *mirrorRun) failOverAndDiverge(atOldSource func()) {
	r.cutLink()
	r.promote(mirrorapi.Promotion{Force: true})
	r.applyRetention()
	atOldSource()
	for i := range 4 {
		r.Produce(r.Dst, "t", fmt.Sprintf("new%d=1", i))
	}
	r.HealAll()
	r.reverse()
}

func TestFailbackCopiesOnlyTheDifference(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 3))
	r.Produce(r.Src, "t", "a=1", "b=1")
	torn := &rawProducer{id: 4}
	torn.write(r, r.Src, "torn=1")
	r.Commit(r.Src, "moved", "t", 1, 0)
	r.Must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	r.RunFor(15 * time.Second)
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "lost=1", "lost=2")
		r.Commit(r.Src, "moved", "t", 5, 0)
		r.Commit(r.Src, "left", "t", 5, 0)
	})
	r.Commit(r.Src, "moved", "t", 4, 1<<20)
	r.Must(errors.Join(r.Src.CreateTopic("t2", 1, 1), r.addPartitions(r.Src, "t", 2)))

	r.Refused(r.create(r.spec("t.*")), "--failback")
	_, err := r.failBack("t.*", false)
	r.Refused(err, "open transaction of producer 4")
	torn.end(r, r.Dst, true /* commit */)
	before := r.records(r.Dst)
	plan, err := r.failBack("t.*", true)
	r.Must(err)
	want := mirrorapi.PlannedCut{Topic: "t", Common: 3, End: 6, FirstOpen: 2}
	r.Expect(slices.Equal(plan.Cuts, []mirrorapi.PlannedCut{want}) && len(plan.Topics) == 1, "the plan is %+v", plan)
	r.Expect(len(r.Entries()) == 0 && slices.Equal(r.records(r.Dst), before), "the dry run has changed something")

	// A follower is down during the cut, and until after the promotion.
	leader, _, _ := LeaderReplica(r.Dst, "t", 0)
	absent := r.Dst.Broker(leader.ID%3 + 1)
	spec := r.spec("t2")
	spec.Failback = true
	r.Must(r.create(spec)) // as if the run had been interrupted before topic t
	r.Must(r.Dst.Shutdown(absent))
	r.Await(func() error { _, err := r.failBack("t.*", false); return err })
	r.awaitSame("t")
	_, err = r.TryProduce(r.Dst, "t", r.BatchOf("late=1"))
	r.Expect(errors.Is(err, kerr.PolicyViolation), "a write got %v", err)
	r.promote(mirrorapi.Promotion{})
	r.Await(func() error {
		if err := r.do(protocol.MirrorDelete); err == nil || !strings.Contains(err.Error(), "may not have set aside") {
			return fmt.Errorf("deleting the mirror without a replica got %w", err)
		}
		return nil
	})
	r.Dst.Restart(absent)
	r.RunUntil(time.Minute, func() bool { return r.Dst.AllRunning() && r.Dst.AllInSync() })
	clear(r.Dst.Conns)
	r.awaitSame("t2")
	r.Expect(r.endOfEpoch(0) == 3, "a consumer that has read unmirrored records is told that its epoch ends at %d", r.endOfEpoch(0))

	for _, m := range r.Dst.Brokers() {
		got := r.setAside(m, "t", 0)
		r.Expect(slices.Equal(got, before[2:]), "broker %d has set aside %q, want %q", m.ID, got, before[2:])
	}
	_, err = r.sameCommittedTable("t")
	r.Must(err)
	_, p, _ := LeaderReplica(r.Dst, "t", 0)
	r.Expect(p.Log().EpochAt(2) == 0, "the common records were copied again")
	r.Expect(r.HasLogged("Set aside records for a failback") && !r.HasLogged("Discarded"), "the log has %q", r.Logged)
	moved, left := r.Committed("moved", "t").CommittedOffset, r.Committed("left", "t").CommittedOffset
	r.Expect(moved == 4 && left == 3, "the groups have offsets %d and %d", moved, left)

	// The standby follows again, and has nothing to set aside.
	r.Produce(r.Dst, "t", "back=1")
	r.reverse()
	r.Must(r.do(protocol.MirrorDelete))
	plan, err = r.failBack("t.*", false)
	r.Must(err)
	r.awaitSame("t", "t2")
	r.Expect(len(plan.Cuts) == 3 && len(r.setAside(r.Dst.Broker(1), "t", 0)) == 0, "the second plan is %+v", plan)
}

func TestRecordsThatFailBackAreNoLateWrites(t *testing.T) {
	r := newMirroredTopic(t, nil)
	hasLateWrites := func() bool {
		return slices.ContainsFunc(r.plan(mirrorapi.Cutover{}).Findings, func(f mirrorapi.Finding) bool { return f.Kind == mirrorapi.KindRecords })
	}
	r.failOverAndDiverge(func() { r.Produce(r.Src, "t", "lost=1") })
	r.reverse()
	r.Await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
	r.Expect(hasLateWrites(), "the plan misses the write before the failback")

	r.reverse()
	_, err := r.failBack("t", false)
	r.Must(err)
	r.awaitSame("t")
	r.reverse()
	r.Expect(!hasLateWrites(), "the plan takes the returning records for late writes")
	r.RunFor(time.Minute)
	r.Expect(r.hasCondition(condition.MirrorSourceWritten) != nil, "the condition outlasts the failback")

	// The old source takes writes again.
	r.reverse()
	r.promote(mirrorapi.Promotion{})
	r.Produce(r.Dst, "t", "late=1")
	r.reverse()
	r.Await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
	r.Expect(hasLateWrites(), "the plan misses the write after the second promotion")
}

// endOfEpoch returns what a consumer of t-0 in the destination is told about its epoch.
func (r *mirrorRun) endOfEpoch(epoch int32) int64 {
	leader, _, err := LeaderReplica(r.Dst, "t", 0)
	r.Must(err)
	resp, err := r.Dst.Request(leader, &protocol.OffsetForLeaderEpochRequest{ReplicaId: -1, Topics: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{
		{Topic: "t", Partitions: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}},
	}}, 4)
	r.Must(err)
	return resp.(*protocol.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].EndOffset
}

func TestMirrorAnswersAnEpochOfTheSource(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Restart(r.Dst, r.Dst.Broker(1))
	r.Produce(r.Src, "t", "d=1")
	r.promote(mirrorapi.Promotion{})
	r.Produce(r.Dst, "t", "local=1")
	own := KnownImage(r.Dst).Topics.Partition("t", 0).LeaderEpoch
	r.Expect(own > 1<<20 && r.endOfEpoch(1<<20) == 3 && r.endOfEpoch(own) == 5, "the leader epoch is %d", own)
	for _, epoch := range []int32{0, 1, 40} {
		r.Expect(r.endOfEpoch(epoch) == 4, "the source's epoch %d ends at %d", epoch, r.endOfEpoch(epoch))
	}
	r.Must(r.do(protocol.MirrorDelete))
	r.Expect(r.endOfEpoch(0) == 5, "a commit with the source's epoch would be rewound to %d", r.endOfEpoch(0))
}

// The old source has lost a record that was mirrored, and has written others at its offset.
func TestFailbackAfterLostRecords(t *testing.T) {
	for _, knowsEpoch := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		if r.cutLink(); !knowsEpoch {
			r.Restart(r.Dst, r.Dst.Broker(1))
		}
		r.failOverAndDiverge(func() {
			m, p, _ := LeaderReplica(r.Src, "t", 0)
			m.Machine.Do("lose", func() { r.Must(p.Log().TruncateTo(2)) })
			r.Restart(r.Src, m)
			r.Produce(r.Src, "t", "x=1")
			r.Produce(r.Src, "t", "y=1")
		})
		before := r.records(r.Dst)
		plan, err := r.failBack("t", false)
		r.Must(err)
		r.Expect((plan.Cuts[0].Common == 2) == knowsEpoch, "the plan is %+v", plan)
		r.awaitSame("t")
		got := slices.Sorted(slices.Values(r.setAside(r.Dst.Broker(1), "t", 0)))
		r.Expect(slices.Equal(got, before[2:]), "%q are set aside, want %q", got, before[2:])
	}
}

// An unmirrored record has made the old source's cleaner remove a value that both clusters had.
func TestFailbackOfACompactedTopic(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.cleaner.backoff.ms=500", smallCleaner}, quickCompaction...)
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "a=2")
		r.Idle(6 * time.Second)
	})
	before := r.records(r.Dst)
	plan, err := r.failBack("t", false)
	r.Must(err)
	r.promote(mirrorapi.Promotion{})
	r.Must(r.sameTable("t"))
	r.Expect(plan.Cuts[0].Whole && slices.Equal(tableOf(r.setAside(r.Dst.Broker(1), "t", 0)), tableOf(before)), "the plan is %+v", plan)
}

func TestFailbackAfterRetention(t *testing.T) {
	for _, isAtSource := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		r.failOverAndDiverge(func() { r.Produce(r.Src, "t", "x=1", "y=1") })
		before := r.records(r.Dst)[3:]
		if isAtSource {
			r.Must(r.DeleteRecords(r.Src, "t", 5))
		} else {
			r.Must(r.DeleteRecords(r.Dst, "t", 4))
			before = before[1:]
		}
		_, err := r.failBack("t", false)
		r.Must(err)
		r.promote(mirrorapi.Promotion{})
		got, want := r.records(r.Dst), r.records(r.Src)
		r.Expect(len(got) >= 2 && slices.Equal(got, want[len(want)-len(got):]), "the topic has %q, and its source %q", got, want)
		saved := r.setAside(r.Dst.Broker(1), "t", 0)
		r.Expect(len(saved) == 2 && slices.Equal(saved[2-len(before):], before), "%q are set aside, want %q", saved, before)
	}
}

func TestFailbackRefusals(t *testing.T) {
	r := newMirroredTopic(t, nil)
	a, b := r.Src, r.Dst
	c := r.NewSourceAs("third-", OneNode(), "AAAAAAAAAAAAAAAAAAAAAw")
	r.Must(c.StartAll())
	r.Src, r.Dst = b, c
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	for _, r.Src = range []*Cluster{b, c} {
		r.Dst = a
		r.Refused(r.create(r.spec("t")), "this would be a loop of mirrors")
		_, err := r.failBack("t", false)
		r.Refused(err, "this would be a loop of mirrors")
	}
	r.Expect(len(r.Entries()) == 0, "something was created")

	r.Src, r.Dst = a, b
	r.promote(mirrorapi.Promotion{})
	r.reverse()
	r.Must(r.addPartitions(a, "t", 2))
	_, err := r.failBack("t", false)
	r.Refused(err, "has 2 partitions here and 1 at the source")
	r.DeleteTopic(a, "t")
	r.Must(a.CreateTopic("t", 1, 1))
	r.RunFor(time.Second)
	_, err = r.failBack("t", false)
	r.Refused(err, "no mirror of the source has promoted it from the topic here")
	r.Expect(len(r.Entries()) == 0, "something was created")
}

// A second failover comes before the first one's abort marker was copied. No coordinator would end that transaction.
func TestFailoverDuringAFailback(t *testing.T) {
	r := newMirroredTopic(t, nil)
	torn := &rawProducer{id: 4}
	torn.write(r, r.Src, "torn=1")
	r.awaitSame("t")
	r.failOverAndDiverge(func() {
		torn.end(r, r.Src, true /* commit */)
		r.Commit(r.Src, "g", "t", 5, 0)
	})
	r.failBackPaused()
	r.promote(mirrorapi.Promotion{Force: true})
	_, p, _ := LeaderReplica(r.Dst, "t", 0)
	r.Expect(p.Log().LastStableOffset() == 5 && len(p.Log().AbortedTxns(0, 5)) == 1, "the transaction is not aborted")
	r.Expect(r.Committed("g", "t").CommittedOffset == 4, "the group would skip a record")
}
