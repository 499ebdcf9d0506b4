package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

const (
	soakRoundTrip  = 80 * time.Millisecond
	soakLoss       = 0.01
	soakTopic      = "soak"
	soakPartitions = 6
)

// The events that the soak counts, and that must not happen.
const (
	demotions       = "soak: demotions"
	fencings        = "soak: fencings"
	quorumElections = "soak: quorum elections"
	leaderElections = "soak: partition leader elections"
	lostRecords     = "soak: lost records"
)

// runSoak saturates the lossy links between the brokers in both directions.
func (s *system) runSoak(ctx context.Context, c *cluster) error {
	retention := map[string]string{"segment.bytes": "67108864", "retention.bytes": "268435456"}
	if err := c.create(ctx, soakTopic, soakPartitions, retention, spread...); err != nil {
		return err
	}
	before, err := c.countEvents(ctx)
	if err != nil {
		return err
	}
	if err := c.network.Set(zones.Link{RoundTrip: soakRoundTrip, Loss: soakLoss, Rate: int64(s.soakMbit) * 1e6 / 8}); err != nil {
		return err
	}
	var acknowledged, lost atomic.Int64
	var group errgroup.Group
	start := time.Now()
	for p := range int32(soakPartitions) {
		group.Go(func() error {
			written, missing, err := c.soakPartition(ctx, p, s.soak)
			acknowledged.Add(written)
			lost.Add(missing)
			return err
		})
	}
	loadErr := group.Wait()
	s.add("soak: acknowledged, of three leaders", "MB/s", float64(acknowledged.Load())*recordSize/1e6/time.Since(start).Seconds())
	after, err := c.countEvents(ctx)
	for i, e := range after {
		s.add(e.name, "", float64(e.count-before[i].count))
	}
	s.add(lostRecords, "", float64(lost.Load()))
	return errors.Join(loadErr, err)
}

// soakPartition writes numbered records as fast as they are acknowledged, while a consumer checks
// them. Both run in the zone of the preferred leader.
func (c *cluster) soakPartition(ctx context.Context, partition int32, length time.Duration) (acknowledged, lost int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, length+loadTimeout)
	defer cancel()
	cl, err := c.client(c.network.Hosts[int(partition)%len(spread)],
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(8000),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{soakTopic: {partition: kgo.NewOffset().At(1)}}))
	if err != nil {
		return 0, 0, err
	}
	defer cl.Close()
	var next, seen atomic.Int64 // the number after the last one consumed; how many were consumed in order
	go func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if number := int64(binary.BigEndian.Uint64(r.Key)); number >= next.Load() {
					seen.Add(1)
					next.Store(number + 1)
				}
			})
		}
	}()
	defer cancel() // ends the consumer before the client closes
	var acks atomic.Int64
	var failure atomic.Pointer[error]
	value := beside.RecordValue(recordSize)
	for number, end := uint64(0), time.Now().Add(length); time.Now().Before(end) && ctx.Err() == nil; number++ {
		r := &kgo.Record{Topic: soakTopic, Partition: partition, Key: binary.BigEndian.AppendUint64(nil, number), Value: value}
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.CompareAndSwap(nil, &err)
			} else {
				acks.Add(1)
			}
		})
	}
	if err = cl.Flush(ctx); failure.Load() != nil {
		err = fmt.Errorf("produce to partition %d: %w", partition, *failure.Load())
	}
	acknowledged = acks.Load()
	err = errors.Join(err, until(ctx, "the consumer", func() bool { return next.Load() >= acknowledged }))
	return acknowledged, max(acknowledged-seen.Load(), 0), err
}

type eventCount struct {
	name  string
	count int
}

// countEvents returns counters that only grow: epochs from the cluster, and lines of Ottla's logs.
func (c *cluster) countEvents(ctx context.Context) ([]eventCount, error) {
	_, quorumEpoch, err := beside.QuorumLeader(ctx, c)
	if err != nil {
		return nil, err
	}
	leaderEpochs := 0
	err = until(ctx, "the metadata of "+soakTopic, func() bool {
		md, err := c.metadata(ctx, soakTopic)
		if err != nil || len(md.Topics[0].Partitions) == 0 {
			return false
		}
		for _, p := range md.Topics[0].Partitions {
			leaderEpochs += int(p.LeaderEpoch)
		}
		return true
	})
	var logs []byte
	for _, n := range c.Brokers {
		text, readErr := os.ReadFile(n.Log)
		logs, err = slices.Concat(logs, text), errors.Join(err, readErr)
	}
	lines := func(message string) int { return bytes.Count(logs, []byte(message)) }
	if lines("Unfenced broker") == 0 {
		err = errors.Join(err, errors.New("the nodes' logs lack the controller's INFO lines, so fencings cannot be counted"))
	}
	if err != nil {
		return nil, err
	}
	return []eventCount{
		{demotions, lines("Demoted a sick broker")},
		{fencings, lines("Fenced broker")},
		{quorumElections, int(quorumEpoch)},
		{leaderElections, leaderEpochs},
		{"soak: ISR shrinks", lines("Shrank ISR")},
		{"soak: warnings and errors in the logs", lines("WARN") + lines("ERROR")},
	}, nil
}
