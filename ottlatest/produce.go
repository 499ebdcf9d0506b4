package ottlatest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// Produce writes records to an existing topic, and returns when all in-sync replicas have them. It
// retries across a failover, and writes no duplicates. It may need an active controller, which
// allocates producer IDs.
//
// Each record goes to its Partition, which is 0 by default. Keys are not hashed, because clients
// differ in how they do that.
func (c *Cluster) Produce(topic string, records ...Record) {
	c.t.Helper()
	operation := "produce to " + topic
	byPartition := map[int][]Record{}
	for _, r := range records {
		if r.Timestamp.IsZero() {
			r.Timestamp = time.Now()
		}
		byPartition[r.Partition] = append(byPartition[r.Partition], r)
	}
	indexes := slices.Sorted(maps.Keys(byPartition))
	for _, index := range indexes {
		c.requirePartition(operation, topic, index)
	}
	var producerID int64
	c.await(operation, func(k *client) (err error) {
		producerID, err = k.newProducerID()
		return err
	})
	for _, index := range indexes {
		w := writer{topic: topic, index: index, producerID: producerID, records: byPartition[index], batchBytes: 16 << 10}
		c.await(operation, w.writeRest)
	}
}

func (k *client) newProducerID() (int64, error) {
	n, err := k.c.bestBroker()
	if err != nil {
		return 0, err
	}
	resp, err := send[*protocol.InitProducerIdResponse](k, n, &protocol.InitProducerIdRequest{ProducerId: -1, ProducerEpoch: -1})
	if err != nil {
		return 0, err
	}
	if err := kerr.FromCode(resp.ErrorCode); err != nil {
		return 0, fmt.Errorf("get a producer id from broker %d: %w", n.ID(), err)
	}
	return resp.ProducerId, nil
}

// writer is an idempotent producer for one partition.
type writer struct {
	topic      string
	index      int
	producerID int64
	records    []Record
	written    int // also the next sequence number
	batchBytes int // a batch is larger only if it has a single record
}

// writeRest writes the records that have not been acknowledged yet.
func (w *writer) writeRest(k *client) error {
	p, err := k.partition(w.topic, w.index)
	if err != nil {
		return err
	}
	for w.written < len(w.records) {
		batch, err := w.nextBatch()
		if err != nil {
			return permanent{err}
		}
		switch err := k.produce(p, batch); {
		case errors.Is(err, kerr.MessageTooLarge) && batch.Count() > 1:
			w.batchBytes = len(batch) / 2
		case err != nil:
			return err
		default:
			w.written += int(batch.Count())
		}
	}
	return nil
}

func (w *writer) nextBatch() (record.Batch, error) {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(w.producerID, 0, int32(w.written))
	for _, r := range w.records[w.written:] {
		var headers []record.Header
		for _, h := range r.Headers {
			headers = append(headers, record.Header{Key: []byte(h.Key), Value: h.Value})
		}
		if b.Count() > 0 && b.SizeWith(r.Timestamp.UnixMilli(), r.Key, r.Value, headers) > w.batchBytes {
			break
		}
		b.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, headers...)
	}
	return b.Build()
}

func (k *client) produce(p partition, batch record.Batch) error {
	leader, err := k.leader(p)
	if err != nil {
		return err
	}
	req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 5000}
	req.TopicData = []protocol.ProduceRequestTopicProduceData{{
		Name:          p.topic,
		PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: p.PartitionIndex, Records: batch}},
	}}
	resp, err := send[*protocol.ProduceResponse](k, leader, req)
	if err != nil {
		return err
	}
	result := resp.Responses[0].PartitionResponses[0]
	if result.ErrorCode == kerr.None {
		return nil
	}
	err = fmt.Errorf("%s: %w", p, responseError(result.ErrorCode, result.ErrorMessage))
	if !kerr.Retriable(err) {
		return permanent{err}
	}
	return err
}
