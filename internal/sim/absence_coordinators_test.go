package sim_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// The coordinators' topics get their tombstones and markers from the coordinators themselves. A
// replica that has missed them ends with the others' table, and without the coordination it does not.
func TestCoordinatorTopicsOfAReplicaThatWasAway(t *testing.T) {
	type step func(*tableRun, *Actor)
	commit := func(r *tableRun, a *Actor) { r.commitFor(a, "traffic") }
	for name, c := range map[string]struct {
		topic                      string
		before, meanwhile, traffic step
	}{
		"deleted group": {group.OffsetsTopic, func(r *tableRun, a *Actor) { r.commitFor(a, "gone") }, (*tableRun).deleteGroup, commit},
		"aborted offset": {
			group.OffsetsTopic, (*tableRun).commitInTransaction, func(r *tableRun, a *Actor) { r.endTransaction(a, false) }, commit,
		},
		"expired transactional id": {
			txn.StateTopic, func(r *tableRun, a *Actor) { r.initTransactions(a, "gone") }, func(*tableRun, *Actor) {},
			func(r *tableRun, a *Actor) { r.initTransactions(a, "traffic") },
		},
		"deleted share state": {
			share.StateTopic, func(r *tableRun, a *Actor) { r.initShareState(a, "gone") }, (*tableRun).deleteShareState,
			func(r *tableRun, a *Actor) { r.initShareState(a, "traffic") },
		},
	} {
		for _, setting := range []string{"hold.ms=500", "coordination.enable=false"} {
			t.Run(name+"/"+setting, func(t *testing.T) {
				r := newTableRun(t, 1, nil, "ottla.compaction."+setting,
					"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
					"producer.id.expiration.ms=500", "producer.id.expiration.check.interval.ms=200",
					"transactional.id.expiration.ms=1500", "transaction.remove.expired.transaction.cleanup.interval.ms=200")
				r.topic, r.TopicID = c.topic, r.NewestImage().Topics.ByName(WorkloadTopic).ID
				r.must(r.CreateTopic(c.topic, 1, 3, EagerCompaction...))
				r.RunFor(time.Second)
				_, away, _ := r.roles()
				r.do(func(a *Actor) { c.before(r, a) })
				r.must(r.Shutdown(away))
				r.do(func(a *Actor) {
					c.meanwhile(r, a)
					for end := a.Now() + 6*time.Second; a.Now() < end; a.Sleep(400 * time.Millisecond) {
						r.serial++
						c.traffic(r, a)
					}
				})
				r.Restart(away)
				r.awaitInSync()
				if err := r.compareTables(); setting != "coordination.enable=false" {
					r.must(err)
				} else if err == nil {
					t.Error("the replicas agree although nothing protects them")
				}
			})
		}
	}
}

func (r *tableRun) commitFor(a *Actor, groupID string) {
	req := protocol.NewOffsetCommitRequest()
	req.GroupId = groupID
	req.Topics = []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{}}}}
	_, err := Retry(a, a.Leader(r.topic, 0), 8, req, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	a.Fail(err)
}

func (r *tableRun) deleteGroup(a *Actor) {
	req := &protocol.DeleteGroupsRequest{GroupsNames: []string{"gone"}}
	_, err := Retry(a, a.Leader(r.topic, 0), 2, req, func(r *protocol.DeleteGroupsResponse) int16 { return r.Results[0].ErrorCode })
	a.Fail(err)
}

func (r *tableRun) commitInTransaction(a *Actor) {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId, req.ProducerId = "table", "gone", tableProducer
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{}}}}
	_, err := Retry(a, a.Leader(r.topic, 0), 4, req, func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	a.Fail(err)
}

func (r *tableRun) initTransactions(a *Actor, id string) {
	req := &protocol.InitProducerIdRequest{TransactionalId: &id, TransactionTimeoutMs: 4000, ProducerId: -1, ProducerEpoch: -1}
	_, err := Retry(a, a.Leader(r.topic, 0), 5, req, func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	a.Fail(err)
}

func (r *tableRun) initShareState(a *Actor, groupID string) {
	req := &protocol.InitializeShareGroupStateRequest{GroupId: groupID, Topics: []protocol.InitializeShareGroupStateRequestInitializeStateData{
		{TopicId: r.TopicID, Partitions: []protocol.InitializeShareGroupStateRequestPartitionData{{StateEpoch: int32(r.serial)}}},
	}}
	_, err := Retry(a, a.Leader(r.topic, 0), 0, req, func(r *protocol.InitializeShareGroupStateResponse) int16 {
		return r.Results[0].Partitions[0].ErrorCode
	})
	a.Fail(err)
}

func (r *tableRun) deleteShareState(a *Actor) {
	req := &protocol.DeleteShareGroupStateRequest{GroupId: "gone", Topics: []protocol.DeleteShareGroupStateRequestDeleteStateData{
		{TopicId: r.TopicID, Partitions: []protocol.DeleteShareGroupStateRequestPartitionData{{}}},
	}}
	_, err := Retry(a, a.Leader(r.topic, 0), 0, req, func(r *protocol.DeleteShareGroupStateResponse) int16 {
		return r.Results[0].Partitions[0].ErrorCode
	})
	a.Fail(err)
}
