package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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
