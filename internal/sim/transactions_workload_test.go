package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// ledger is what the transactional producers of a run did. An attempt is one transaction, named
// "id/count/serial": it writes that name to every partition and commits the offset count+1.
type ledger struct {
	serial       int
	commitSent   map[string]bool
	acknowledged []string
}

// counter is one instance of a transactional id. The instances of an id fence each other, and
// together they must count 0, 1, 2, ... exactly once.
type counter struct {
	*actor
	*ledger
	id       string // also its group
	v2       bool   // transaction version 2
	producer txn.Producer
	// keepsEpoch makes a producer of version 1 go on in its epoch. It then sends no late request itself.
	keepsEpoch bool
	sequence   int32
}

func (c *counter) run() {
	for !c.stopping {
		c.initProducer()
		count := c.committedOffset(c.id)
		for !c.stopping {
			committed, err := c.attempt(count)
			if committed {
				count++
			}
			if err != nil {
				c.Count("failed transaction")
				c.sleep(6 * time.Second)
			}
			c.sleep(retryBackoff)
			// Before version 2 only a new epoch keeps a late request out of the next transaction.
			if err != nil || !c.v2 && !c.keepsEpoch {
				break
			}
		}
	}
}

func (c *counter) version(v1, v2 int16) int16 {
	if c.v2 {
		return v2
	}
	return v1
}

func (c *counter) transactionCoordinator() *Member { return c.coordinatorOf(txn.StateTopic, c.id)() }

func (c *counter) initProducer() {
	req := &protocol.InitProducerIdRequest{TransactionalId: &c.id, TransactionTimeoutMs: 4000, ProducerId: -1, ProducerEpoch: -1}
	resp, err := retry(c.actor, c.transactionCoordinator, 5, req, func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	c.fail(err)
	c.producer, c.sequence = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}, 0
}

// committedOffset reads a group's stable offset of partition 0. A deposed coordinator may serve a
// stale one, in Kafka too, so the broker first has to prove with a write that it leads.
func (a *actor) committedOffset(groupID string) int64 {
	write, read := protocol.NewOffsetCommitRequest(), protocol.NewOffsetFetchRequest()
	write.GroupId, read.GroupId, read.RequireStable = groupID, groupID, true
	write.Topics = []protocol.OffsetCommitRequestTopic{{Name: workloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{PartitionIndex: 1}}}}
	read.Topics = []protocol.OffsetFetchRequestTopic{{Name: workloadTopic, PartitionIndexes: []int32{0}}}
	to := a.coordinatorOf(group.OffsetsTopic, groupID)
	for ; ; a.sleep(retryBackoff) {
		_, err := retry(a, to, 8, write, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		a.fail(err)
		if r, ok := call[*protocol.OffsetFetchResponse](a, to(), 7, read); ok && r.ErrorCode == 0 && r.Topics[0].Partitions[0].ErrorCode == 0 {
			return max(r.Topics[0].Partitions[0].CommittedOffset, 0)
		}
	}
}

func (c *counter) attempt(count int64) (committed bool, err error) {
	c.serial++
	name := fmt.Sprintf("%s/%d/%d", c.id, count, c.serial)
	if err := c.addPartitions(); err != nil {
		return false, err
	}
	for p := range int32(workloadPartitions) {
		to, req := c.leader(workloadTopic, p), c.produceRequest(p, name)
		if c.misbehaves(0.05) { // the client gives up on a write, which then races with the abort
			c.sendLate(to(), c.version(11, 12), req, 3*time.Millisecond)
			return false, c.end(false)
		}
		if _, err := retry(c.actor, to, c.version(11, 12), req, func(r *protocol.ProduceResponse) int16 {
			return r.Responses[0].PartitionResponses[0].ErrorCode
		}); err != nil {
			return false, err
		}
	}
	if err := c.commitOffset(count + 1); err != nil {
		return false, err
	}
	if c.keepsEpoch {
		c.sequence++
		c.sleep(time.Second)
	}
	switch {
	case c.stopping || c.Workload.Chance(0.02):
		return false, errors.New("the producer crashed")
	case c.Workload.Chance(0.1) || c.keepsEpoch && c.Workload.Chance(0.4):
		return false, c.end(false)
	}
	c.commitSent[name] = true
	if err := c.end(true); err != nil {
		return false, err
	}
	c.Count("committed transaction")
	c.acknowledged = append(c.acknowledged, name)
	return true, nil
}

func (c *counter) misbehaves(probability float64) bool {
	return !c.keepsEpoch && c.Workload.Chance(probability)
}

// sendLate delivers a request within a delay, over another connection, and ignores the response.
func (a *actor) sendLate(to *Member, version int16, req protocol.Request, within time.Duration) {
	a.Count("late request")
	a.client.AfterFunc(a.Workload.Between(0, within), func() { a.send("late", to, req, version, func(protocol.Response, error) {}) })
}

func (c *counter) addPartitions() error {
	if c.v2 {
		return nil
	}
	_, err := retry(c.actor, c.transactionCoordinator, 3, &protocol.AddPartitionsToTxnRequest{
		V3AndBelowTransactionalId: c.id, V3AndBelowProducerId: c.producer.ID, V3AndBelowProducerEpoch: c.producer.Epoch,
		V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: workloadTopic, Partitions: []int32{0, 1, 2}}},
	}, func(r *protocol.AddPartitionsToTxnResponse) int16 {
		return r.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
	})
	if err == nil {
		req := &protocol.AddOffsetsToTxnRequest{TransactionalId: c.id, ProducerId: c.producer.ID, ProducerEpoch: c.producer.Epoch, GroupId: c.id}
		_, err = retry(c.actor, c.transactionCoordinator, 3, req, func(r *protocol.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	}
	return err
}

func (c *counter) produceRequest(partition int32, value string) *protocol.ProduceRequest {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(c.producer.ID, c.producer.Epoch, c.sequence)
	b.SetTransactional()
	b.Append(c.client.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	c.fail(err)
	return &protocol.ProduceRequest{TransactionalId: &c.id, Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: workloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}}},
	}}
}

func (c *counter) commitOffset(offset int64) error {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId, req.ProducerId, req.ProducerEpoch = c.id, c.id, c.producer.ID, c.producer.Epoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: workloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{CommittedOffset: offset}}}}
	to := c.coordinatorOf(group.OffsetsTopic, c.id)
	if c.misbehaves(0.1) {
		c.sendLate(to(), c.version(4, 5), req, retryBackoff)
	}
	_, err := retry(c.actor, to, c.version(4, 5), req, func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return err
}

// failOverAfterMarker cuts a partition's leader off from a follower, and kills it soon after it got
// the marker. That follower may lead next, and lack the marker.
func (c *counter) failOverAfterMarker() {
	leader, via := c.leader(workloadTopic, int32(c.Workload.IntN(workloadPartitions)))(), c.transactionCoordinator()
	for _, follower := range c.Brokers() {
		if c.stopping || leader == via || follower == leader || follower == via {
			continue
		}
		c.Cut(leader.name, follower.name)
		c.After(50*time.Millisecond, "kill after a marker", func() {
			if c.storm.canStopUncleanly(leader, false) {
				c.Count("failover after a marker")
				c.storm.stopAndRestart(leader, leader.machine.Kill)
			}
		})
		c.After(2*time.Second, "heal", func() { c.Heal(leader.name, follower.name) })
	}
}

func (c *counter) end(commit bool) error {
	if c.misbehaves(0.005) {
		c.failOverAfterMarker()
	}
	req := &protocol.EndTxnRequest{TransactionalId: c.id, ProducerId: c.producer.ID, ProducerEpoch: c.producer.Epoch, Committed: commit}
	if c.misbehaves(0.2) {
		c.sendLate(c.transactionCoordinator(), c.version(4, 5), req, retryBackoff)
	}
	resp, err := retry(c.actor, c.transactionCoordinator, c.version(4, 5), req, func(r *protocol.EndTxnResponse) int16 { return r.ErrorCode })
	if err == nil && c.v2 {
		c.producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
	}
	return err
}
