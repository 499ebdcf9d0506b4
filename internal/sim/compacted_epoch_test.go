package sim_test

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// The first leader returns with an uncommitted value at the offset where the second leader's epoch began. The third
// leader has copied the log after compaction had removed that offset. A throttle makes its first responses empty.
func TestUncommittedRecordInAGapOfTheLeader(t *testing.T) {
	for _, streaming := range []string{"true", "false"} {
		for _, rate := range []string{"0", "1000000"} {
			t.Run("streaming="+streaming+"/throttle="+rate, func(t *testing.T) {
				configs := append([]string{"min.insync.replicas=1", "leader.replication.throttled.replicas=*"}, EagerCompaction...)
				r := newTableRun(t, 1, configs, "ottla.replica.streaming.enable="+streaming)
				watch := NewInvariantChecker(r.Cluster)
				first, second, third := r.roles()
				r.do(func(a *Actor) { r.put(a, "key", "acknowledged", false) })
				r.RunFor(6 * time.Second) // for a checkpoint of the high watermark
				r.must(r.Shutdown(third))
				r.Cut(first.Name, second.Name)
				r.appendUncommitted(first, "key")
				r.Kill(first)
				r.traffic(15 * time.Second)
				r.Heal(first.Name, second.Name)
				r.Restart(third)
				r.await("the copy", func() bool { return len(r.NewestImage().Topics.Partition(WorkloadTopic, 0).ISR) == 2 })
				r.expectGap(third, 1)
				r.expectSameEpochs(third, second)
				r.must(r.Shutdown(second))
				r.throttleLeader(third, rate)
				r.Restart(first)
				r.RunFor(15 * time.Second)
				r.throttleLeader(third, "1000000")
				r.Restart(second)
				r.awaitInSync()
				r.must(watch.Err)
				r.must(r.compareTables())
				if n := r.raised(condition.RecopyingReplica); n > 0 {
					t.Errorf("%d replicas have copied the whole log again", n)
				}
			})
		}
	}
}

// The second leader compacts, and then moves its replica to its other log directory, before the first returns.
func TestUncommittedRecordInAGapOfAMovedLog(t *testing.T) {
	for _, coordination := range []string{"true", "false"} {
		r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, EagerCompaction...), "ottla.compaction.coordination.enable="+coordination)
		watch := NewInvariantChecker(r.Cluster)
		first, second, third := r.roles()
		r.do(func(a *Actor) { r.put(a, "key", "acknowledged", false) })
		r.must(r.Shutdown(third))
		r.Cut(first.Name, second.Name)
		r.appendUncommitted(first, "key")
		r.Kill(first)
		r.traffic(15 * time.Second)
		r.Heal(first.Name, second.Name)
		r.expectGap(second, 1)
		target := FirstDir
		if strings.HasPrefix(r.logOf(second).Dir(), FirstDir) {
			target = SecondDir
		}
		second.Machine.Do("move", func() { r.must(second.Node.Replicas().MoveTo(replica.TopicPartition{Topic: WorkloadTopic}, target)) })
		r.await("the move", func() bool { return strings.HasPrefix(r.logOf(second).Dir(), target) })
		r.Restart(first)
		r.Restart(third)
		r.awaitInSync()
		r.must(watch.Err)
		r.must(r.compareTables())
		r.expectSameEpochs(first, second)
	}
}

// A leader is killed just after an acknowledged write. While it is away, a tombstone and compaction erase the value,
// and the leader changes again. No log has diverged.
func TestErasedValueStaysInNoFile(t *testing.T) {
	r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, EagerCompaction...))
	first, _, _ := r.roles()
	r.do(func(a *Actor) { r.put(a, "key", "secret", false) })
	r.Kill(first)
	r.do(func(a *Actor) { r.put(a, "key", "", false) })
	r.traffic(3 * time.Second)
	second, _, _ := r.roles()
	r.expectGap(second, 0)
	r.whileDown(second, func() { r.traffic(3 * time.Second) })
	r.Restart(first)
	r.awaitInSync()
	r.traffic(5 * time.Second)
	r.must(r.compareTables())
	r.expect(r.raised(condition.RecopyingReplica) == 0, "a replica has copied the whole log again")
	r.expect(!r.hasWarned("records"), "a broker has warned of records: %q", r.warnings)
	for _, m := range r.Brokers() {
		for _, name := range m.Machine.Disk().Files() {
			data, err := m.Machine.Disk().ReadFile(name)
			r.expect(err == nil && !bytes.Contains(data, []byte("secret")), "%s of %s has the erased value (%v)", name, m.Name, err)
		}
	}
}

// A replica is stopped cleanly. Compaction removes all of its last epoch, and a broker that has never had those
// batches becomes the leader.
func TestEpochThatWasCompactedAwayIsNoDivergence(t *testing.T) {
	r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, EagerCompaction...))
	first, _, _ := r.roles()
	r.do(func(a *Actor) { r.put(a, "kept", "value", false) })
	r.must(r.Shutdown(first))
	second, a, b := r.roles()
	third := map[bool]*Member{true: b, false: a}[a == first]
	r.do(func(a *Actor) { r.put(a, "traffic", "of the second epoch", false) })
	r.RunFor(time.Second)
	r.must(r.Shutdown(second))
	r.traffic(5 * time.Second)
	r.expectGap(third, 1)
	r.Restart(first)
	r.await("the copy", func() bool { return len(r.partitionState().ISR) == 2 })
	r.must(r.Shutdown(third))
	r.Restart(second)
	r.await("the return", func() bool { return len(r.partitionState().ISR) == 2 })
	r.expect(!r.hasWarned("committed records"), "a broker has warned of lost records: %q", r.warnings)
	r.expectSameEpochs(first, second)
}

// A replica that has missed a deletion copies the whole log again, and is then killed.
func TestRecopyAndRecoveryKeepTheEpochStarts(t *testing.T) {
	r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, EagerCompaction...), "ottla.compaction.hold.ms=0")
	first, _, away := r.roles()
	r.missDeletion(away)
	r.whileDown(first, func() { r.traffic(3 * time.Second) })
	r.Restart(away)
	r.awaitInSync()
	r.expect(r.raised(condition.RecopyingReplica) > 0, "inconclusive: no replica has copied the log again")
	leader, _, _ := r.roles()
	_, secondStart := r.logOf(leader).EndOffsetForEpoch(0)
	r.expectGap(away, secondStart)
	r.expectSameEpochs(away, leader)
	r.Kill(away)
	r.must(away.Machine.Disk().RemoveFile(path.Join(path.Dir(r.logOf(away).Dir()), "recovery-point-offset-checkpoint")))
	r.Restart(away)
	r.awaitInSync()
	r.expectSameEpochs(away, leader)
}

// Release 0.10.0 has left such files.
func TestUnverifiedFilesStay(t *testing.T) {
	r := newTableRun(t, 1, EagerCompaction)
	_, m, _ := r.roles()
	files := []string{r.segmentFile(m, 0) + ".log.1.unverified", r.segmentFile(m, 0) + ".log.2.unverified"}
	r.whileDown(m, func() {
		for _, file := range files {
			r.must(m.Machine.Disk().WriteFile(file, []byte("records"), 0o644))
		}
	})
	r.traffic(3 * time.Second)
	for _, file := range files {
		_, err := m.Machine.Disk().ReadFile(file)
		r.expect(err == nil, "%s is gone: %v", file, err)
	}
}

func (r *tableRun) expectGap(m *Member, offset int64) {
	r.t.Helper()
	r.expect(BatchFrom(r.logOf(m), offset).BaseOffset() > offset, "inconclusive: %s still has the batch at offset %d", m.Name, offset)
}

// expectSameEpochs compares the leader epochs of all offsets that both replicas have.
func (r *tableRun) expectSameEpochs(a, b *Member) {
	r.t.Helper()
	end := min(r.logOf(a).EndOffset(), r.logOf(b).EndOffset())
	got, want := r.logOf(a).EpochsBetween(0, end), r.logOf(b).EpochsBetween(0, end)
	r.expect(slices.Equal(got, want), "%s has the epoch starts %v, but %s has %v", a.Name, got, b.Name, want)
}

func (r *tableRun) hasWarned(text string) bool {
	return slices.ContainsFunc(r.warnings, func(line string) bool { return strings.Contains(line, text) })
}

// appendUncommitted gives a record to a leader that is cut off from a follower in its ISR.
func (r *tableRun) appendUncommitted(leader *Member, key string) {
	b := record.NewBuilder(0, record.None)
	b.Append(leader.Machine.Now().UnixMilli(), []byte(key), []byte("uncommitted"))
	batch, err := b.Build()
	r.must(err)
	_, err = r.Request(leader, &protocol.ProduceRequest{Acks: -1, TimeoutMs: 10, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: WorkloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}, 9)
	r.must(err)
	r.must(r.logOf(leader).Flush())
}

func (r *tableRun) throttleLeader(m *Member, rate string) {
	_, err := r.Request(m, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: image.ResourceBroker, ResourceName: fmt.Sprint(m.ID),
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "leader.replication.throttled.rate", Value: &rate}},
	}}}, 1)
	r.must(err)
}
