package sim

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// consumer reads a partition from its current leader and records the values.
type consumer struct {
	c         *Cluster
	topic     string
	partition int32
	leader    int32
	seen      []string // by offset
	stop      bool
	err       error
}

func newConsumer(c *Cluster, topic string, partition int32) *consumer {
	return &consumer{c: c, topic: topic, partition: partition, leader: -1}
}

func (r *consumer) start() { r.c.client.Do("begin to read", r.step) }

func (r *consumer) stepAfter(d time.Duration) { r.c.client.AfterFunc(d, r.step) }

func (r *consumer) step() {
	switch {
	case r.stop || r.err != nil:
	case r.leader < 0:
		r.c.findLeader(r.topic, r.partition, func(leader int32) {
			r.leader = leader
			if leader < 0 {
				r.stepAfter(retryBackoff)
				return
			}
			r.step()
		})
	default:
		r.c.send("reader", r.c.broker(r.leader), fetchRequest(r.topic, r.partition, int64(len(r.seen))), 12, r.onFetch)
	}
}

func fetchRequest(topic string, partition int32, offset int64) *protocol.FetchRequest {
	req := protocol.NewFetchRequest()
	req.MaxWaitMs, req.MinBytes, req.MaxBytes = 200, 1, 10_000
	p := protocol.NewFetchRequestFetchPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 10_000
	req.Topics = []protocol.FetchRequestFetchTopic{{Topic: topic, Partitions: []protocol.FetchRequestFetchPartition{p}}}
	return req
}

func (r *consumer) onFetch(resp protocol.Response, err error) {
	if err == nil {
		part := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
		err = kerr.FromCode(part.ErrorCode)
		if err == nil {
			r.seen, r.err = appendValues(r.seen, part.Records)
			if r.err != nil {
				r.err = fmt.Errorf("read %s-%d: %w", r.topic, r.partition, r.err)
			}
		}
	}
	if err != nil {
		r.leader = -1
		r.stepAfter(retryBackoff)
		return
	}
	r.stepAfter(time.Millisecond)
}

// appendValues appends the values in records to seen, which is indexed by offset. Records that
// overlap seen must match it.
func appendValues(seen []string, records []byte) ([]string, error) {
	for len(records) > 0 {
		b, rest, err := record.Next(records)
		if err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			return seen, fmt.Errorf("batch at offset %d: %w", len(seen), err)
		}
		it := b.Iter(nil)
		var rec record.Record
		for it.Next(&rec) {
			switch next := int64(len(seen)); {
			case rec.Offset < next:
				if seen[rec.Offset] != string(rec.Value) {
					return seen, fmt.Errorf("invariant 11: offset %d changed from %s to %s", rec.Offset, seen[rec.Offset], rec.Value)
				}
			case rec.Offset > next:
				return seen, fmt.Errorf("invariant 12: offset %d follows %d", rec.Offset, next-1)
			default:
				seen = append(seen, string(rec.Value))
			}
		}
		if it.Err() != nil {
			return seen, fmt.Errorf("batch at offset %d: %w", len(seen), it.Err())
		}
		records = rest
	}
	return seen, nil
}
