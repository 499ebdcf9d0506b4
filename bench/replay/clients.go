package main

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	liveInterval    = 10 * time.Millisecond
	liveRecordBytes = 8000
)

// liveLatencies produces with acks=all for a time, and returns how long each record took to a consumer. One
// that has not arrived a second after the end counts with its age.
func (r *run) liveLatencies(ctx context.Context, d time.Duration) ([]time.Duration, error) {
	topic := liveTopic
	if *sameTopic {
		topic = oldTopic
	}
	if err := r.client.Flush(ctx); err != nil {
		return nil, err
	}
	ends, err := kadm.NewClient(r.client).ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	consumer, err := r.cluster.Client(kgo.FetchMaxWait(500*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(ends[topic][0].Offset)}}))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()

	count, began := int(d/liveInterval), time.Now()
	age := func(i int) time.Duration { return time.Since(began) - time.Duration(i)*liveInterval }
	sent := make([]atomic.Int64, count)
	var producing sync.WaitGroup
	defer producing.Wait()
	producing.Go(func() {
		for i := range count {
			time.Sleep(-age(i))
			value := make([]byte, liveRecordBytes)
			binary.BigEndian.PutUint32(value, uint32(i))
			sent[i].Store(int64(time.Since(began)))
			r.client.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, nil)
		}
	})
	polling, cancel := context.WithTimeout(ctx, d+time.Second)
	defer cancel()
	var latencies []time.Duration
	for len(latencies) < count && polling.Err() == nil {
		consumer.PollFetches(polling).EachRecord(func(record *kgo.Record) {
			latencies = append(latencies, time.Since(began)-time.Duration(sent[binary.BigEndian.Uint32(record.Value)].Load()))
		})
	}
	for i := len(latencies); i < count; i++ {
		latencies = append(latencies, age(i))
	}
	return latencies, nil
}

func (r *run) reportLatencies(name string, latencies []time.Duration) {
	slices.Sort(latencies)
	r.out.Add(name+": live median", "ms", 1000*latencies[len(latencies)/2].Seconds())
	r.out.Add(name+": live p99", "ms", 1000*latencies[len(latencies)*99/100].Seconds())
}

// replay is a set of consumers with the default fetch sizes.
type replay struct {
	received atomic.Int64 // bytes, as they arrive
	clients  []*kgo.Client
	polling  sync.WaitGroup
}

// startReplay spreads the consumers evenly over the old topic. Each stops where the next has begun, whose
// records are in the page cache.
func (r *run) startReplay(ctx context.Context, consumers int) (*replay, error) {
	p := new(replay)
	records := int64(*oldMB) * 1e6 / oldRecordBytes
	for i := range int64(consumers) {
		share := records / int64(consumers)
		from := i / oldPartitions * share
		client, err := r.cluster.Client(kgo.SeedBrokers(r.cluster.Brokers[1].Addr), kgo.Dialer(p.dialer(r.client)), kgo.DialTLSConfig(nil),
			kgo.RequestTimeoutOverhead(2*time.Minute), kgo.FetchMaxWait(500*time.Millisecond),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{oldTopic: {int32(i % oldPartitions): kgo.NewOffset().At(from)}}))
		if err != nil {
			p.stop()
			return nil, err
		}
		p.clients = append(p.clients, client)
		p.polling.Go(func() {
			for left := share; left > 0; {
				fetches := client.PollFetches(ctx)
				if fetches.IsClientClosed() {
					return
				}
				left -= int64(fetches.NumRecords())
			}
			client.PauseFetchTopics(oldTopic)
		})
	}
	return p, nil
}

// dialer connects as another client does, and counts the bytes that arrive.
func (p *replay) dialer(like *kgo.Client) dialFunc {
	dial := like.OptValue(kgo.Dialer).(dialFunc)
	return func(ctx context.Context, network, host string) (net.Conn, error) {
		c, err := dial(ctx, network, host)
		if err != nil {
			return nil, err
		}
		return countingConn{c, &p.received}, nil
	}
}

type dialFunc = func(ctx context.Context, network, host string) (net.Conn, error)

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

func (p *replay) stop() {
	for _, client := range p.clients {
		p.polling.Go(client.Close)
	}
	p.polling.Wait()
}
