package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
)

// What is moved: so many partitions, of a MB each, from broker 2 to broker 3, at so many bytes a second.
const (
	moved    = 100
	moveRate = 5_000_000
)

// reassign moves partitions with a throttle, and measures how fast they are copied and what clients of other topics notice of it.
func (c *cluster) reassign(ctx context.Context, _ size, out *beside.Figures) error {
	if err := c.create(ctx, "moved", moved, []int32{1, 2}); err != nil {
		return err
	}
	if err := c.create(ctx, "beside", 6); err != nil {
		return err
	}
	if err := c.produce(ctx, "moved", moved); err != nil {
		return err
	}
	const rate, seconds = 500, moved * 1_000_000 / moveRate * 3 / 4
	p99 := func(times []time.Duration) float64 {
		return float64(times[int(0.99*float64(len(times)-1))].Microseconds()) / 1000
	}
	idle, err := c.paced(ctx, "beside", rate, seconds)
	if err != nil {
		return err
	}
	if err := c.throttle(ctx, "moved", moveRate); err != nil {
		return err
	}
	begin := time.Now()
	if err := c.move(ctx, "moved", []int32{1, 3}); err != nil {
		return err
	}
	type result struct {
		times []time.Duration
		err   error
	}
	beside := make(chan result, 1)
	go func() {
		times, err := c.paced(ctx, "beside", rate, seconds)
		beside <- result{times, err}
	}()
	err = c.until(ctx, "all partitions moved", func() (bool, error) {
		return c.all(ctx, func(p kmsg.MetadataResponseTopicPartition) bool {
			return !slices.Contains(p.Replicas, 2) && len(p.ISR) == 2
		}, "moved"), nil
	})
	took := time.Since(begin)
	during := <-beside
	if err == nil {
		err = during.err
	}
	if err != nil {
		return err
	}
	out.Add(fmt.Sprintf("%d partitions moved: copied, with a throttle of %.1f MB/s", moved, moveRate/1e6), "MB/s", moved*1.0/took.Seconds())
	out.Add("500 records a second: p99 until acknowledged, before", "ms", p99(idle))
	out.Add("the same while partitions are moved", "ms", p99(during.times))
	return nil
}

// throttle bounds what all brokers copy of a topic to replicas that are behind.
func (c *cluster) throttle(ctx context.Context, topic string, rate int) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	add := func(kind kmsg.ConfigResourceType, resource string, value string, keys ...string) {
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kind, resource
		for _, key := range keys {
			x := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			x.Name, x.Value = key, &value
			r.Configs = append(r.Configs, x)
		}
		req.Resources = append(req.Resources, r)
	}
	for _, b := range c.Brokers {
		add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(b.ID)), strconv.Itoa(rate), "leader.replication.throttled.rate", "follower.replication.throttled.rate")
	}
	add(kmsg.ConfigResourceTypeTopic, topic, "*", "leader.replication.throttled.replicas", "follower.replication.throttled.replicas")
	resp, err := req.RequestWith(ctx, c.admin)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("throttle %s: %w", r.ResourceName, err)
		}
	}
	return nil
}

// move gives all partitions of a topic the same replicas.
func (c *cluster) move(ctx context.Context, topic string, to []int32) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	t := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	t.Topic = topic
	for i := range moved {
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Partition, p.Replicas = int32(i), to
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics, req.TimeoutMillis = append(req.Topics, t), 60_000
	resp, err := req.RequestWith(ctx, c.admin)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return fmt.Errorf("move partition %d: %w", p.Partition, err)
		}
	}
	return nil
}
