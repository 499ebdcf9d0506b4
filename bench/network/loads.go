package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

const (
	recordSize = 1000
	// inFlight is the default of max.in.flight.requests.per.connection.
	inFlight = 5
	// consumedPartitions of 1 MB each make up one Fetch response.
	consumedPartitions = 16
	// loadTimeout bounds each load.
	loadTimeout = 2 * time.Minute
)

// latencies is a sorted list.
type latencies []time.Duration

// quantile is in milliseconds.
func (l latencies) quantile(q float64) float64 { return milliseconds(l[int(q*float64(len(l)-1))]) }

// paced sends single records, by default with acks=all, at a fixed rate, to the partitions of a topic in turn. It
// returns the time from each send to its acknowledgement, without those of a short lead-in.
func (c *cluster) paced(ctx context.Context, from *zones.Host, topic string, rate int, window time.Duration, o ...kgo.Opt) (times latencies, err error) {
	ctx, cancel := context.WithTimeout(ctx, window+loadTimeout)
	defer cancel()
	cl, err := c.client(from, append(o, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	value := beside.RecordValue(recordSize)
	if err := cl.ProduceSync(ctx, &kgo.Record{Value: value}, &kgo.Record{Value: value}, &kgo.Record{Value: value}).FirstErr(); err != nil {
		return nil, err
	}
	defer c.startDuring()()
	var mu sync.Mutex
	var failure error
	leadIn, start := c.pacedLeadIn(), time.Now()
	for due := time.Duration(0); due < leadIn+window && ctx.Err() == nil; due += time.Second / time.Duration(rate) {
		time.Sleep(due - time.Since(start))
		sent, counts := time.Now(), due >= leadIn
		cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failure = err
			} else if counts {
				times = append(times, time.Since(sent))
			}
		})
	}
	err = cl.Flush(ctx)
	mu.Lock()
	defer mu.Unlock()
	if err = errors.Join(err, failure, ctx.Err()); err != nil {
		return nil, err
	}
	slices.Sort(times)
	return times, nil
}

func (c *cluster) pacedLeadIn() time.Duration { return 100*time.Millisecond + 6*c.roundTrip }

// limit ends a transfer after a time or a volume, whichever comes first.
type limit struct {
	window    time.Duration
	megabytes int
}

// total is the most MB that a meter lets pass, with its lead-in.
func (l limit) total() int { return l.megabytes * 3 / 2 }

// meter measures the rate of a transfer, after a lead-in in which TCP opens its window. The
// measurement starts and ends with a completion, so large or batched completions do not bias it.
type meter struct {
	mu            sync.Mutex
	leadIn, limit limit
	since         time.Time
	bytes         int
	rate          float64 // MB/s, once the measurement has ended
	measuring     bool
}

func newMeter(l limit, roundTrip time.Duration) *meter {
	return &meter{leadIn: limit{200*time.Millisecond + 20*roundTrip, l.total() - l.megabytes}, limit: l, since: time.Now()}
}

// add counts a completion, and reports whether the transfer has to go on.
func (m *meter) add(bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes += bytes
	elapsed := time.Since(m.since)
	reached := func(l limit) bool { return elapsed >= l.window || m.bytes >= l.megabytes*1e6 }
	switch {
	case !m.measuring && reached(m.leadIn):
		m.measuring, m.since, m.bytes = true, time.Now(), 0
	case m.measuring && m.rate == 0 && reached(m.limit):
		m.rate = float64(m.bytes) / 1e6 / elapsed.Seconds()
	}
	return m.rate == 0
}

// pump is a load of one encoded request, which costs the client almost no CPU time.
type pump struct {
	from               *zones.Host
	frame              []byte
	connections, depth int
	// handle checks a response, and reports whether the load goes on.
	handle func(response []byte) (more bool, err error)
}

var errDone = errors.New("the load is complete")

// run sends the request to broker 1 over and over, with depth requests in flight on each connection.
func (p pump) run(ctx context.Context, c *cluster) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for range p.connections {
		group.Go(func() error {
			conn, err := p.from.Dial(ctx, "tcp", c.Brokers[0].Addr)
			if err != nil {
				return err
			}
			// A reset keeps the unsent requests from loading the link afterwards.
			_ = conn.(*net.TCPConn).SetLinger(0)
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			slots := make(chan struct{}, p.depth)
			group.Go(func() error { return p.receive(conn, slots) })
			for {
				select {
				case slots <- struct{}{}:
				case <-ctx.Done():
					return ctx.Err()
				}
				if _, err := conn.Write(p.frame); err != nil {
					return err
				}
			}
		})
	}
	if err := group.Wait(); !errors.Is(err, errDone) {
		return err
	}
	return nil
}

func (p pump) receive(conn io.Reader, slots chan struct{}) error {
	var buffer []byte
	for {
		var size uint32
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			return err
		}
		buffer = slices.Grow(buffer[:0], int(size))[:size]
		if _, err := io.ReadFull(conn, buffer); err != nil {
			return err
		}
		<-slots
		if more, err := p.handle(buffer); err != nil {
			return err
		} else if !more {
			return errDone
		}
	}
}

// producer returns a load of 1 MB batches. It calls acknowledged for each.
func producer(from *zones.Host, topic string, partition int32, acks int16, connections int, acknowledged func(bytes int) bool) pump {
	return pump{from, beside.LargeProduce(topic, partition, acks), connections, inFlight, func(response []byte) (bool, error) {
		return acknowledged(beside.LargeProduceBytes), beside.CheckLargeProduce(response)
	}}
}

// produceBulk writes to a new partition with acks=all, and returns the MB/s.
func (c *cluster) produceBulk(ctx context.Context, from *zones.Host, replicas []int32, connections int, l limit) (rate float64, err error) {
	err = c.withScratchTopic(ctx, replicas, func(topic string) error {
		memory := beside.NewWarmMemory(len(replicas) * l.total())
		defer memory.Close()
		defer c.startDuring()()
		m := newMeter(l, c.roundTrip)
		defer func() { rate = m.rate }()
		return producer(from, topic, 0, -1, connections, func(bytes int) bool {
			memory.Release(len(replicas) * bytes)
			return m.add(bytes)
		}).run(ctx, c)
	})
	return rate, err
}

// fill writes at least so many MB to a partition of broker 1.
func (c *cluster) fill(ctx context.Context, topic string, partition int32, acks int16, megabytes int) error {
	p := producer(c.leaderHost(), topic, partition, acks, 1, func(int) bool { megabytes--; return megabytes > 0 })
	p.depth = min(p.depth, megabytes)
	return p.run(ctx, c)
}

const fetchVersion = 11

// largeFetch returns a framed Fetch request with a consumer's default sizes. Its response has 1 MB
// from each of consumedPartitions.
func (c *cluster) largeFetch(ctx context.Context) ([]byte, error) {
	const topic = "consumed"
	exists := c.topics[topic]
	if err := c.create(ctx, topic, consumedPartitions, nil, firstBroker); err != nil {
		return nil, err
	}
	t := kmsg.FetchRequestTopic{Topic: topic}
	for p := range int32(consumedPartitions) {
		if !exists {
			if err := c.fill(ctx, topic, p, -1, 1); err != nil {
				return nil, err
			}
		}
		t.Partitions = append(t.Partitions, kmsg.FetchRequestTopicPartition{
			Partition: p, FetchOffset: 1, CurrentLeaderEpoch: -1, LogStartOffset: -1, PartitionMaxBytes: 1 << 20,
		})
	}
	req := kmsg.FetchRequest{Version: fetchVersion, ReplicaID: -1, MinBytes: 1, MaxBytes: 50 << 20, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{t}}
	return kmsg.NewRequestFormatter().AppendRequest(nil, &req, 1), nil
}

// consumeBulk fetches from another zone, and returns the MB/s.
func (c *cluster) consumeBulk(ctx context.Context, l limit) (float64, error) {
	frame, err := c.largeFetch(ctx)
	if err != nil {
		return 0, err
	}
	defer c.startDuring()()
	m := newMeter(l, c.roundTrip)
	err = pump{c.clientHost(), frame, 1, 1, func(response []byte) (bool, error) {
		resp := kmsg.FetchResponse{Version: fetchVersion}
		if err := resp.ReadFrom(response[4:]); err != nil || len(resp.Topics) == 0 {
			return false, errors.Join(errors.New("a Fetch returned no topic"), err)
		}
		bytes := 0
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return false, kerr.ErrorForCode(p.ErrorCode)
			}
			if len(p.RecordBatches) >= beside.LargeProduceBytes {
				bytes += beside.LargeProduceBytes
			}
		}
		return m.add(bytes), nil
	}}.run(ctx, c)
	return m.rate, err
}
