package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

// load is a kind of records.
type load struct {
	name  string
	size  int // bytes of a value
	codec kgo.CompressionCodec
}

var loads = []*load{
	{name: "1 KB records", size: 1000, codec: kgo.NoCompression()},
	{name: "200 B lz4 records", size: 200, codec: kgo.Lz4Compression()},
}

// createTopics creates topics one after the other and returns the median time in milliseconds.
func createTopics(ctx context.Context, s *server, n int) (float64, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	var times []float64
	for i := range n {
		begin := time.Now()
		if err := createTopic(ctx, cl, fmt.Sprintf("created-%d", i), 1); err != nil {
			return 0, err
		}
		times = append(times, float64(time.Since(begin).Microseconds())/1000)
	}
	return beside.Median(times), nil
}

func createTopic(ctx context.Context, cl *kgo.Client, name string, partitions int32) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, 1
	req.Topics = append(req.Topics, t)
	req.TimeoutMillis = 30_000
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	return err
}

// warmUps is how often the loads run before they count, so that Kafka's JIT compiler has seen them.
const warmUps = 3

// run produces and consumes so many MB of values.
func (l *load) run(ctx context.Context, s *server, megabytes, pass int) error {
	topic := fmt.Sprintf("load-%d-%d", l.size, pass)
	n := megabytes * 1_000_000 / l.size
	gb := float64(n*l.size) / 1e9
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(l.codec),
		kgo.MaxBufferedRecords(50_000), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := createTopic(ctx, cl, topic, 6); err != nil {
		return err
	}
	defer unix.Sync() // so that the next turn does not pay for the writeback
	for _, phase := range []struct {
		name string
		run  func() error
	}{
		{"produced", func() error { return l.produce(ctx, cl, n) }},
		{"consumed", func() error { return consume(ctx, s, topic, n) }},
	} {
		took, cpu, err := s.timed(phase.run)
		if err != nil {
			return err
		}
		if pass >= warmUps {
			s.out.Add(l.name+": "+phase.name, "MB/s", gb*1000/took.Seconds())
			s.out.Add(l.name+": CPU time per GB "+phase.name, "s/GB", cpu.Seconds()/gb)
		}
	}
	return nil
}

// timed runs fn, and returns its duration and the server's CPU time meanwhile.
func (s *server) timed(fn func() error) (took, cpu time.Duration, err error) {
	before, err := s.CPU()
	if err != nil {
		return 0, 0, err
	}
	begin := time.Now()
	if err := fn(); err != nil {
		return 0, 0, err
	}
	took = time.Since(begin)
	after, err := s.CPU()
	return took, after - before, err
}

func (l *load) produce(ctx context.Context, cl *kgo.Client, n int) error {
	values := l.values()
	failed := make(chan error, 1)
	for i := range n {
		cl.Produce(ctx, &kgo.Record{Value: values[i%len(values)]}, func(_ *kgo.Record, err error) {
			if err != nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// values are texts that compress to about a half.
func (l *load) values() [][]byte {
	r := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 500)
	for i := range words {
		words[i] = fmt.Sprintf("%x", r.Uint32())
	}
	out := make([][]byte, 1000)
	for i := range out {
		var b []byte
		for len(b) < l.size {
			b = append(append(b, words[r.IntN(len(words))]...), ' ')
		}
		out[i] = b[:l.size]
	}
	return out
}

func consume(ctx context.Context, s *server, topic string, n int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer cl.Close()
	for n > 0 {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			return err
		}
		n -= f.NumRecords()
	}
	return nil
}
