package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

const keyedProducers, keyedRecordSize = 20, 500

// partitions runs keyed traffic on 30 partitions, first alone and then beside idle partitions.
func (c *cluster) partitions(ctx context.Context, s size, out *beside.Figures) error {
	if err := c.create(ctx, "keyed", 30); err != nil {
		return err
	}
	if _, _, err := c.keyed(ctx, "keyed", 2000, s.warmup); err != nil {
		return err
	}
	for _, idle := range []int{0, s.idle} {
		for left := idle; left > 0; left -= 2500 {
			if err := c.create(ctx, fmt.Sprint("idle", left), min(left, 2500)); err != nil {
				return err
			}
		}
		if err := c.quiet(ctx); err != nil {
			return err
		}
		for _, rate := range []int{2000, 100} {
			if err := c.reportKeyed(ctx, fmt.Sprintf("30 busy, %d idle", idle), "keyed", rate, s, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// wide runs the same traffic on 3,000 partitions.
func (c *cluster) wide(ctx context.Context, s size, out *beside.Figures) error {
	if err := errors.Join(c.create(ctx, "wide", 3000), c.quiet(ctx)); err != nil {
		return err
	}
	if _, _, err := c.keyed(ctx, "wide", 2000, s.warmup); err != nil {
		return err
	}
	return c.reportKeyed(ctx, "3000 busy", "wide", 2000, s, out)
}

// quiet waits until the brokers have created their logs: for two minutes, or until they are nearly idle.
func (c *cluster) quiet(ctx context.Context) error {
	for range 120 {
		before, err := c.cpu()
		time.Sleep(time.Second) // the sampling interval
		after, _ := c.cpu()
		if err != nil || ctx.Err() != nil || after-before < 100*time.Millisecond {
			break
		}
	}
	unix.Sync()
	return ctx.Err()
}

func (c *cluster) reportKeyed(ctx context.Context, name, topic string, rate int, s size, out *beside.Figures) error {
	times, cpu, err := c.keyed(ctx, topic, rate, s.seconds)
	if err != nil {
		return err
	}
	name = fmt.Sprintf("%s, %d records/s: ", name, rate)
	out.Add(name+"end-to-end p50", "ms", 0, 1000*times[len(times)/2].Seconds())
	out.Add(name+"end-to-end p99", "ms", 0, 1000*times[len(times)*99/100].Seconds())
	out.Add(name+"CPU per record", "µs", 0, float64(cpu.Microseconds())/float64(len(times)))
	return nil
}

// keyed sends keyed records from many producers to one consumer. It returns the sorted times from
// when each record was due until it was consumed, and the cluster's CPU time. The first second,
// in which the clients connect, does not count.
func (c *cluster) keyed(ctx context.Context, topic string, rate, seconds int) (times []time.Duration, cpu time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	consumer, err := c.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(time.Now().UnixMilli())), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return nil, 0, err
	}
	defer consumer.Close()
	producers := make([]*kgo.Client, keyedProducers)
	for i := range producers {
		if producers[i], err = c.client(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression())); err != nil {
			return nil, 0, err
		}
		defer producers[i].Close()
	}
	begin, v := time.Now(), value()[:keyedRecordSize]
	due := func(i int) time.Time { return begin.Add(time.Duration(i) * time.Second / time.Duration(rate)) }
	go func() {
		for i := 0; i < rate*(seconds+1) && ctx.Err() == nil; i++ {
			time.Sleep(time.Until(due(i))) // the rate
			producers[i%keyedProducers].Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint32(nil, uint32(i)), Value: v}, func(_ *kgo.Record, err error) {
				if err != nil {
					cancel(err)
				}
			})
		}
	}()
	var before time.Duration
	for len(times) < rate*seconds && ctx.Err() == nil && err == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if i := int(binary.BigEndian.Uint32(r.Key)); i >= rate {
				if times = append(times, time.Since(due(i))); len(times) == 1 {
					before, err = c.cpu()
				}
			}
		})
	}
	after, afterErr := c.cpu()
	slices.Sort(times)
	return times, after - before, errors.Join(err, afterErr, context.Cause(ctx))
}
