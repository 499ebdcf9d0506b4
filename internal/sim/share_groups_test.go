package sim

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/protocol"
)

// TestShareGroupSeeds has consumers accept, release and forget records. No record may be lost, none
// may come back once its acceptance was confirmed, and delivery counts must not go back.
func TestShareGroupSeeds(t *testing.T) {
	runSeeds(t, []string{group.OffsetsTopic, share.StateTopic}, shareWorkload, "redelivery", "failed acknowledgement")
}

func shareWorkload(r *workloadRun) func(*actor) error {
	r.spawn("administrator", startShareGroup)
	r.awaitActors("the start offsets")
	var queues []*modelQueue
	for p := range int32(workloadPartitions) {
		q := &modelQueue{plainProducer: newPlainProducer(r.Cluster, fmt.Sprint("writer", p), workloadTopic, p), fates: map[int64]fate{}}
		queues = append(queues, q)
		q.start()
		for i := range 2 {
			r.spawn(fmt.Sprint("share", p, "-", i), func(a *actor) { (&shareConsumer{actor: a, queue: q}).run() })
		}
	}
	return func(*actor) (err error) { // consumers return only when they have accepted every record
		for _, q := range queues {
			err = cmp.Or(err, q.err)
		}
		return err
	}
}

var shareGroupID = "s"

func startShareGroup(a *actor) {
	_, err := retry(a, a.coordinatorOf(group.OffsetsTopic, shareGroupID), 0, &protocol.AlterShareGroupOffsetsRequest{
		GroupId: shareGroupID, Topics: []protocol.AlterShareGroupOffsetsRequestTopic{
			{TopicName: workloadTopic, Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{}, {PartitionIndex: 1}, {PartitionIndex: 2}}},
		},
	}, func(r *protocol.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode })
	a.fail(err)
}

// The acknowledgement types that the workload uses.
const (
	ackAccept  = 1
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
	*plainProducer
	fates map[int64]fate
}

func (q *modelQueue) drained() bool {
	for offset := range q.acked {
		if !q.fates[offset].acceptSent {
			return false
		}
	}
	return q.inFlight == 0
}

type shareConsumer struct {
	*actor
	queue *modelQueue
	epoch int32
}

func (c *shareConsumer) run() {
	for q := c.queue; !c.stopping || !q.drained(); c.sleep(retryBackoff) {
		q.stop = c.stopping
		fetched := c.Now()
		p, _ := c.exchange(10, nil)
		for _, r := range p.AcquiredRecords {
			if r.DeliveryCount > 1 {
				c.Count("redelivery")
			}
			switch first := r.DeliveryCount == 1; {
			case first && !c.stopping && c.Workload.Chance(0.003): // its lock has to expire
			case first && c.Workload.Chance(0.3):
				c.acknowledge(r, ackRelease, fetched)
			default:
				c.acknowledge(r, ackAccept, fetched)
			}
		}
	}
}

// exchange sends one request of the session; after a failure the next one opens a new session.
func (c *shareConsumer) exchange(maxRecords int32, acks []protocol.ShareFetchRequestAcknowledgementBatch) (p protocol.ShareFetchResponsePartitionData, ok bool) {
	resp, ok := call[*protocol.ShareFetchResponse](c.actor, c.leader(workloadTopic, c.queue.partition)(), 2, &protocol.ShareFetchRequest{
		GroupId: &shareGroupID, MemberId: &c.name, ShareSessionEpoch: c.epoch, MaxWaitMs: 1000, MaxBytes: 1000,
		MaxRecords: maxRecords, BatchSize: 4, ShareAcquireMode: int8(c.Workload.IntN(2)),
		Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: c.topicID, Partitions: []protocol.ShareFetchRequestFetchPartition{
			{PartitionIndex: c.queue.partition, AcknowledgementBatches: acks},
		}}},
	})
	if ok && len(resp.Responses) > 0 {
		p = resp.Responses[0].Partitions[0]
	}
	if c.epoch++; !ok || resp.ErrorCode|p.ErrorCode|p.AcknowledgeErrorCode != 0 {
		c.epoch = 0
		clear(c.routes)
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
		if ok && f.confirmed < fetched && (f.kind == ackAccept || r.DeliveryCount <= f.count) {
			c.fail(fmt.Errorf("offset %d of partition %d came back as delivery %d after %+v", offset, c.queue.partition, r.DeliveryCount, f))
		}
		if f.acceptSent = f.acceptSent || kind == ackAccept; ok {
			f.confirmed, f.kind, f.count = c.Now(), kind, r.DeliveryCount
		}
		c.queue.fates[offset] = f
	}
}
