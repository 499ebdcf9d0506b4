// Package keyed is the load of many small records: twenty producers with a linger of 5 ms send keyed records
// of 500 bytes with acks=all at a fixed rate, and consumers read them.
package keyed

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

// RecordBytes is the size of a record's value.
const RecordBytes = 500

// The rates, in records per second. At Light, two cores have time to spare, also beside Kafka.
const (
	Light = 300
	Heavy = 2000
)

const (
	producerCount = 20
	// overloadLag is how far a load may fall behind before it is given up.
	overloadLag = 20 * time.Second
)

// ErrOverloaded ends a load that has fallen far behind.
var ErrOverloaded = errors.New("the cluster does not keep up")

// Load is one run with new clients. Each consumer reads every record.
type Load struct {
	Topic           string
	Rate, Consumers int
	// The consumers connect during LeadIn, which does not count.
	LeadIn, Window time.Duration
	Login          []kgo.Opt
}

// Cost is the result of a load. Latency runs from when a record was due until it was consumed.
type Cost struct {
	p50, p99     time.Duration
	cpuPerRecord time.Duration // of all nodes
}

// Report adds the cost to the figures.
func (r Cost) Report(name string, out *beside.Figures) {
	out.Add(name+": p50", "ms", 1000*r.p50.Seconds())
	out.Add(name+": p99", "ms", 1000*r.p99.Seconds())
	out.Add(name+": CPU per record", "ms", 1000*r.cpuPerRecord.Seconds())
}

// Run applies the load.
func (l Load) Run(ctx context.Context, c *beside.Cluster) (_ Cost, err error) {
	s := schedule{Load: l, cluster: c}
	producers := make([]*kgo.Client, producerCount)
	for i := range producers {
		producers[i], err = s.client(kgo.DefaultProduceTopic(l.Topic), kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return Cost{}, err
		}
		defer producers[i].Close()
		if err := connect(ctx, producers[i]); err != nil {
			return Cost{}, err
		}
	}
	s.begin = time.Now()
	return s.run(ctx, producers)
}

// connect writes to all brokers, so that no handshake or login delays a record that counts.
func connect(ctx context.Context, producer *kgo.Client) error {
	records := make([]*kgo.Record, 30)
	for i := range records {
		records[i] = &kgo.Record{Key: key(i)}
	}
	return producer.ProduceSync(ctx, records...).FirstErr()
}

func key(number int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(number)) }

func (l Load) recordsIn(d time.Duration) int { return int(d * time.Duration(l.Rate) / time.Second) }

// schedule says when each record of a load is due. A record's key is its number.
type schedule struct {
	Load
	cluster *beside.Cluster
	begin   time.Time
}

func (s schedule) due(i int) time.Time {
	return s.begin.Add(time.Duration(i) * time.Second / time.Duration(s.Rate))
}

func (s schedule) client(options ...kgo.Opt) (*kgo.Client, error) {
	return s.cluster.Client(append(options, s.Login...)...)
}

func (s schedule) run(ctx context.Context, producers []*kgo.Client) (Cost, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.LeadIn+s.Window+overloadLag, ErrOverloaded)
	defer cancel()
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return s.produce(running, producers) })
	latencies := make([][]time.Duration, s.Consumers)
	for i := range latencies {
		group.Go(func() (err error) {
			latencies[i], err = s.consume(running)
			return err
		})
	}
	time.Sleep(time.Until(s.begin.Add(s.LeadIn)))
	before, beforeErr := beside.TotalCPU(s.cluster.Nodes())
	err := group.Wait()
	after, afterErr := beside.TotalCPU(s.cluster.Nodes())
	if err := errors.Join(context.Cause(ctx), err, beforeErr, afterErr); err != nil {
		return Cost{}, err
	}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	return Cost{all[len(all)/2], all[len(all)*99/100], (after - before) / time.Duration(s.recordsIn(s.Window))}, nil
}

func (s schedule) produce(ctx context.Context, producers []*kgo.Client) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	value, done := beside.RecordValue(RecordBytes), func(_ *kgo.Record, err error) {
		if err != nil {
			cancel(err)
		}
	}
	for i := 0; i < s.recordsIn(s.LeadIn)+s.recordsIn(s.Window) && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(s.due(i))) // the rate
		producers[i%producerCount].Produce(ctx, &kgo.Record{Key: key(i), Value: value}, done)
	}
	for _, p := range producers {
		_ = p.Flush(ctx) // it fails only with ctx
	}
	return context.Cause(ctx)
}

func (s schedule) consume(ctx context.Context) ([]time.Duration, error) {
	consumer, err := s.client(kgo.ConsumeTopics(s.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(s.begin.UnixMilli())), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	counted := s.recordsIn(s.Window)
	latencies := make([]time.Duration, 0, counted)
	for len(latencies) < counted && ctx.Err() == nil {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if i := int(binary.BigEndian.Uint32(r.Key)); i >= s.recordsIn(s.LeadIn) {
				latencies = append(latencies, time.Since(s.due(i)))
			}
		})
	}
	return latencies, ctx.Err()
}
