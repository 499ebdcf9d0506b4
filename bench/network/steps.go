package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
)

// The names of the figures.
const (
	throughputRate   = "one partition, RF 3, acks=all"
	catchUpRate      = "catch-up of an empty replica"
	producerRate     = "producer in another zone, RF 1"
	consumerRate     = "consumer in another zone"
	replicatedName   = "acks=all, %d/s: %s"
	unreplicatedName = "unreplicated from another zone, %d/s: %s"
)

const smallRoundTrip = 10 * time.Millisecond

var latencyRates = []int{200, 1000}

// spread lets each broker lead a third of a topic's partitions.
var spread = [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}

// latency compares two writes that each cross the link once and return: one with acks=all from the
// leader's zone, and one to a single replica from another zone.
func (s *system) latency(ctx context.Context, c *cluster) error {
	for _, rate := range latencyRates {
		all, allErr := c.paced(ctx, c.leaderHost(), replicated, rate, s.window)
		single, singleErr := c.paced(ctx, c.clientHost(), unreplicated, rate, s.window)
		if err := errors.Join(allErr, singleErr); err != nil {
			return err
		}
		s.add(at(c.roundTrip, fmt.Sprintf(replicatedName, rate, "median")), "ms", all.quantile(0.5))
		s.add(at(c.roundTrip, fmt.Sprintf(replicatedName, rate, "p99")), "ms", all.quantile(0.99))
		s.add(at(c.roundTrip, fmt.Sprintf(unreplicatedName, rate, "median")), "ms", single.quantile(0.5))
		s.add(at(c.roundTrip, fmt.Sprintf(unreplicatedName, rate, "p99")), "ms", single.quantile(0.99))
	}
	return nil
}

func (s *system) throughput(ctx context.Context, c *cluster) error {
	rate, err := c.produceBulk(ctx, c.leaderHost(), allBrokers, s.producers, s.limit())
	if err == nil {
		s.add(at(c.roundTrip, throughputRate), "MB/s", rate)
	}
	return err
}

// catchUp gives broker 3 a replica of a large partition, and watches its files grow. A reassignment
// starts the same copy as a new disk does, but keeps the JVM warm.
func (s *system) catchUp(ctx context.Context, c *cluster) error {
	return c.withScratchTopic(ctx, firstBroker, func(topic string) error {
		if err := c.fill(ctx, topic, 0, -1, s.limit().total()+10); err != nil {
			return err
		}
		memory := beside.NewWarmMemory(s.limit().total())
		defer memory.Close()
		resp, err := ask[*kmsg.AlterPartitionAssignmentsResponse](ctx, c, &kmsg.AlterPartitionAssignmentsRequest{
			TimeoutMillis: 60_000, AllowReplicationFactorChange: true,
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
				{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 3}}}},
			},
		})
		if err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
			return err
		}
		defer c.startDuring()()
		var m *meter
		copied, total := 0, logBytes(c.Brokers[0], topic)
		err = until(ctx, "the copy", func() bool {
			grown := logBytes(c.Brokers[2], topic) - copied
			if grown <= 0 {
				return false
			}
			memory.Release(grown)
			if copied += grown; m == nil {
				m = newMeter(s.limit(), c.roundTrip)
			}
			if copied >= total { // the measurement ends early
				m.limit.window = 0
			}
			return !m.add(grown) || copied >= total
		})
		if err == nil && m.rate == 0 {
			err = errors.New("the copy was too short to measure; raise -mb")
		}
		if err == nil {
			s.add(at(c.roundTrip, catchUpRate), "MB/s", m.rate)
		}
		return err
	})
}

// logBytes is the size of a node's replica of a topic's first partition.
func logBytes(n *beside.Node, topic string) (bytes int) {
	segments, _ := filepath.Glob(filepath.Join(n.Data, topic+"-0", "*.log")) // the pattern is valid
	for _, path := range segments {
		if info, err := os.Stat(path); err == nil {
			bytes += int(info.Size())
		}
	}
	return bytes
}

func (s *system) remoteClients(ctx context.Context, c *cluster) error {
	produced, produceErr := c.produceBulk(ctx, c.clientHost(), firstBroker, 1, s.limit())
	consumed, consumeErr := c.consumeBulk(ctx, limit{s.window, 4 * s.megabytes})
	if err := errors.Join(produceErr, consumeErr); err != nil {
		return err
	}
	s.add(at(c.roundTrip, producerRate), "MB/s", produced)
	s.add(at(c.roundTrip, consumerRate), "MB/s", consumed)
	return nil
}

// smallWrites measures what replication costs if many writes arrive in each round trip, and none waits for it.
func (s *system) smallWrites(ctx context.Context, c *cluster) error {
	const rate = 10_000
	if err := c.create(ctx, "spread", 6, nil, spread...); err != nil {
		return err
	}
	cpu, err := c.cpuOf(func() error {
		_, err := c.paced(ctx, c.leaderHost(), "spread", rate, s.window,
			kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(inFlight))
		return err
	})
	if err == nil {
		s.add(at(c.roundTrip, "acks=1, 10,000/s: CPU time per record"), "µs", float64(cpu.Microseconds())/(rate*(c.pacedLeadIn()+s.window).Seconds()))
	}
	return err
}

// cpuOf returns the CPU time that the nodes use while f runs.
func (c *cluster) cpuOf(f func() error) (time.Duration, error) {
	before, beforeErr := beside.TotalCPU(c.Brokers)
	err := f()
	after, afterErr := beside.TotalCPU(c.Brokers)
	return after - before, errors.Join(beforeErr, err, afterErr)
}
