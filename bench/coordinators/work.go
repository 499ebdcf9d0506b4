package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	producers  = 16
	committers = 64
	members    = 500
	// repeats is how often a failover or a rebalance runs. The first half warms up.
	repeats = 6
)

func (c *cluster) transactions(ctx context.Context) error {
	return c.inTurns(func(next func() bool) error {
		return parallel(producers, func(i int) error {
			client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers[0].Addr), kgo.TransactionalID(strconv.Itoa(i)), kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0))
			if err != nil {
				return err
			}
			defer client.Close()
			for err == nil && next() {
				err = cmp.Or(client.BeginTransaction(), client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 100))).FirstErr(), client.EndTransaction(ctx, kgo.TryCommit))
			}
			return err
		})
	}, func(rate, _ float64) { c.out.Add("transactions of one record, 16 producers", "1/s", rate) })
}

// commit commits one offset for one group after the other.
func (c *cluster) commit(next func() bool) error {
	var turn atomic.Int64
	return c.connected(committers, func(conn *beside.Conn) error {
		req := protocol.NewOffsetCommitRequest()
		req.Topics = []protocol.OffsetCommitRequestTopic{{Name: "t", Partitions: make([]protocol.OffsetCommitRequestPartition, 1)}}
		for next() {
			req.GroupId = strconv.Itoa(int(turn.Add(1)) % *groups)
			resp, err := beside.Ask[*protocol.OffsetCommitResponse](conn, 9, req, patience)
			if err == nil {
				err = kerr.FromCode(resp.Topics[0].Partitions[0].ErrorCode)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *cluster) commits(context.Context) error {
	return c.inTurns(c.commit, func(rate, cpu float64) {
		c.out.Add("offset commits, 64 connections", "1/s", rate)
		c.out.Add("CPU per offset commit", "µs", cpu)
	})
}

// moveCoordinator elects a node, and returns the time from its last NOT_COORDINATOR to its first success.
func (c *cluster) moveCoordinator(ctx context.Context, to *beside.Node) (time.Duration, error) {
	conn, err := beside.Dial(to.Addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if _, err := c.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{offsetsTopic: {0: {to.ID, 3 - to.ID}}}); err != nil {
		return 0, err
	}
	elected, began := make(chan error, 1), time.Now()
	go func() {
		_, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{offsetsTopic: {0: {}}})
		elected <- err
	}()
	err = retry(func() error {
		resp, err := beside.Ask[*protocol.OffsetFetchResponse](conn, 7, &protocol.OffsetFetchRequest{GroupId: "0"}, patience)
		if err != nil {
			return err
		}
		if resp.ErrorCode == kerr.NotCoordinator.Code {
			began = time.Now()
		}
		return kerr.FromCode(resp.ErrorCode)
	})
	return time.Since(began), cmp.Or(<-elected, err)
}

// report adds the warm runs of once, each in a turn of its own.
func (c *cluster) report(name string, once func(i int) (time.Duration, error)) error {
	for i := range repeats {
		c.out.Turn()
		took, err := once(i)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if i >= repeats/2 {
			c.out.Add(name, "ms", took.Seconds()*1000)
		}
	}
	return nil
}

func (c *cluster) failover(ctx context.Context) error {
	var created atomic.Int64
	if err := c.commit(func() bool { return created.Add(1) <= int64(*groups) }); err != nil {
		return err
	}
	err := c.report(fmt.Sprintf("loading %d groups", *groups), func(i int) (time.Duration, error) { return c.moveCoordinator(ctx, c.Brokers[(i+1)%2]) })
	memory, failure := c.Brokers[0].ResidentMB()
	c.out.Add("resident memory after loading", "MB", memory)
	return cmp.Or(err, failure)
}

func (c *cluster) rebalances(ctx context.Context) error {
	if _, err := c.admin.CreateTopic(ctx, members, 2, nil, "wide"); err != nil {
		return err
	}
	return c.report("500 members join until each has its partition", func(i int) (time.Duration, error) {
		var served atomic.Int64
		began := time.Now()
		err := c.connected(members, func(conn *beside.Conn) error { return join(conn, fmt.Sprint("wide-", i), &served) })
		return time.Since(began), err
	})
}

// join is a member of a consumer group. served counts the members that have exactly one partition.
func join(conn *beside.Conn, group string, served *atomic.Int64) error {
	type topic = protocol.ConsumerGroupHeartbeatRequestTopicPartitions
	req := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: group, MemberId: conn.LocalAddr().String(), RebalanceTimeoutMs: 60_000, SubscribedTopicNames: []string{"wide"}, TopicPartitions: []topic{},
	}
	var counted int64
	for began := time.Now(); served.Load() < members; time.Sleep(50 * time.Millisecond) {
		resp, err := beside.Ask[*protocol.ConsumerGroupHeartbeatResponse](conn, 1, req, patience-time.Since(began))
		if err == nil {
			err = kerr.FromCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
		before := counted
		req.MemberEpoch, req.TopicPartitions, counted = resp.MemberEpoch, req.TopicPartitions[:0], 0
		for _, t := range resp.Assignment.TopicPartitions { // a heartbeat with all fields always gets the assignment
			if req.TopicPartitions = append(req.TopicPartitions, topic(t)); len(t.Partitions) == 1 {
				counted = 1
			}
		}
		served.Add(counted - before)
	}
	return nil
}
