package sim

import (
	"fmt"
	"path"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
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
				if r.logOf(third).EpochAt(1) == r.logOf(second).EpochAt(1) {
					t.Fatal("inconclusive: the copy knows where the second epoch began")
				}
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

// A follower returns without its high watermark, and gets no records. If the leader's disk died now, it would have
// the only copy of each value.
func TestUnverifiedFollowerKeepsWhatTheLeaderHas(t *testing.T) {
	if end := endAfterReturn(t, func(*tableRun, *Member) {}); end != 3 {
		t.Errorf("the follower's log ends at %d, want 3: only its last record is in a gap of the leader", end)
	}
}

func TestUnverifiedFollowerKeepsWhatTheLeaderCannotRead(t *testing.T) {
	for name, damage := range map[string]func(*tableRun, *Member){
		"I/O errors": func(_ *tableRun, m *Member) { m.machine.Disk().SetFaults(envsim.DiskFaults{ReadError: 1}) },
		"a batch that ends beyond its file": func(r *tableRun, m *Member) {
			r.editFile(m, r.segmentFile(m, 0)+".log", flipBit(0, 9, 1))
		},
	} {
		for _, repair := range []string{"true", "false"} {
			if end := endAfterReturn(t, damage, "ottla.log.repair.enable="+repair); end != 4 {
				t.Errorf("%s, repair=%s: the follower's log ends at %d, want 4: it has the only readable copy", name, repair, end)
			}
		}
	}
}

// endAfterReturn returns how many of its four records such a follower keeps.
func endAfterReturn(t *testing.T, damageLeader func(*tableRun, *Member), settings ...string) int64 {
	configs := append([]string{"leader.replication.throttled.replicas=*"}, eagerCompaction...)
	r := newTableRun(t, 1, configs, append(settings, "ottla.replica.streaming.enable=false")...)
	first, second, away := r.roles()
	r.whileDown(away, func() { r.must(r.configure(away, "log.cleaner.backoff.ms=999999")) })
	r.RunFor(5 * time.Second)
	r.awaitInSync()
	r.do(func(a *actor) {
		for _, key := range []string{"a", "traffic", "b", "traffic"} {
			r.put(a, key, "acknowledged", false)
		}
	})
	checkpoint := path.Join(path.Dir(r.logOf(away).Dir()), "replication-offset-checkpoint")
	r.whileDown(away, func() {
		r.must(away.machine.FS().RemoveAll(checkpoint))
		r.traffic(5 * time.Second)
		r.throttleLeader(second, "0")
		r.must(r.Shutdown(first))
		damageLeader(r, second)
	})
	r.RunFor(10 * time.Second)
	return r.logOf(away).EndOffset()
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
