package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

const (
	partitions   = 24
	recordSize   = 1000
	recordsPerMB = 1_000_000 / recordSize
	// batchBytes is the default batch.size of Kafka's producer.
	batchBytes = 16 << 10
)

func (n *node) create(ctx context.Context, topic string, partitions int32) error {
	if _, err := n.admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

// fill writes records to the partitions of each topic in turn, with an idempotent producer and full batches.
func (n *node) fill(ctx context.Context, partitions, recordsPerTopic int, topics ...string) error {
	cl, err := n.client(n.host, kgo.ProducerBatchMaxBytes(batchBytes), kgo.ProducerLinger(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	value, first := beside.RecordValue(recordSize), kgo.AbortingFirstErrPromise(cl)
	for _, topic := range topics {
		for i := range recordsPerTopic {
			cl.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: value}, first.Promise())
		}
	}
	return errors.Join(cl.Flush(ctx), first.Err())
}

// records returns the sum of the end offsets of some topics. A partition that does not respond counts as empty.
func (n *node) records(ctx context.Context, topics ...string) (sum int) {
	ends, _ := n.admin.ListEndOffsets(ctx, topics...) // the callers poll
	for _, topic := range ends {
		for _, p := range topic {
			sum += int(max(p.Offset, 0))
		}
	}
	return sum
}

func (n *node) awaitRecords(ctx context.Context, want int, topics ...string) error {
	return beside.Until(ctx, fmt.Sprint(want, " records in ", topics[0]), 100*time.Millisecond, func() bool { return n.records(ctx, topics...) >= want })
}

// trim deletes all records of a topic.
func (n *node) trim(ctx context.Context, topic string) error {
	ends, err := n.admin.ListEndOffsets(ctx, topic)
	if err != nil {
		return err
	}
	deleted, err := n.admin.DeleteRecords(ctx, ends.Offsets())
	return errors.Join(err, deleted.Error())
}

// meter measures the rate of a transfer from the first progress that it sees, so connecting does not count.
type meter struct {
	since time.Time
	first int // records
	rate  float64
}

func (m *meter) note(records int) {
	if m.first == 0 {
		m.since, m.first = time.Now(), records
	} else {
		m.rate = float64(records-m.first) / recordsPerMB / time.Since(m.since).Seconds()
	}
}

// consume reads and drops so many records from the start of a topic, and returns the MB/s.
func (n *node) consume(ctx context.Context, topic string, want int) (float64, error) {
	cl, err := n.client(n.host, kgo.ConsumeTopics(topic))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	var m meter
	for got := 0; got < want; m.note(got) {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		got += fetches.NumRecords()
	}
	return m.rate, nil
}
