package sim

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// plainProducer is an idempotent producer for one partition, with acks=all. It has one batch in flight
// and retries it until it is acknowledged. It runs on the client machine and sees only responses.
type plainProducer struct {
	c         *Cluster
	name      string // prefixes the values of its records
	topic     string
	partition int32

	leader         int32
	producerID     int64
	sequence       int32
	next           int // sequence number of the next record's value
	inFlight       int // records in the unacknowledged batch, or 0
	burst          int // batches left in the current burst
	acked          map[int64]string
	batchCreatedAt time.Duration
	maxAckLatency  time.Duration
	stop           bool
	err            error // a violated guarantee
}

// retryBackoff is longer than any request takes in a healthy cluster.
const retryBackoff = 100 * time.Millisecond

func newPlainProducer(c *Cluster, name, topic string, partition int32) *plainProducer {
	return &plainProducer{c: c, name: name, topic: topic, partition: partition, leader: -1, producerID: -1, acked: map[int64]string{}}
}

// start makes the producer write until stop is set.
func (w *plainProducer) start() { w.c.client.Do("begin to write", w.step) }

func (w *plainProducer) stepAfter(d time.Duration) { w.c.client.AfterFunc(d, w.step) }

func (w *plainProducer) step() {
	switch {
	case w.err != nil || w.stop && w.inFlight == 0:
	case w.producerID < 0:
		w.c.send(w.name, w.c.broker(-1), initProducerID(), 5, w.onInitProducerID)
	case w.leader < 0:
		w.c.findLeader(w.topic, w.partition, func(leader int32) {
			w.leader = leader
			if leader < 0 {
				w.stepAfter(retryBackoff)
				return
			}
			w.step()
		})
	default:
		if w.inFlight == 0 {
			w.inFlight, w.batchCreatedAt = 1+w.c.Workload.IntN(4), w.c.Now()
		}
		w.c.send(w.name, w.c.broker(w.leader), w.batch(), 9, w.onProduce)
	}
}

func (w *plainProducer) onInitProducerID(resp protocol.Response, err error) {
	if r, ok := resp.(*protocol.InitProducerIdResponse); ok && err == nil && r.ErrorCode == kerr.None {
		w.producerID = r.ProducerId
		w.step()
		return
	}
	w.stepAfter(retryBackoff)
}

func (w *plainProducer) value(i int) string { return fmt.Sprintf("%s/%d", w.name, w.next+i) }

func (w *plainProducer) batch() *protocol.ProduceRequest {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(w.producerID, 0, w.sequence)
	for i := range w.inFlight {
		b.Append(w.c.client.Now().UnixMilli(), nil, []byte(w.value(i)))
	}
	bytes, err := b.Build()
	if err != nil {
		panic(err)
	}
	req := protocol.NewProduceRequest()
	req.Acks, req.TimeoutMs = -1, 3000
	req.TopicData = []protocol.ProduceRequestTopicProduceData{
		{Name: w.topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: w.partition, Records: bytes}}},
	}
	return req
}

func (w *plainProducer) onProduce(resp protocol.Response, err error) {
	if err != nil {
		w.leader = -1
		w.stepAfter(retryBackoff)
		return
	}
	p := resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0]
	if p.ErrorCode != kerr.None {
		// A deposed leader lacks the latest batches and returns OUT_OF_ORDER_SEQUENCE_NUMBER, so
		// the client looks up the leader again. If records really were lost, no leader accepts the
		// batch and the run never settles.
		if e := kerr.FromCode(p.ErrorCode); !kerr.Retriable(e) && p.ErrorCode != kerr.OutOfOrderSequenceNumber.Code {
			w.err = fmt.Errorf("%s: produce of record %d to %s-%d: %w", w.name, w.next, w.topic, w.partition, e)
			return
		}
		w.leader = -1
		w.stepAfter(retryBackoff)
		return
	}
	for i := range w.inFlight {
		w.acked[p.BaseOffset+int64(i)] = w.value(i)
	}
	w.maxAckLatency = max(w.maxAckLatency, w.c.Now()-w.batchCreatedAt)
	w.next += w.inFlight
	w.sequence += int32(w.inFlight)
	w.inFlight = 0
	w.stepAfter(w.nextDelay())
}

// nextDelay returns the wait before the next batch. The producer writes in bursts, so that a fault
// is likely to hit a batch in flight.
func (w *plainProducer) nextDelay() time.Duration {
	if w.burst > 0 {
		w.burst--
		return w.c.Workload.Between(0, 2*time.Millisecond)
	}
	w.burst = w.c.Workload.IntN(20)
	return w.c.Workload.Between(time.Millisecond, 2*time.Second)
}

// findLeader asks a random broker for a partition's leader, and passes -1 to done if that fails.
func (c *Cluster) findLeader(topic string, partition int32, done func(leader int32)) {
	req := protocol.NewMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []protocol.MetadataRequestTopic{{Name: &topic}}, false
	m := c.broker(-1)
	for m == c.unreachable && len(c.Brokers()) > 1 { // real clients also skip a node that has just failed
		m = c.broker(-1)
	}
	c.send("metadata", m, req, 12, func(resp protocol.Response, err error) {
		if err != nil {
			c.unreachable = m
		} else {
			for _, t := range resp.(*protocol.MetadataResponse).Topics {
				for _, p := range t.Partitions {
					if p.PartitionIndex == partition && p.ErrorCode == kerr.None {
						done(p.LeaderId)
						return
					}
				}
			}
		}
		done(-1)
	})
}
