package sim_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const guardOff = "ottla.deletion.guard.enable=false"

// newGuardRun starts combined nodes that check for expired data every second, and writes 6 records
// with a segment each.
func newGuardRun(t *testing.T, nodes int, topicConfigs []string, settings ...string) *diskRun {
	t.Helper()
	return newSeededGuardRun(t, 1, nodes, topicConfigs, settings...)
}

func newSeededGuardRun(t *testing.T, seed uint64, nodes int, topicConfigs []string, settings ...string) *diskRun {
	t.Helper()
	c, err := NewClusterOf(seed, envsim.Options{}, Layout{Controllers: nodes, Brokers: nodes, Combined: true, Settings: append([]string{
		"log.retention.check.interval.ms=1000", "offsets.retention.check.interval.ms=1000", "log.cleaner.backoff.ms=200",
		"log.cleaner.io.buffer.size=4096", fmt.Sprint("offsets.topic.replication.factor=", nodes),
	}, settings...)})
	if err != nil {
		t.Fatal(err)
	}
	r := &diskRun{tableRun: &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}
	r.must(c.StartAll())
	r.must(c.CreateTopic(WorkloadTopic, 1, int16(nodes), append(topicConfigs, "internal.segment.bytes=1000", "flush.messages=1")...))
	r.RunFor(time.Second)
	for range 6 {
		r.must(r.produce(600))
	}
	r.RunFor(2 * time.Second) // the leader epochs are written
	return r
}

func (r *diskRun) leader() *Member {
	return r.Broker(r.NewestImage().Topics.Partition(WorkloadTopic, 0).Leader)
}

func (r *diskRun) expectStarts(when string, want int64) {
	r.t.Helper()
	for _, m := range r.Brokers() {
		if got := r.logOf(m).StartOffset(); got != want {
			r.must(fmt.Errorf("%s, the log of %s starts at %d, want %d", when, m.Name, got, want))
		}
	}
}

func (r *diskRun) hasCommittedOffset() bool {
	resp, err := r.Request(r.Broker(1), &protocol.FindCoordinatorRequest{Key: "g"}, 3)
	r.must(err)
	resp, err = r.Request(r.Broker(resp.(*protocol.FindCoordinatorResponse).NodeId), &protocol.OffsetFetchRequest{GroupId: "g"}, 7)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.OffsetFetchResponse).ErrorCode))
	return len(resp.(*protocol.OffsetFetchResponse).Topics) > 0
}

// restartWithLogStart restarts a member with a wrong log-start-offset-checkpoint, and waits until it
// has had the chance to lead again.
func (r *diskRun) restartWithLogStart(m *Member, offset int64) {
	r.must(r.Shutdown(m))
	for _, dir := range m.Config.LogDirs {
		r.must(m.Machine.Disk().WriteFile(dir+"/"+layout.LogStartCheckpoint, fmt.Appendf(nil, "0\n1\n%s 0 %d\n", WorkloadTopic, offset), 0o644))
	}
	r.Restart(m)
	r.await("the restart", r.AllRunning)
	r.RunFor(4 * time.Second)
}

// One node at a time has a clock that is far ahead or a log start offset that is too high, while nodes
// crash and leaders change. No record and no committed offset is deleted.
func TestDeletionGuardSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		r := newSeededGuardRun(t, uint64(seed), 3, nil)
		r.commitOffset()
		r.RunFor(time.Second)
		for range 3 {
			m := r.Broker(-1)
			if r.Crashes.Chance(0.3) {
				r.restartWithLogStart(m, int64(1+r.Crashes.IntN(10)))
			} else {
				ahead := r.Crashes.Between(8*day, 400*day)
				m.Machine.StepClock(ahead)
				r.RunFor(r.Crashes.Between(0, 2*time.Second))
				if victim := r.Broker(-1); r.Crashes.Chance(0.5) {
					r.crashAndRestart(victim)
				}
				r.RunFor(r.Crashes.Between(time.Second, 4*time.Second))
				m.Machine.StepClock(-ahead)
			}
			r.awaitInSync()
			r.RunFor(time.Second)
		}
		r.expectStarts("after the faults", 0)
		if r.expectAcked(); !r.hasCommittedOffset() {
			r.must(errors.New("the committed offset has expired"))
		}
	}
}

func TestDeletionGuard(t *testing.T) {
	t.Run("one clock after another is 8 days ahead", func(t *testing.T) {
		r := newGuardRun(t, 3, nil)
		r.commitOffset()
		for _, m := range r.Members { // the leader, the coordinator and the active controller
			m.Machine.StepClock(8 * day)
			r.RunFor(6 * time.Second)
			if active, _ := m.Node.Conditions().Count(condition.ClockDisagrees); active != 1 || r.active(condition.ClockDisagrees) != 1 {
				t.Errorf("%s is not the one node that doubts its clock", m.Name)
			}
			m.Machine.StepClock(-8 * day)
			r.RunFor(time.Second)
		}
		r.expectStarts("after the jumps", 0)
		if !r.hasCommittedOffset() || r.active(condition.ClockDisagrees) > 0 {
			t.Error("the offset has expired, or a condition remains")
		}
	})
	t.Run("a clock is ahead from the start", func(t *testing.T) {
		r := newGuardRun(t, 3, nil)
		r.Members[0].Machine.StepClock(8 * day)
		for range 2 { // the second time, the node's own files agree with its clock
			r.crashAndRestart(r.Members...)
			r.awaitInSync()
			r.RunFor(3 * time.Second)
		}
		r.expectStarts("after the restarts", 0)
	})
	t.Run("a tombstone outlives a jump", func(t *testing.T) {
		r := newGuardRun(t, 1, []string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0.001"})
		r.do(func(a *Actor) { r.put(a, "gone", "", false) })
		for range 2 { // the first pass sets the horizon
			r.must(r.produce(900))
			r.must(r.produce(900))
			r.RunFor(time.Second)
			r.Members[0].Machine.StepClock(8 * day)
		}
		if removedTo := r.logOf(r.Members[0]).CompactionHistory().RemovedTo; removedTo > 0 {
			t.Errorf("tombstones below offset %d were removed", removedTo)
		}
	})
	t.Run("a cluster that was down for 8 days deletes at once", func(t *testing.T) {
		r := newGuardRun(t, 3, nil)
		r.SkipWallTime(8 * day)
		r.crashAndRestart(r.Members...)
		r.awaitInSync()
		r.RunFor(3 * time.Second)
		if r.expectStarts("after the downtime", 6); r.raised(condition.ClockDisagrees) > 0 {
			t.Error("a condition was raised")
		}
	})
	t.Run("a single node accepts a jump after a while", func(t *testing.T) {
		r := newGuardRun(t, 1, nil)
		r.SkipWallTime(8 * day)
		r.RunFor(time.Minute)
		r.expectStarts("after a minute", 0)
		r.RunFor(70 * time.Second)
		r.expectStarts("after two minutes", 6)
	})
	t.Run("without the guard, a jump deletes", func(t *testing.T) {
		r := newGuardRun(t, 3, nil, guardOff)
		r.leader().Machine.StepClock(8 * day)
		r.RunFor(3 * time.Second)
		r.expectStarts("after the jump", 6)
	})
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint("a log start offset is too high on one of ", nodes), func(t *testing.T) {
			r := newGuardRun(t, nodes, nil)
			for _, offset := range []int64{4, 1000} {
				m := r.leader()
				r.restartWithLogStart(m, offset)
				if r.expectStarts("after the restart", 0); r.active(condition.DoubtedLogStart) == 0 {
					t.Error("no condition says so")
				}
			}
			r.expectAcked()
			if r.RunFor(30 * time.Second); r.active(condition.DoubtedLogStart) > 0 {
				t.Error("the condition has outlived the checkpoint")
			}
		})
	}
	t.Run("without the guard, the checkpoint deletes", func(t *testing.T) {
		r := newGuardRun(t, 1, nil, guardOff)
		r.restartWithLogStart(r.leader(), 4)
		r.expectStarts("after the restart", 4)
	})
	t.Run("deleted records stay deleted after crashes", func(t *testing.T) {
		r := newGuardRun(t, 3, nil, "log.retention.check.interval.ms=300000")
		resp, err := r.Request(r.leader(), &protocol.DeleteRecordsRequest{TimeoutMs: 3000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{
			{Name: WorkloadTopic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: 4}}},
		}}, 2)
		r.must(err)
		r.must(kerr.FromCode(resp.(*protocol.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode))
		for range 2 {
			r.crashAndRestart(r.Members...)
			r.awaitInSync()
			r.RunFor(time.Second)
			if r.expectStarts("after a crash", 4); r.raised(condition.DoubtedLogStart) > 0 {
				t.Error("a condition was raised")
			}
		}
	})
}
