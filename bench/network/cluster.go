package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// The topics that every cluster has. Broker 1 leads their one partition.
const replicated, unreplicated = "replicated", "unreplicated"

var allBrokers, firstBroker = []int32{1, 2, 3}, []int32{1}

// cluster is three nodes that are both broker and controller, on a network of their own. Node N runs
// on host N, and remote clients run on host 4.
type cluster struct {
	beside.Cluster
	network   *zones.Network
	admin     *kgo.Client
	roundTrip time.Duration
	during    string
	topics    map[string]bool
	scratch   int // counts the topics that are deleted after one measurement
}

func (c *cluster) leaderHost() *zones.Host { return c.network.Hosts[0] }
func (c *cluster) clientHost() *zones.Host { return c.network.Hosts[3] }

// start starts the cluster. The caller calls stop even if it fails.
func (c *cluster) start(ctx context.Context, s *system) (err error) {
	if c.network, err = zones.New(4); err != nil {
		return err
	}
	c.topics = map[string]bool{}
	c.Cluster = beside.Cluster{
		Dir: s.dir, Kind: s.kind, StaticQuorum: true, ClientOptions: []kgo.Opt{kgo.Dialer(c.leaderHost().Dial)},
		// Finished measurements must not fill the disk.
		Settings: []string{"min.insync.replicas=2", "log.segment.delete.delay.ms=100", "log.retention.check.interval.ms=5000"},
	}
	var members []beside.Member
	for _, id := range allBrokers {
		m := c.member(s, id)
		if err := errors.Join(os.MkdirAll(filepath.Dir(m.Log), 0o755), os.WriteFile(m.Log, nil, 0o644)); err != nil {
			return err
		}
		members = append(members, m)
	}
	if err := c.Launch(ctx, members...); err != nil {
		return err
	}
	if c.admin, err = c.client(c.leaderHost()); err != nil {
		return err
	}
	if s.kind.Name == "Ottla" {
		c.during = s.during
	}
	return errors.Join(c.create(ctx, replicated, 1, nil, allBrokers), c.create(ctx, unreplicated, 1, nil, firstBroker))
}

func (c *cluster) member(s *system, id int32) beside.Member {
	host := c.network.Hosts[id-1]
	ip := host.IP
	m := beside.Member{
		ID: id, Broker: ip + ":9092", Controller: ip + ":9093", Under: host.Prefix(),
		Log: filepath.Join(cmp.Or(s.logs, s.dir), fmt.Sprintf("%s-%d.log", s.kind.Name, id)),
	}
	if s.kind.Name == "Ottla" || s.kind.Name == pinned {
		for _, line := range s.settings {
			m.Settings = append(m.Settings, strings.ReplaceAll(line, "HOST", ip))
		}
	}
	return m
}

func (c *cluster) stop() {
	if c.admin != nil {
		c.admin.Close()
	}
	c.Stop()
	for _, n := range c.Brokers {
		_ = os.RemoveAll(n.Data) // so that its writeback does not slow the other systems
	}
	if c.network != nil {
		c.network.Close()
	}
}

// setRoundTrip changes the delay, and waits until the nodes have connected again. TCP keeps its
// estimates of a path for many seconds, so the old connections would distort the next figures.
func (c *cluster) setRoundTrip(ctx context.Context, roundTrip time.Duration) error {
	if roundTrip == c.roundTrip {
		return nil
	}
	if err := errors.Join(c.network.Set(zones.Link{RoundTrip: roundTrip}), c.network.ResetConnections()); err != nil {
		return err
	}
	c.roundTrip = roundTrip
	return c.awaitReplication(ctx, replicated, 1)
}

// awaitReplication writes one record with acks=all to each partition of a topic.
func (c *cluster) awaitReplication(ctx context.Context, topic string, partitions int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cl, err := c.client(c.leaderHost(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer cl.Close()
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: p})
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

// client returns a client on a host.
func (c *cluster) client(h *zones.Host, o ...kgo.Opt) (*kgo.Client, error) {
	return c.Client(append([]kgo.Opt{
		kgo.SeedBrokers(c.Brokers[0].Addr), kgo.Dialer(h.Dial), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
	}, o...)...)
}

func until(ctx context.Context, what string, holds func() bool) error {
	return beside.Until(ctx, what, 10*time.Millisecond, holds)
}

// Request implements kmsg.Requestor with ask.
func (c *cluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return ask[kmsg.Response](ctx, c, req)
}

// ask sends a request to broker 1. It uses a new connection, because an old one may have been reset.
func ask[R kmsg.Response](ctx context.Context, c *cluster, req kmsg.Request) (none R, err error) {
	cl, err := c.client(c.leaderHost())
	if err != nil {
		return none, err
	}
	defer cl.Close()
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return none, err
	}
	return resp.(R), nil
}

// create creates a topic unless it exists, and waits until it replicates. Its partitions take the
// lists of replicas in turn.
func (c *cluster) create(ctx context.Context, name string, partitions int, settings map[string]string, replicas ...[]int32) error {
	if c.topics[name] {
		return nil
	}
	t := beside.Topic{Name: name, Partitions: partitions, On: replicas, Settings: settings}
	if err := t.Create(ctx, c); err != nil {
		return err
	}
	c.topics[name] = true
	return c.awaitReplication(ctx, name, partitions)
}

// withScratchTopic calls f with a new topic of one partition, and deletes the topic afterwards.
func (c *cluster) withScratchTopic(ctx context.Context, replicas []int32, f func(topic string) error) error {
	c.scratch++
	topic := fmt.Sprint("scratch", c.scratch)
	if err := c.create(ctx, topic, 1, nil, replicas); err != nil {
		return err
	}
	return errors.Join(f(topic), c.delete(ctx, topic))
}

// delete deletes a topic, and waits until no broker has its first partition.
func (c *cluster) delete(ctx context.Context, topic string) error {
	req := &kmsg.DeleteTopicsRequest{TopicNames: []string{topic}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}, TimeoutMillis: 60_000}
	resp, err := ask[*kmsg.DeleteTopicsResponse](ctx, c, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("delete topic %s: %w", topic, err)
	}
	delete(c.topics, topic)
	return until(ctx, "the deletion of "+topic, func() bool {
		for _, n := range c.Brokers {
			if _, err := os.Stat(filepath.Join(n.Data, topic+"-0")); err == nil {
				return false
			}
		}
		return true
	})
}
