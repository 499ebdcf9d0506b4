package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/keyed"
)

const perIdleTopic = 2500

// createIdle creates partitions in several topics, and waits until the brokers have their logs.
func (c *cluster) createIdle(ctx context.Context, prefix string, partitions int, on ...[]int32) error {
	for left := partitions; left > 0; left -= perIdleTopic {
		if err := c.create(ctx, fmt.Sprint(prefix, left), min(left, perIdleTopic), on...); err != nil {
			return err
		}
	}
	return beside.AwaitQuiet(c.Nodes())
}

// replicas gives broker 1 many idle replicas, of which it leads half, and measures its process.
func (c *cluster) replicas(ctx context.Context, s size, out *beside.Figures) error {
	if err := c.createIdle(ctx, "replicas", s.replicas, []int32{1, 2}, []int32{3, 1}); err != nil {
		return err
	}
	const span = 2 * time.Minute // includes the checkpoints and the GC that Go forces
	b := c.Brokers[0]
	before, err1 := b.CPU()
	time.Sleep(span) // what is measured
	after, err2 := b.CPU()
	megabytes, err3 := b.ResidentMB()
	name := fmt.Sprintf("broker with %d idle replicas: ", s.replicas)
	out.Add(name+"share of a core", "%", 100*(after-before).Seconds()/span.Seconds())
	out.Add(name+"RSS per replica", "KB", 1024*megabytes/float64(s.replicas))
	return errors.Join(err1, err2, err3)
}

// written writes a few records to each of many partitions, and measures the memory of the brokers before and after.
func (c *cluster) written(ctx context.Context, s size, out *beside.Figures) error {
	memory := func(name string) error {
		err := beside.AwaitQuiet(c.Nodes())
		for _, b := range c.Brokers {
			megabytes, rssErr := b.ResidentMB()
			out.Add(name+": a broker's RSS", "MB", megabytes)
			err = errors.Join(err, rssErr)
		}
		return err
	}
	if err := errors.Join(memory("no traffic"), c.createIdle(ctx, "written", s.idle)); err != nil {
		return err
	}
	producer, err := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer producer.Close()
	records, v := make([]*kgo.Record, s.idle), beside.RecordValue(keyed.RecordBytes)
	for range 10 {
		for i := range records {
			records[i] = &kgo.Record{Topic: fmt.Sprint("written", s.idle-i+i%perIdleTopic), Partition: int32(i % perIdleTopic), Value: v}
		}
		if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	return memory(fmt.Sprintf("%d written partitions", s.idle))
}
