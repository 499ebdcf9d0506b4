package simtest

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/sim"
)

func ShareWorkload(r *WorkloadRun) func(*Actor) error {
	r.Spawn("administrator", startShareGroup)
	r.AwaitActors("the start offsets")
	var queues []*modelQueue
	for p := range int32(WorkloadPartitions) {
		q := &modelQueue{PlainProducer: sim.NewPlainProducer(r.Cluster, fmt.Sprint("writer", p), WorkloadTopic, p), fates: map[int64]fate{}}
		queues = append(queues, q)
		q.Start()
		for i := range 2 {
			r.Spawn(fmt.Sprint("share", p, "-", i), func(a *Actor) { (&shareConsumer{Actor: a, queue: q}).run() })
		}
	}
	return func(*Actor) (err error) { // consumers return only when they have accepted every record
		for _, q := range queues {
			err = cmp.Or(err, q.Err)
		}
		return err
	}
}

var ShareGroupID = "s"

func startShareGroup(a *Actor) {
	_, err := Retry(a, a.CoordinatorOf(group.OffsetsTopic, ShareGroupID), 0, &protocol.AlterShareGroupOffsetsRequest{
		GroupId: ShareGroupID, Topics: []protocol.AlterShareGroupOffsetsRequestTopic{
			{TopicName: WorkloadTopic, Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{}, {PartitionIndex: 1}, {PartitionIndex: 2}}},
		},
	}, func(r *protocol.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode })
	a.Fail(err)
}

// The acknowledgement types that the workload uses.
const (
	AckAccept  = 1
	ackRelease = 2
)

// fate is what consumers have done with a record.
type fate struct {
	acceptSent bool
	// Of the last acknowledgement that was confirmed.
	confirmed time.Duration
	kind      int8
	count     int16
}

// modelQueue is one partition with its producer.
type modelQueue struct {
	*sim.PlainProducer
	fates map[int64]fate
}

func (q *modelQueue) drained() bool {
	for offset := range q.Acked {
		if !q.fates[offset].acceptSent {
			return false
		}
	}
	return q.InFlight == 0
}

type shareConsumer struct {
	*Actor
	queue *modelQueue
	epoch int32
}

func (c *shareConsumer) run() {
	for q := c.queue; !c.Stopping || !q.drained(); c.Sleep(sim.RetryBackoff) {
		q.Stop = c.Stopping
		fetched := c.Now()
		p, _ := c.exchange(10, nil)
		for _, r := range p.AcquiredRecords {
			if r.DeliveryCount > 1 {
				c.Count("redelivery")
			}
			switch first := r.DeliveryCount == 1; {
			case first && !c.Stopping && c.Workload.Chance(0.003): // its lock has to expire
			case first && c.Workload.Chance(0.3):
				c.acknowledge(r, ackRelease, fetched)
			default:
				c.acknowledge(r, AckAccept, fetched)
			}
		}
	}
}

// exchange sends one request of the session; after a failure the next one opens a new session.
func (c *shareConsumer) exchange(maxRecords int32, acks []protocol.ShareFetchRequestAcknowledgementBatch) (p protocol.ShareFetchResponsePartitionData, ok bool) {
	resp, ok := Call[*protocol.ShareFetchResponse](c.Actor, c.Leader(WorkloadTopic, c.queue.Partition)(), 2, &protocol.ShareFetchRequest{
		GroupId: &ShareGroupID, MemberId: &c.Name, ShareSessionEpoch: c.epoch, MaxWaitMs: 1000, MaxBytes: 1000,
		MaxRecords: maxRecords, BatchSize: 4, ShareAcquireMode: int8(c.Workload.IntN(2)),
		Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: c.TopicID, Partitions: []protocol.ShareFetchRequestFetchPartition{
			{PartitionIndex: c.queue.Partition, AcknowledgementBatches: acks},
		}}},
	})
	if ok && len(resp.Responses) > 0 {
		p = resp.Responses[0].Partitions[0]
	}
	if c.epoch++; !ok || resp.ErrorCode|p.ErrorCode|p.AcknowledgeErrorCode != 0 {
		c.epoch = 0
		clear(c.Routes)
	}
	return p, c.epoch > 0
}

// acknowledge judges a delivery only if its acknowledgement is confirmed: a deposed leader may
// deliver anything, but cannot store the outcome.
func (c *shareConsumer) acknowledge(r protocol.ShareFetchResponseAcquiredRecords, kind int8, fetched time.Duration) {
	_, ok := c.exchange(0, []protocol.ShareFetchRequestAcknowledgementBatch{{FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{kind}}})
	if !ok {
		c.Count("failed acknowledgement")
	}
	for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
		f := c.queue.fates[offset]
		if ok && f.confirmed < fetched && (f.kind == AckAccept || r.DeliveryCount <= f.count) {
			c.Fail(fmt.Errorf("offset %d of partition %d came back as delivery %d after %+v", offset, c.queue.Partition, r.DeliveryCount, f))
		}
		if f.acceptSent = f.acceptSent || kind == AckAccept; ok {
			f.confirmed, f.kind, f.count = c.Now(), kind, r.DeliveryCount
		}
		c.queue.fates[offset] = f
	}
}
