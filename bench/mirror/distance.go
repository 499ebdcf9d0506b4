package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

// farMirrorOf creates a topic at the source, and waits until a node on the far host mirrors it.
func (b *bench) farMirrorOf(ctx context.Context, prefix string) (n *node, topic string, err error) {
	if err := b.startSource(ctx); err != nil {
		return nil, "", err
	}
	if n, err = b.start(ctx, b.ottla, b.far); err != nil {
		return nil, "", err
	}
	topic = fmt.Sprint(prefix, n.ID)
	if err := b.source.create(ctx, topic, partitions); err != nil {
		return nil, "", err
	}
	if err := errors.Join(b.source.fill(ctx, partitions, partitions, topic), b.createMirror(b.source, n, topic)); err != nil {
		return nil, "", err
	}
	return n, topic, n.awaitRecords(ctx, partitions, topic)
}

// distance compares the mirror with one consumer on the far host. The mirror's time includes connecting.
func (b *bench) distance(ctx context.Context) error {
	const megabytes = 6 * partitions
	n, topic, err := b.farMirrorOf(ctx, "distance")
	if err != nil {
		return err
	}
	if err := errors.Join(b.mirror(n, "pause"), b.source.fill(ctx, partitions, megabytes*recordsPerMB, topic)); err != nil {
		return err
	}
	consumed, err := b.consumeFar(ctx, topic)
	if err != nil {
		return err
	}
	b.add(farConsumer, "MB/s", consumed)
	start := time.Now()
	if err := b.mirror(n, "resume"); err != nil {
		return err
	}
	if err := n.awaitRecords(ctx, partitions+megabytes*recordsPerMB, topic); err != nil {
		return err
	}
	b.add(farMirror, "MB/s", megabytes/time.Since(start).Seconds())
	return nil
}

type countingConn struct {
	net.Conn
	read *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	return n, err
}

// consumeFar returns the MB/s that a consumer reads from its sockets, since one response takes it many seconds.
func (b *bench) consumeFar(ctx context.Context, topic string) (float64, error) {
	const leadInBytes, window = 2_000_000, 4 * time.Second
	var read atomic.Int64
	cl, err := b.source.client(b.far, kgo.ConsumeTopics(topic), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := b.far.Dial(ctx, network, addr)
		return countingConn{conn, &read}, err
	}))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	go func() {
		for more := true; more; {
			more = cl.PollFetches(ctx).Err() == nil
		}
	}()
	err = beside.Until(ctx, "the consumer", 10*time.Millisecond, func() bool { return read.Load() >= leadInBytes })
	before, start := read.Load(), time.Now()
	time.Sleep(window)
	return float64(read.Load()-before) / 1e6 / time.Since(start).Seconds(), err
}

// lag times each record from when it was due at the source's producer until a consumer has it from the mirror.
func (b *bench) lag(ctx context.Context) error {
	const interval, leadIn = time.Millisecond, 3 * time.Second
	n, topic, err := b.farMirrorOf(ctx, "lag")
	if err != nil {
		return err
	}
	producer, err := b.source.client(b.near, kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer producer.Close()
	consumer, err := n.client(b.far, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
	if err != nil {
		return err
	}
	defer consumer.Close()
	count, start := int((leadIn+b.window)/interval), time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		value, first := beside.RecordValue(recordSize), kgo.AbortingFirstErrPromise(producer)
		for i := 0; i < count && ctx.Err() == nil; i++ {
			due := time.Duration(i) * interval
			time.Sleep(due - time.Since(start))
			key := binary.BigEndian.AppendUint64(nil, uint64(due))
			producer.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Key: key, Value: value}, first.Promise())
		}
		return first.Err()
	})
	var lags []float64
	group.Go(func() error {
		for got := 0; got < count; {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			now := time.Since(start)
			for r := range fetches.RecordsAll() {
				if due := time.Duration(binary.BigEndian.Uint64(r.Key)); due >= leadIn {
					lags = append(lags, (now-due).Seconds()*1000)
				}
				got++
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}
	slices.Sort(lags)
	b.add("80 ms, 1,000 records/s: median lag", "ms", lags[len(lags)/2])
	b.add(farLag, "ms", lags[len(lags)*99/100])
	return nil
}
