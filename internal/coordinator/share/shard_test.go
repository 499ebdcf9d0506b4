package share

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/uuid"
)

// rig is a coordinator with one partition, on a log in memory.
type rig struct {
	Cluster
	t          *testing.T
	world      *sim.World
	svc        *Service
	partitions int32 // of the topic that the group reads
	pruned     int64
}

func (r *rig) PartitionCount(string) int32                   { return 1 }
func (r *rig) HasPartition(_ uuid.UUID, p int32) bool        { return p < r.partitions }
func (r *rig) DeleteRecords(_ string, _ int32, before int64) { r.pruned = before }

// newRig writes a snapshot for partition 0, then a snapshot, two updates and a snapshot for partition 1.
func newRig(t *testing.T) *rig {
	r := &rig{t: t, world: sim.NewWorld(1, sim.Options{}), partitions: 2}
	r.svc = NewService(r.world.NewNode("n"), Config{
		Runtime:            coordinator.Config{Topic: StateTopic, CommitTimeout: time.Second, LoadBufferSize: 1000},
		UpdatesPerSnapshot: 2, PruneInterval: time.Minute, SnapshotInterval: time.Hour,
	}, r, &memlog.Logs{})
	r.svc.OnElection(0, 0)
	r.world.RunFor(time.Second)
	r.run(Initialize, 0, 40)
	r.run(Initialize, 1, 0)
	for _, start := range []int64{5, 9, 7} {
		r.run(Write, 1, start)
	}
	return r
}

func (r *rig) run(op Op, partition int32, start int64) (before int64) {
	r.svc.serve(op, Key{Group: "g", Partition: partition}, State{StartOffset: start}, func(s State, err error) {
		if before = s.StartOffset; err != nil {
			r.t.Error(err)
		}
	})
	r.world.RunFor(time.Second)
	return before
}

func (r *rig) expectPruned(after time.Duration, want int64) {
	r.t.Helper()
	if r.world.RunFor(after); r.pruned != want {
		r.t.Errorf("the log is pruned up to offset %d, want %d", r.pruned, want)
	}
}

func TestPruningWaitsForColdSnapshots(t *testing.T) {
	r := newRig(t)
	r.expectPruned(30*time.Minute, 0)
	r.expectPruned(2*time.Hour, 5)
	r.expectPruned(24*time.Hour, 5) // an idle log is not rewritten
	r.svc.OnElection(0, 1)
	r.world.RunFor(time.Second)
	if a, b := r.run(Summarize, 0, 0), r.run(Summarize, 1, 0); a != 40 || b != 9 {
		t.Errorf("the start offsets are %d and %d, want 40 and 9", a, b)
	}
}

func TestStateOfDeletedTopicsIsPruned(t *testing.T) {
	r := newRig(t)
	r.partitions = 0
	r.expectPruned(2*time.Hour, 7)
}

func TestUnknownRecordsAreNotPruned(t *testing.T) {
	r := newRig(t)
	r.svc.runtime.Do(0, "test", func(s *shard) {
		s.rt.Write([]coordinator.Record{{Key: []byte{0, 99}, Value: []byte{0, 0}}}, func(error) {})
	}, func(err error) { t.Error(err) })
	r.expectPruned(24*time.Hour, 0)
}

func TestLateInitializeKeepsProgress(t *testing.T) {
	r := newRig(t)
	for partition, want := range []int64{NoOffset, 9} { // no leader has written to partition 0
		r.run(Initialize, int32(partition), NoOffset)
		if got := r.run(Summarize, int32(partition), 0); got != want {
			t.Errorf("partition %d starts at %d, want %d", partition, got, want)
		}
	}
}
