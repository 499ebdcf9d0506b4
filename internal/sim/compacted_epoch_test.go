package sim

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
)

// The first leader returns with an uncommitted value at the offset where the second leader's epoch began. The third
// leader has copied the log after compaction had removed that offset. A throttle makes its first responses empty.
func TestUncommittedRecordInAGapOfTheLeader(t *testing.T) {
	for _, streaming := range []string{"true", "false"} {
		for _, rate := range []string{"0", "1000000"} {
			t.Run("streaming="+streaming+"/throttle="+rate, func(t *testing.T) {
				configs := append([]string{"min.insync.replicas=1", "leader.replication.throttled.replicas=*"}, eagerCompaction...)
				r := newTableRun(t, 1, configs, "ottla.replica.streaming.enable="+streaming)
				watch := newInvariantChecker(r.Cluster)
				first, second, third := r.roles()
				r.do(func(a *actor) { r.put(a, "key", "acknowledged", false) })
				r.RunFor(6 * time.Second) // for a checkpoint of the high watermark
				r.must(r.Shutdown(third))
				r.Cut(first.name, second.name)
				r.appendUncommitted(first, "key")
				r.Kill(first)
				r.traffic(15 * time.Second)
				r.Heal(first.name, second.name)
				r.Restart(third)
				r.await("the copy", func() bool { return len(r.newestImage().Topics.Partition(workloadTopic, 0).ISR) == 2 })
				r.expectGap(third, 1)
				r.expectSameEpochs(third, second)
				r.must(r.Shutdown(second))
				r.throttleLeader(third, rate)
				r.Restart(first)
				r.RunFor(15 * time.Second)
				r.throttleLeader(third, "1000000")
				r.Restart(second)
				r.awaitInSync()
				r.must(watch.err)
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
		r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, eagerCompaction...), "ottla.compaction.coordination.enable="+coordination)
		watch := newInvariantChecker(r.Cluster)
		first, second, third := r.roles()
		r.do(func(a *actor) { r.put(a, "key", "acknowledged", false) })
		r.must(r.Shutdown(third))
		r.Cut(first.name, second.name)
		r.appendUncommitted(first, "key")
		r.Kill(first)
		r.traffic(15 * time.Second)
		r.Heal(first.name, second.name)
		r.expectGap(second, 1)
		target := firstDir
		if strings.HasPrefix(r.logOf(second).Dir(), firstDir) {
			target = secondDir
		}
		second.machine.Do("move", func() { r.must(second.node.Replicas().MoveTo(replica.TopicPartition{Topic: workloadTopic}, target)) })
		r.await("the move", func() bool { return strings.HasPrefix(r.logOf(second).Dir(), target) })
		r.Restart(first)
		r.Restart(third)
		r.awaitInSync()
		r.must(watch.err)
		r.must(r.compareTables())
		r.expectSameEpochs(first, second)
	}
}

// A leader is killed just after an acknowledged write. While it is away, a tombstone and compaction erase the value,
// and the leader changes again. No log has diverged.
func TestErasedValueStaysInNoFile(t *testing.T) {
	r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, eagerCompaction...))
	first, _, _ := r.roles()
	r.do(func(a *actor) { r.put(a, "key", "secret", false) })
	r.Kill(first)
	r.do(func(a *actor) { r.put(a, "key", "", false) })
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
		for _, name := range m.machine.Disk().Files() {
			data, err := m.machine.Disk().ReadFile(name)
			r.expect(err == nil && !bytes.Contains(data, []byte("secret")), "%s of %s has the erased value (%v)", name, m.name, err)
		}
	}
}

// A replica is stopped cleanly. Compaction removes all of its last epoch, and a broker that has never had those
// batches becomes the leader.
func TestEpochThatWasCompactedAwayIsNoDivergence(t *testing.T) {
	r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, eagerCompaction...))
	first, _, _ := r.roles()
	r.do(func(a *actor) { r.put(a, "kept", "value", false) })
	r.must(r.Shutdown(first))
	second, a, b := r.roles()
	third := map[bool]*Member{true: b, false: a}[a == first]
	r.do(func(a *actor) { r.put(a, "traffic", "of the second epoch", false) })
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
	r := newTableRun(t, 1, append([]string{"min.insync.replicas=1"}, eagerCompaction...), "ottla.compaction.hold.ms=0")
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
	r.must(away.machine.Disk().RemoveFile(path.Join(path.Dir(r.logOf(away).Dir()), "recovery-point-offset-checkpoint")))
	r.Restart(away)
	r.awaitInSync()
	r.expectSameEpochs(away, leader)
}

// Release 0.10.0 has left such files.
func TestUnverifiedFilesStayAndAreNamedOnce(t *testing.T) {
	r := newTableRun(t, 1, eagerCompaction)
	_, m, _ := r.roles()
	files := []string{r.segmentFile(m, 0) + ".log.1.unverified", r.segmentFile(m, 0) + ".log.2.unverified"}
	r.whileDown(m, func() {
		for _, file := range files {
			r.must(m.machine.Disk().WriteFile(file, []byte("records"), 0o644))
		}
	})
	r.traffic(3 * time.Second)
	named := slices.DeleteFunc(slices.Clone(r.warnings), func(line string) bool { return !strings.Contains(line, ".unverified") })
	r.expect(len(named) == 1 && strings.Contains(named[0], "deleted values"), "the warnings are %q", r.warnings)
	for _, file := range files {
		_, err := m.machine.Disk().ReadFile(file)
		r.expect(err == nil && strings.Contains(named[0], file), "%s is gone or not named: %v", file, err)
	}
}

// A mirror's leader begins its epoch at its log end, and the next batch of a compacted source may lie beyond a gap.
// Those records are above the high watermark, so the followers get no compaction notice.
func TestFollowersOfAMirrorLearnAnEpochThatBeginsInAGap(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode("log.cleaner.backoff.ms=200"), Layout{Controllers: 1, Brokers: 3, Settings: []string{"default.replication.factor=3"}})
	r.must(r.src.createTopic("t", 1, 1, eagerCompaction...))
	r.produce(r.src, "t", "kept=value")
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.cutLink()
	for range 10 {
		r.produce(r.src, "t", "key=value")
		r.RunFor(400 * time.Millisecond)
	}
	state := func() *image.Partition { return r.dst.newestImage().Topics.Partition("t", 0) }
	r.must(r.dst.Shutdown(r.dst.broker(state().Leader)))
	r.HealAll()
	r.await(func() error { return r.sameTable("t") })
	r.expect(len(state().ISR) == 2, "inconclusive: the ISR is %v", state().ISR)
	for _, id := range state().ISR {
		log := r.dst.broker(id).node.Logs().Log(replica.TopicPartition{Topic: "t"})
		r.expect(batchFrom(log, 1).BaseOffset() > 1, "inconclusive: broker %d has no gap", id)
		r.expect(log.EpochAt(1) == log.LatestEpoch(), "broker %d has the epochs %v, want the last from offset 1 on", id, log.EpochsBetween(0, 100))
	}
}

func (r *tableRun) expectGap(m *Member, offset int64) {
	r.t.Helper()
	r.expect(batchFrom(r.logOf(m), offset).BaseOffset() > offset, "inconclusive: %s still has the batch at offset %d", m.name, offset)
}

// expectSameEpochs compares the leader epochs of all offsets that both replicas have.
func (r *tableRun) expectSameEpochs(a, b *Member) {
	r.t.Helper()
	end := min(r.logOf(a).EndOffset(), r.logOf(b).EndOffset())
	got, want := r.logOf(a).EpochsBetween(0, end), r.logOf(b).EpochsBetween(0, end)
	r.expect(slices.Equal(got, want), "%s has the epoch starts %v, but %s has %v", a.name, got, b.name, want)
}

func (r *tableRun) hasWarned(text string) bool {
	return slices.ContainsFunc(r.warnings, func(line string) bool { return strings.Contains(line, text) })
}

// appendUncommitted gives a record to a leader that is cut off from a follower in its ISR.
func (r *tableRun) appendUncommitted(leader *Member, key string) {
	b := record.NewBuilder(0, record.None)
	b.Append(leader.machine.Now().UnixMilli(), []byte(key), []byte("uncommitted"))
	batch, err := b.Build()
	r.must(err)
	_, err = r.request(leader, &protocol.ProduceRequest{Acks: -1, TimeoutMs: 10, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: workloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}, 9)
	r.must(err)
	r.must(r.logOf(leader).Flush())
}

func (r *tableRun) throttleLeader(m *Member, rate string) {
	_, err := r.request(m, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: image.ResourceBroker, ResourceName: fmt.Sprint(m.ID),
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "leader.replication.throttled.rate", Value: &rate}},
	}}}, 1)
	r.must(err)
}

// batchFrom returns the batch that holds an offset, or else the next one. It returns nil if none is readable.
func batchFrom(log replica.Log, offset int64) record.Batch {
	region, err := log.Read(offset, 1, true, log.EndOffset())
	if err != nil {
		return nil
	}
	defer region.Release()
	b, err := region.Bytes()
	if err != nil {
		return nil
	}
	batch, _, err := record.Next(b)
	if err != nil {
		return nil
	}
	return batch
}
