package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

const recordSize = 1000

// throughput produces with acks=all to the six partitions of a topic, once to warm up and once that counts.
func (c *cluster) throughput(ctx context.Context, s size, out *beside.Figures) error {
	if !c.isThroughputWarm {
		c.isThroughputWarm = true
		if err := c.create(ctx, "load", 6); err != nil {
			return err
		}
		if err := c.produce(ctx, "load", 3*s.megabytes); err != nil {
			return err
		}
		unix.Sync()
		out.Turn()
	}
	defer unix.Sync() // so that the next turn does not pay for the writeback
	before, err := c.cpu()
	if err != nil {
		return err
	}
	begin := time.Now()
	if err := c.produce(ctx, "load", s.megabytes); err != nil {
		return err
	}
	took := time.Since(begin)
	if err := c.awaitReplicas(ctx, "load"); err != nil {
		return err
	}
	after, err := c.cpu()
	if err != nil {
		return err
	}
	gb := float64(s.megabytes) / 1000
	out.Add("1 KB records, acks=all, RF 3: produced", "MB/s", gb*1000/took.Seconds())
	out.Add("processor of the whole cluster per GB produced", "s/GB", (after-before).Seconds()/gb)
	return nil
}

func (c *cluster) produce(ctx context.Context, topic string, megabytes int) error {
	cl, err := c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(50_000), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	v := beside.RecordValue(recordSize)
	var failed atomic.Pointer[error]
	for range megabytes * 1_000_000 / recordSize {
		cl.Produce(ctx, &kgo.Record{Value: v}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(&err)
			}
		})
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}
