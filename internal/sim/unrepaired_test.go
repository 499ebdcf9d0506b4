package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// newLoneCoordinatorRun has a coordinator's topic with one replica, and returns its broker.
func newLoneCoordinatorRun(t *testing.T, topic string, settings ...string) (*tableRun, *Member) {
	r := newTableRun(t, 1, nil, append(settings, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.num.partitions=1")...)
	r.topic, r.TopicID = topic, r.NewestImage().Topics.ByName(WorkloadTopic).ID
	r.must(r.CreateTopic(topic, 1, 1, "cleanup.policy=compact"))
	r.RunFor(time.Second)
	return r, r.Broker(r.NewestImage().Topics.Partition(topic, 0).Leader)
}

// damageWhileDown edits the first segment of a broker's replica.
func (r *tableRun) damageWhileDown(m *Member, edit func([]byte) []byte) {
	path := r.segmentFile(m, 0) + ".log"
	r.whileDown(m, func() { r.editFile(m, path, edit) })
}

// The only copy of an offset commit is damaged. The group coordinator serves the later ones.
func TestGroupCoordinatorSkipsUnrepairableDamage(t *testing.T) {
	for name, c := range map[string]struct {
		repair bool
		edit   func([]byte) []byte
	}{
		"record": {true, flipBit(1, 70, 1)}, "record without repair": {false, flipBit(1, 70, 1)},
		"length": {true, flipBit(1, 8, 0x80)}, "two records": {true, func(b []byte) []byte { return flipBit(1, 70, 1)(flipBit(3, 70, 1)(b)) }},
	} {
		t.Run(name, func(t *testing.T) {
			r, m := newLoneCoordinatorRun(t, group.OffsetsTopic, fmt.Sprint("ottla.log.repair.enable=", c.repair))
			const last = 60 // enough for an index entry after the damage
			r.do(func(a *Actor) {
				for offset := range int64(last + 1) {
					req := protocol.NewOffsetCommitRequest()
					req.GroupId = "group"
					req.Topics = []protocol.OffsetCommitRequestTopic{
						{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: offset}}},
					}
					_, err := Retry(a, a.Leader(r.topic, 0), 8, req, func(r *protocol.OffsetCommitResponse) int16 {
						return r.Topics[0].Partitions[0].ErrorCode
					})
					a.Fail(err)
				}
			})
			r.damageWhileDown(m, c.edit)
			r.do(func(a *Actor) {
				req := protocol.NewOffsetFetchRequest()
				req.GroupId, req.Topics = "group", []protocol.OffsetFetchRequestTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{0}}}
				resp, err := Retry(a, a.Leader(r.topic, 0), 7, req, func(r *protocol.OffsetFetchResponse) int16 { return r.ErrorCode })
				if a.Fail(err); err == nil && resp.Topics[0].Partitions[0].CommittedOffset != last {
					a.Fail(fmt.Errorf("the committed offset is %d", resp.Topics[0].Partitions[0].CommittedOffset))
				}
			})
		})
	}
}

func TestShareCoordinatorSkipsUnrepairableDamage(t *testing.T) {
	r, m := newLoneCoordinatorRun(t, share.StateTopic)
	initialize := func(a *Actor) { r.serial++; r.initShareState(a, "group") }
	for range 3 {
		r.do(initialize)
	}
	r.damageWhileDown(m, flipBit(1, 70, 1))
	r.do(initialize)
}

// Older state of a transaction is not safe to serve. Its coordinator waits until the operator discards the
// damage with the setting that the condition names.
func TestTransactionCoordinatorWaitsForTheOperator(t *testing.T) {
	r, m := newLoneCoordinatorRun(t, txn.StateTopic)
	initialize := func(a *Actor) { r.initTransactions(a, "id") }
	for range 3 {
		r.do(initialize)
	}
	r.damageWhileDown(m, flipBit(1, 70, 1))
	r.Spawn("producer", initialize)
	r.RunFor(10 * time.Second)
	const setting, segment = "ottla.log.repair.discard.segments", txn.StateTopic + "-0:0"
	if got := fmt.Sprint(m.Node.Conditions().All()); r.Active == 0 || !strings.Contains(got, setting+"="+segment) {
		t.Fatalf("%d producers wait, and the conditions are %s", r.Active, got)
	}
	r.must(r.SetClusterDefault(setting, segment))
	r.await("the discard", func() bool { return len(m.Node.Conditions().All()) == 0 })
	if events := strings.Join(r.LastEvents(100), "\n"); !strings.Contains(events, "Discarding damaged records") || strings.Contains(events, "Repaired") {
		t.Errorf("the discard is not logged, or is logged as a repair:\n%s", events)
	}
	r.AwaitActors("the producers")
	r.must(r.Violation)
	r.raised(condition.DamagedReplica)
	_, err := m.Machine.FS().Stat(r.segmentFile(m, 0) + ".log.1-1.damaged")
	r.must(err)
}

// The only other replica is gone, and the leader has a hole. A reassignment to a new broker finishes: at
// once if the other broker is unregistered, and otherwise when the wait for it ends.
func TestRepairDoesNotHoldUpAReassignment(t *testing.T) {
	for _, unregister := range []bool{true, false} {
		r := newTableRun(t, 1, nil)
		r.topic = "pair"
		r.must(r.CreateTopic(r.topic, 1, 2, append([]string{"min.insync.replicas=1"}, smallSegments...)...))
		r.do(func(a *Actor) {
			for i := range 60 {
				r.put(a, fmt.Sprint("key", i), "value", false)
			}
		})
		replicas := r.NewestImage().Topics.Partition(r.topic, 0).Replicas
		leader, gone, target := r.Broker(replicas[0]), r.Broker(replicas[1]), 6-replicas[0]-replicas[1]
		r.must(r.Shutdown(gone))
		r.damageWhileDown(leader, cutAtBatch(4))
		r.await("restart", func() bool { return leader.Running })
		limit := 6 * time.Minute
		if unregister {
			_, err := r.Request(leader, &protocol.UnregisterBrokerRequest{BrokerId: gone.ID}, 0)
			r.must(err)
			limit = 20 * time.Second
		}
		want := []int32{leader.ID, target}
		_, err := r.Request(leader, &protocol.AlterPartitionReassignmentsRequest{
			TimeoutMs: 4000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{
				{Name: r.topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: want}}},
			},
		}, 0)
		r.must(err)
		for end := r.Now() + limit; !slices.Equal(r.NewestImage().Topics.Partition(r.topic, 0).Replicas, want); r.RunFor(time.Second) {
			if r.Now() > end {
				t.Fatalf("unregistered: %t: the reassignment has not finished after %v", unregister, limit)
			}
		}
		if !r.isDamaged(leader) {
			t.Error("the missing records are not reported")
		}
	}
}

// The cleaner has damage repaired, without the scrub, and then compacts the log. It does not turn the lost
// end of a segment into a gap that looks like its own.
func TestCleanerHasDamageRepaired(t *testing.T) {
	for name, edit := range map[string]func([]byte) []byte{"record": flipBit(3, 70, 1), "lost end": cutAtBatch(4)} {
		t.Run(name, func(t *testing.T) {
			r := newTableRun(t, 1, slices.Concat(smallSegments, []string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0.001"}),
				"ottla.log.scrub.enable=false", "log.cleaner.enable=false")
			r.do(func(a *Actor) {
				for i := range 60 {
					r.put(a, fmt.Sprint("key", i), "value", false)
				}
			})
			_, m, _ := r.roles()
			r.must(r.Configure(m, "log.cleaner.enable=true"))
			r.damageWhileDown(m, edit)
			r.awaitInSync()
			r.await("compaction", func() bool { return r.logOf(m).CleanedOffset() > 0 })
			r.must(r.compareTables())
		})
	}
}

// The operator discards damage in an active segment, and consumers get the other records.
func TestDiscardingDamageLetsConsumersGoOn(t *testing.T) {
	r, m := newLoneCoordinatorRun(t, "lone")
	r.do(func(a *Actor) {
		for i := range 5 {
			r.put(a, fmt.Sprint("key", i), "value", false)
		}
	})
	r.RunFor(2 * time.Second) // until then, the leader reads the batches from memory
	r.editFile(m, r.segmentFile(m, 0)+".log", flipBit(0, 8, 0x80))
	if _, err := r.readTable(m); !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Errorf("the first read returned %v", err)
	}
	r.must(r.SetClusterDefault("ottla.log.repair.discard.segments", "other-0:0,lone-0:0"))
	r.RunFor(5 * time.Second)
	if got, err := r.readTable(m); err != nil || len(got.values) != 4 {
		t.Errorf("the read returned %v and %v", got, err)
	}
}
