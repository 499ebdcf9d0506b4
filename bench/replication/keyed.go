package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

const (
	keyedProducers  = 20
	keyedRecordSize = 500
	keyedRate       = 2000
	// overloadLag is how far a load may fall behind before it is given up.
	overloadLag = 20 * time.Second
)

var errOverloaded = errors.New("the cluster does not keep up")

// load is keyed traffic from many producers. Each consumer reads all of it.
type load struct {
	topic                    string
	rate, seconds, consumers int
}

// cost is the result of a load. Latency runs from when a record was due until it was consumed.
type cost struct {
	p50, p99     time.Duration
	cpuPerRecord time.Duration // of the whole cluster
}

func (r cost) report(name string, out *beside.Figures) {
	out.Add(name+": p50", "ms", 1000*r.p50.Seconds())
	out.Add(name+": p99", "ms", 1000*r.p99.Seconds())
	out.Add(name+": CPU per record", "µs", 1e6*r.cpuPerRecord.Seconds())
}

func ratio(a, b time.Duration) float64 { return a.Seconds() / b.Seconds() }

func (c *cluster) reportLoad(ctx context.Context, name string, l load, out *beside.Figures) (cost, error) {
	out.Turn()
	r, err := c.run(ctx, l)
	if err == nil {
		r.report(fmt.Sprintf("%s, %d/s", name, l.rate), out)
	}
	return r, err
}

// run applies a load. Its first second, in which the clients connect, does not count.
func (c *cluster) run(ctx context.Context, l load) (cost, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(l.seconds)*time.Second+overloadLag, errOverloaded)
	defer cancel()
	group, running := errgroup.WithContext(ctx)
	s := schedule{l, time.Now()}
	group.Go(func() error { return c.produceKeyed(running, s) })
	latencies := make([][]time.Duration, l.consumers)
	for i := range latencies {
		group.Go(func() (err error) {
			latencies[i], err = c.consumeKeyed(running, s)
			return err
		})
	}
	time.Sleep(time.Until(s.due(l.rate))) // the first second
	before, beforeErr := c.cpu()
	err := group.Wait()
	after, afterErr := c.cpu()
	if err := errors.Join(context.Cause(ctx), err, beforeErr, afterErr); err != nil {
		return cost{}, err
	}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	return cost{all[len(all)/2], all[len(all)*99/100], (after - before) / time.Duration(l.rate*l.seconds)}, nil
}

// schedule says when each record of a load is due. A record's key is its number.
type schedule struct {
	load
	begin time.Time
}

func (s schedule) due(i int) time.Time {
	return s.begin.Add(time.Duration(i) * time.Second / time.Duration(s.rate))
}

func (c *cluster) produceKeyed(ctx context.Context, s schedule) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	producers := make([]*kgo.Client, keyedProducers)
	for i := range producers {
		producers[i], err = c.Client(kgo.DefaultProduceTopic(s.topic), kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return err
		}
		defer producers[i].Close()
	}
	v, done := value()[:keyedRecordSize], func(_ *kgo.Record, err error) {
		if err != nil {
			cancel(err)
		}
	}
	for i := 0; i < s.rate*(s.seconds+1) && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(s.due(i))) // the rate
		producers[i%keyedProducers].Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint32(nil, uint32(i)), Value: v}, done)
	}
	for _, p := range producers {
		_ = p.Flush(ctx) // it fails only with ctx
	}
	return context.Cause(ctx)
}

func (c *cluster) consumeKeyed(ctx context.Context, s schedule) ([]time.Duration, error) {
	consumer, err := c.Client(kgo.ConsumeTopics(s.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(s.begin.UnixMilli())), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	latencies := make([]time.Duration, 0, s.rate*s.seconds)
	for len(latencies) < s.rate*s.seconds && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if i := int(binary.BigEndian.Uint32(r.Key)); i >= s.rate {
				latencies = append(latencies, time.Since(s.due(i)))
			}
		})
	}
	return latencies, ctx.Err()
}
