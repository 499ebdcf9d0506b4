// Command transactions measures what a transaction, an abort and a fencing cost beside Apache Kafka, on
// disks whose fsyncs take more and more time.
//
// Three combined nodes have three replicas of each partition, and flush.messages is not set. One franz-go
// producer writes a record to each partition of a transaction in one round of requests, and then ends it.
// Its transactions follow each other at once, so each also pays for the markers of the one before, unless
// the figure says "after a pause". A fencing is the time in which a new producer gets its epoch while its
// predecessor has a transaction open. Each figure is the mean of one window.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

const (
	topic      = "transactions"
	partitions = 50
	// pause is long enough for the markers of a commit.
	pause = 30 * time.Millisecond
)

var (
	fsyncs = flag.String("fsyncs", "0,2ms,50ms", "how long an fsync takes, separated by commas; 0 is the machine's own disk")
	rounds = flag.Int("rounds", 3, "how often each figure is measured")
	window = flag.Duration("window", 500*time.Millisecond, "how long a load is repeated in each round")
	warmUp = flag.Duration("warm-up", 45*time.Second, "how long Kafka runs the loads first; Ottla gets a twentieth")
)

// load is one operation. run returns the time of the part that counts.
type load struct {
	name string
	run  func(context.Context, *system) (time.Duration, error)
}

var loads = []load{
	{"commit, 1 partition", transaction(1, kgo.TryCommit)},
	{"commit, 50 partitions", transaction(partitions, kgo.TryCommit)},
	{"commit after a pause, 1 partition", afterPause(transaction(1, kgo.TryCommit))},
	{"abort, 1 partition", transaction(1, kgo.TryAbort)},
	{"abort, 50 partitions", transaction(partitions, kgo.TryAbort)},
	{"fencing", fencing},
}

// system is a cluster of one kind.
type system struct {
	beside.Cluster
	disk     zones.Disk
	producer *kgo.Client
}

func main() { beside.Main(measure) }

func measure(dir string, k *beside.Kind, out *beside.Figures) error {
	durations, err := parseDurations(*fsyncs)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	s := &system{Cluster: beside.Cluster{Dir: dir, Kind: k, Settings: []string{"min.insync.replicas=2"}}}
	defer s.Stop()
	if err := s.start(ctx); err != nil {
		return err
	}
	defer s.producer.Close()
	if err := s.warmUp(ctx); err != nil {
		return err
	}
	for _, fsync := range durations {
		s.disk.SetFsync(fsync)
		for range *rounds {
			out.Turn()
			if err := s.round(ctx, fsync, out); err != nil {
				return err
			}
		}
	}
	return nil
}

func parseDurations(list string) (durations []time.Duration, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		d, err := time.ParseDuration(text)
		if err != nil {
			return nil, fmt.Errorf("-fsyncs: %w", err)
		}
		durations = append(durations, d)
	}
	return durations, nil
}

func (s *system) start(ctx context.Context) (err error) {
	members := beside.Combined(3)
	for i := range members {
		members[i].Around = s.disk.Do
	}
	if err := s.Launch(ctx, members...); err != nil {
		return err
	}
	if s.producer, err = s.newProducer("steady"); err != nil {
		return err
	}
	return beside.Topic{Name: topic, Partitions: partitions, Replicas: 3}.Create(ctx, s.producer)
}

func (s *system) newProducer(id string) (*kgo.Client, error) {
	return s.Client(kgo.TransactionalID(id), kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

func (s *system) warmUp(ctx context.Context) error {
	duration := *warmUp
	if s.Kind.Name != "Kafka" {
		duration /= 20
	}
	for end := time.Now().Add(duration); time.Now().Before(end); {
		for _, l := range loads {
			if _, err := s.repeat(ctx, l, 200*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *system) round(ctx context.Context, fsync time.Duration, out *beside.Figures) error {
	for _, l := range loads {
		mean, err := s.repeat(ctx, l, *window)
		if err != nil {
			return err
		}
		out.Add(fmt.Sprintf("fsync %v: %s", fsync, l.name), "ms", mean.Seconds()*1000)
	}
	return nil
}

// repeat returns the mean time of a load. The first run does not count, since it pays for the load before.
func (s *system) repeat(ctx context.Context, l load, duration time.Duration) (time.Duration, error) {
	var total, runs time.Duration
	_, err := l.run(ctx, s)
	for end := time.Now().Add(duration); err == nil && (runs == 0 || time.Now().Before(end)); runs++ {
		var took time.Duration
		took, err = l.run(ctx, s)
		total += took
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", l.name, err)
	}
	return total / runs, nil
}

func transaction(width int32, outcome kgo.TransactionEndTry) func(context.Context, *system) (time.Duration, error) {
	return func(ctx context.Context, s *system) (time.Duration, error) {
		began := time.Now()
		if err := begin(ctx, s.producer, width); err != nil {
			return 0, err
		}
		err := s.producer.EndTransaction(ctx, outcome)
		return time.Since(began), err
	}
}

func afterPause(run func(context.Context, *system) (time.Duration, error)) func(context.Context, *system) (time.Duration, error) {
	return func(ctx context.Context, s *system) (time.Duration, error) {
		time.Sleep(pause)
		return run(ctx, s)
	}
}

// begin opens a transaction with a record in each of the first partitions.
func begin(ctx context.Context, producer *kgo.Client, width int32) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	writes := kgo.AbortingFirstErrPromise(producer)
	for p := range width {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, 100)}, writes.Promise())
	}
	return errors.Join(producer.Flush(ctx), writes.Err())
}

func fencing(ctx context.Context, s *system) (time.Duration, error) {
	predecessor, err := s.newProducer("fenced")
	if err != nil {
		return 0, err
	}
	defer predecessor.Close()
	successor, err := s.newProducer("fenced")
	if err != nil {
		return 0, err
	}
	defer successor.Close()
	if err := errors.Join(begin(ctx, predecessor, 1), successor.Ping(ctx)); err != nil {
		return 0, err
	}
	began := time.Now()
	_, _, err = successor.ProducerID(ctx)
	return time.Since(began), err
}
