package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// partitions runs keyed traffic on 30 partitions, first alone and then beside idle partitions.
func (c *cluster) partitions(ctx context.Context, s size, out *beside.Figures) error {
	rates := []int{keyedRate, 100}
	for _, rate := range rates {
		if _, err := c.baseline(ctx, s, rate, out); err != nil {
			return err
		}
	}
	if err := c.createIdle(ctx, "idle", s.idle); err != nil {
		return err
	}
	for _, rate := range rates {
		r, err := c.reportLoad(ctx, fmt.Sprintf("30 beside %d idle", s.idle), load{"keyed", rate, s.seconds, 1}, out)
		if err != nil {
			return err
		}
		name, alone := fmt.Sprintf("with / without idle partitions, %d/s: ", rate), c.baselines[rate]
		out.Add(name+"p99", "x", ratio(r.p99, alone.p99))
		out.Add(name+"CPU per record", "x", ratio(r.cpuPerRecord, alone.cpuPerRecord))
	}
	return nil
}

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

// wide runs the keyed traffic on 3,000 partitions.
func (c *cluster) wide(ctx context.Context, s size, out *beside.Figures) error {
	narrow, err := c.baseline(ctx, s, s.rate, out)
	if err != nil {
		return err
	}
	if err := errors.Join(c.create(ctx, "wide", 3000), beside.AwaitQuiet(c.Nodes())); err != nil {
		return err
	}
	if _, err := c.run(ctx, load{"wide", keyedRate, s.warmup, 1}); err != nil {
		return err
	}
	r, err := c.reportLoad(ctx, "3000 partitions", load{"wide", s.rate, s.seconds, 1}, out)
	if err == nil {
		out.Add("3000 / 30 partitions: p99", "x", ratio(r.p99, narrow.p99))
	}
	return err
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
	out.Add(name+"share of a core", "%", 100*ratio(after-before, span))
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
	records, v := make([]*kgo.Record, s.idle), value()[:keyedRecordSize]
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
