package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/sim"
)

// Ledger is what the transactional producers of a run did. An attempt is one transaction, named
// "id/count/serial": it writes that name to every partition and commits the offset count+1.
type Ledger struct {
	serial       int
	CommitSent   map[string]bool
	Acknowledged []string
}

// Counter is one instance of a transactional id. The instances of an id fence each other, and
// together they must count 0, 1, 2, ... exactly once.
type Counter struct {
	*Actor
	*Ledger
	ID       string // also its group
	V2       bool   // transaction version 2
	Producer txn.Producer
	// KeepsEpoch makes a producer of version 1 go on in its epoch. It then sends no late request itself.
	KeepsEpoch bool
	sequence   int32
	group      string // in place of ID
}

func (c *Counter) Run() {
	for !c.Stopping {
		c.initProducer()
		count := c.CommittedOffset(c.ID)
		for !c.Stopping {
			committed, err := c.attempt(count)
			if committed {
				count++
			}
			if err != nil {
				c.Count("failed transaction")
				c.Sleep(6 * time.Second)
			}
			c.Sleep(sim.RetryBackoff)
			// Before version 2 only a new epoch keeps a late request out of the next transaction.
			if err != nil || !c.V2 && !c.KeepsEpoch {
				break
			}
		}
	}
}

func (c *Counter) Version(v1, v2 int16) int16 {
	if c.V2 {
		return v2
	}
	return v1
}

func (c *Counter) transactionCoordinator() *sim.Member {
	return c.CoordinatorOf(txn.StateTopic, c.ID)()
}

func (c *Counter) initProducer() {
	req := &protocol.InitProducerIdRequest{TransactionalId: &c.ID, TransactionTimeoutMs: 4000, ProducerId: -1, ProducerEpoch: -1}
	resp, err := Retry(c.Actor, c.transactionCoordinator, 5, req, func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	c.Fail(err)
	c.Producer, c.sequence = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}, 0
}

// CommittedOffset reads a group's stable offset of partition 0. A deposed coordinator may serve a
// stale one, in Kafka too, so the broker first has to prove with a write that it leads.
func (a *Actor) CommittedOffset(groupID string) int64 {
	write, read := protocol.NewOffsetCommitRequest(), protocol.NewOffsetFetchRequest()
	write.GroupId, read.GroupId, read.RequireStable = groupID, groupID, true
	write.Topics = []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{PartitionIndex: 1}}}}
	read.Topics = []protocol.OffsetFetchRequestTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{0}}}
	to := a.CoordinatorOf(group.OffsetsTopic, groupID)
	for ; ; a.Sleep(sim.RetryBackoff) {
		_, err := Retry(a, to, 8, write, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		a.Fail(err)
		if r, ok := Call[*protocol.OffsetFetchResponse](a, to(), 7, read); ok && r.ErrorCode == 0 && r.Topics[0].Partitions[0].ErrorCode == 0 {
			return max(r.Topics[0].Partitions[0].CommittedOffset, 0)
		}
	}
}

func (c *Counter) attempt(count int64) (committed bool, err error) {
	c.serial++
	name := fmt.Sprintf("%s/%d/%d", c.ID, count, c.serial)
	if err := c.addPartitions(); err != nil {
		return false, err
	}
	for p := range int32(WorkloadPartitions) {
		if c.misbehaves(0.05) { // the client gives up on a write, which then races with the abort
			req := c.ProduceRequest(p, name)
			c.sendLate(c.Leader(WorkloadTopic, p)(), c.Version(11, 12), req, 3*time.Millisecond)
			return false, c.end(false)
		}
		if err := c.produce(p, name); err != nil {
			return false, err
		}
	}
	if err := c.commitOffset(count + 1); err != nil {
		return false, err
	}
	if c.KeepsEpoch {
		c.sequence++
		c.Sleep(time.Second)
	}
	switch {
	case c.Stopping || c.Workload.Chance(0.02):
		return false, errors.New("the producer crashed")
	case c.Workload.Chance(0.1) || c.KeepsEpoch && c.Workload.Chance(0.4):
		return false, c.end(false)
	}
	c.CommitSent[name] = true
	if err := c.end(true); err != nil {
		return false, err
	}
	c.Count("committed transaction")
	c.Acknowledged = append(c.Acknowledged, name)
	return true, nil
}

// CommitValue starts an instance, which commits one transaction with a value in every partition.
func (c *Counter) CommitValue(value string) error {
	c.KeepsEpoch = true // so it does not misbehave
	c.initProducer()
	if err := c.addPartitions(); err != nil {
		return err
	}
	for p := range int32(WorkloadPartitions) {
		if err := c.produce(p, value); err != nil {
			return err
		}
	}
	return c.end(true)
}

func (c *Counter) produce(partition int32, value string) error {
	_, err := Retry(c.Actor, c.Leader(WorkloadTopic, partition), c.Version(11, 12), c.ProduceRequest(partition, value),
		func(r *protocol.ProduceResponse) int16 { return r.Responses[0].PartitionResponses[0].ErrorCode })
	return err
}

func (c *Counter) misbehaves(probability float64) bool {
	return !c.KeepsEpoch && c.Workload.Chance(probability)
}

// sendLate delivers a request within a delay, over another connection, and ignores the response.
func (a *Actor) sendLate(to *sim.Member, version int16, req protocol.Request, within time.Duration) {
	a.Count("late request")
	a.Client.AfterFunc(a.Workload.Between(0, within), func() { a.Send("late", to, req, version, func(protocol.Response, error) {}) })
}

func (c *Counter) addPartitions() error {
	if c.V2 {
		return nil
	}
	_, err := Retry(c.Actor, c.transactionCoordinator, 3, &protocol.AddPartitionsToTxnRequest{
		V3AndBelowTransactionalId: c.ID, V3AndBelowProducerId: c.Producer.ID, V3AndBelowProducerEpoch: c.Producer.Epoch,
		V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: WorkloadTopic, Partitions: []int32{0, 1, 2}}},
	}, func(r *protocol.AddPartitionsToTxnResponse) int16 {
		return r.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
	})
	if err == nil {
		req := &protocol.AddOffsetsToTxnRequest{TransactionalId: c.ID, ProducerId: c.Producer.ID, ProducerEpoch: c.Producer.Epoch, GroupId: cmp.Or(c.group, c.ID)}
		_, err = Retry(c.Actor, c.transactionCoordinator, 3, req, func(r *protocol.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	}
	return err
}

func (c *Counter) ProduceRequest(partition int32, value string) *protocol.ProduceRequest {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(c.Producer.ID, c.Producer.Epoch, c.sequence)
	b.SetTransactional()
	b.Append(c.Client.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	c.Fail(err)
	return &protocol.ProduceRequest{TransactionalId: &c.ID, Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: WorkloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}}},
	}}
}

func (c *Counter) commitOffset(offset int64) error {
	req := protocol.NewTxnOffsetCommitRequest()
	req.TransactionalId, req.GroupId, req.ProducerId, req.ProducerEpoch = c.ID, c.ID, c.Producer.ID, c.Producer.Epoch
	req.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{CommittedOffset: offset}}}}
	to := c.CoordinatorOf(group.OffsetsTopic, c.ID)
	if c.misbehaves(0.1) {
		c.sendLate(to(), c.Version(4, 5), req, sim.RetryBackoff)
	}
	_, err := Retry(c.Actor, to, c.Version(4, 5), req, func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return err
}

// failOverAfterMarker cuts a partition's leader off from a follower, and kills it soon after it got
// the marker. That follower may lead next, and lack the marker.
func (c *Counter) failOverAfterMarker() {
	leader, via := c.Leader(WorkloadTopic, int32(c.Workload.IntN(WorkloadPartitions)))(), c.transactionCoordinator()
	for _, follower := range c.Brokers() {
		if c.Stopping || leader == via || follower == leader || follower == via {
			continue
		}
		c.Cut(leader.Name, follower.Name)
		c.After(50*time.Millisecond, "kill after a marker", func() {
			if c.Storm.CanStopUncleanly(leader, false) {
				c.Count("failover after a marker")
				c.Storm.StopAndRestart(leader, leader.Machine.Kill)
			}
		})
		c.After(2*time.Second, "heal", func() { c.Heal(leader.Name, follower.Name) })
	}
}

func (c *Counter) end(commit bool) error {
	if c.misbehaves(0.005) {
		c.failOverAfterMarker()
	}
	req := &protocol.EndTxnRequest{TransactionalId: c.ID, ProducerId: c.Producer.ID, ProducerEpoch: c.Producer.Epoch, Committed: commit}
	if c.misbehaves(0.2) {
		c.sendLate(c.transactionCoordinator(), c.Version(4, 5), req, sim.RetryBackoff)
	}
	resp, err := Retry(c.Actor, c.transactionCoordinator, c.Version(4, 5), req, func(r *protocol.EndTxnResponse) int16 { return r.ErrorCode })
	if err == nil && c.V2 {
		c.Producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
	}
	return err
}

func TransactionWorkload(r *WorkloadRun) func(*Actor) error {
	ids := []string{"a", "b", "c", "d"}
	l := &Ledger{CommitSent: map[string]bool{}}
	for i := range len(ids) + 2 {
		r.Spawn(fmt.Sprint("counter", i), func(a *Actor) { (&Counter{Actor: a, Ledger: l, ID: ids[i%len(ids)], V2: r.Workload.Chance(0.6)}).Run() })
	}
	readers := make([]CommittedReader, WorkloadPartitions)
	for p := range readers {
		readers[p] = CommittedReader{Partition: int32(p), Open: map[int64]bool{}}
		r.Spawn(fmt.Sprint("reader", p), func(a *Actor) {
			for !a.Stopping {
				readers[p].poll(a)
			}
		})
	}
	return func(a *Actor) error { return l.Check(a, ids, readers) }
}

func (l *Ledger) Check(a *Actor, ids []string, readers []CommittedReader) error {
	for i := range readers {
		r := &readers[i]
		for deadline := a.Now() + 2*time.Minute; !r.poll(a); {
			if a.Now() > deadline {
				return fmt.Errorf("the last stable offset of partition %d is stuck at %d", i, r.offset)
			}
		}
		counts, err := l.checkValues(r.values)
		if err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
		if slices.Sort(r.values); !slices.Equal(r.values, readers[0].values) {
			return fmt.Errorf("torn transaction: partitions 0 and %d differ", i)
		}
		for _, id := range ids {
			if offset := a.CommittedOffset(id); offset != counts[id] {
				return fmt.Errorf("torn transaction: %s committed %d records and offset %d", id, counts[id], offset)
			}
		}
	}
	return nil
}

// checkValues checks what was read from one partition, and counts it by transactional id.
func (l *Ledger) checkValues(values []string) (map[string]int64, error) {
	counts, seen := map[string]int64{}, map[string]bool{}
	for _, v := range values {
		id, _, _ := strings.Cut(v, "/")
		switch {
		case !l.CommitSent[v]:
			return nil, fmt.Errorf("aborted read of %s", v)
		case !strings.HasPrefix(v, fmt.Sprintf("%s/%d/", id, counts[id])):
			return nil, fmt.Errorf("not exactly once: read %s where count %d is due", v, counts[id])
		}
		counts[id]++
		seen[v] = true
	}
	for _, v := range l.Acknowledged {
		if !seen[v] {
			return nil, fmt.Errorf("lost commit of %s", v)
		}
	}
	return counts, nil
}

// CommittedReader is a read_committed consumer of one partition.
type CommittedReader struct {
	Partition int32
	MaxBytes  int32 // of one fetch, if sim.FetchRequest asks for less
	offset    int64
	values    []string
	Open      map[int64]bool // by producer id: its last batch was not a marker
}

// poll fetches once and reports whether the reader has reached the high watermark.
func (r *CommittedReader) poll(a *Actor) (atEnd bool) {
	a.Sleep(5 * sim.RetryBackoff)
	req := sim.FetchRequest(WorkloadTopic, r.Partition, r.offset)
	req.IsolationLevel = 1
	req.MaxBytes = max(req.MaxBytes, r.MaxBytes)
	req.Topics[0].Partitions[0].PartitionMaxBytes = req.MaxBytes
	resp, err := Retry(a, a.Leader(WorkloadTopic, r.Partition), 12, req, func(r *protocol.FetchResponse) int16 { return r.Responses[0].Partitions[0].ErrorCode })
	if err != nil { // OFFSET_OUT_OF_RANGE from a deposed leader
		clear(a.Routes)
		return false
	}
	p := resp.Responses[0].Partitions[0]
	for batch, rest, err := record.Next(p.Records); err == nil; batch, rest, err = record.Next(rest) {
		covers := func(t protocol.FetchResponseAbortedTransaction) bool {
			return t.ProducerId == batch.ProducerID() && t.FirstOffset <= batch.BaseOffset()
		}
		if r.Open[batch.ProducerID()] && !batch.IsControl() { // a transaction writes one batch per partition
			a.Fail(fmt.Errorf("lost marker before offset %d of partition %d", batch.BaseOffset(), r.Partition))
		}
		r.Open[batch.ProducerID()] = !batch.IsControl()
		var rec record.Record
		if it := batch.Iter(nil); batch.IsControl() {
			p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions, covers)
		} else if it.Next(&rec) && !slices.ContainsFunc(p.AbortedTransactions, covers) {
			r.values = append(r.values, string(rec.Value))
		}
		r.offset = batch.NextOffset()
	}
	return r.offset == p.HighWatermark
}
