package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// layout is where and how the nodes of a cluster run.
type layout string

const (
	inZones     layout = "zones"
	withJournal layout = "journal"
	onLoopback  layout = "loopback"
)

// The topics that every cluster has. Broker 1 leads their one partition.
const replicated, unreplicated = "replicated", "unreplicated"

var allBrokers, firstBroker = []int32{1, 2, 3}, []int32{1}

// cluster is three nodes that are both broker and controller, on a network of their own. Node N runs
// on host N, and remote clients run on host 4. With onLoopback, everything runs on host 1.
type cluster struct {
	network   *zones.Network
	disk      zones.Disk
	nodes     []*beside.Node
	admin     *kgo.Client
	roundTrip time.Duration
	during    string
	topics    map[string]bool
	scratch   int // counts the topics that are deleted after one measurement
}

func (c *cluster) leaderHost() *zones.Host { return c.network.Hosts[0] }
func (c *cluster) clientHost() *zones.Host { return c.network.Hosts[3] }

// start starts the cluster. The caller calls stop even if it fails.
func (c *cluster) start(ctx context.Context, s *system, l layout) (err error) {
	if c.network, err = zones.New(4); err != nil {
		return err
	}
	c.topics = map[string]bool{}
	var formatting errgroup.Group
	for _, id := range allBrokers {
		n, err := c.newNode(s, l, id)
		if err != nil {
			return errors.Join(err, formatting.Wait())
		}
		c.nodes = append(c.nodes, n)
		formatting.Go(n.Format)
	}
	err = formatting.Wait()
	for _, n := range c.nodes {
		if err == nil && (l == withJournal || s.isKafka()) {
			err = c.disk.Do(n.Start)
		} else if err == nil {
			err = n.Start()
		}
	}
	if err != nil {
		return err
	}
	if c.admin, err = c.client(c.leaderHost()); err != nil {
		return err
	}
	err = until(ctx, "three brokers", func() bool {
		md, err := c.metadata(ctx)
		return err == nil && len(md.Brokers) == len(c.nodes)
	})
	if err != nil {
		return err
	}
	if s.kind.Name == "Ottla" {
		c.during = s.during
	}
	return errors.Join(c.create(ctx, replicated, 1, nil, allBrokers), c.create(ctx, unreplicated, 1, nil, firstBroker))
}

func (c *cluster) newNode(s *system, l layout, id int32) (*beside.Node, error) {
	host, ip := c.network.Hosts[id-1], func(id int32) string { return c.network.Hosts[id-1].IP }
	if l == onLoopback {
		host, ip = c.leaderHost(), func(id int32) string { return fmt.Sprint("127.0.0.", id) }
	}
	settings := []string{
		"process.roles=broker,controller", "controller.listener.names=CONTROLLER", "min.insync.replicas=2",
		fmt.Sprintf("controller.quorum.voters=1@%s:9093,2@%s:9093,3@%s:9093", ip(1), ip(2), ip(3)),
		fmt.Sprintf("listeners=PLAINTEXT://%s:9092,CONTROLLER://%[1]s:9093", ip(id)),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		// Finished measurements must not fill the disk.
		"log.segment.delete.delay.ms=100", "log.retention.check.interval.ms=5000",
	}
	if l == withJournal {
		settings = append(settings, "ottla.log.journal.enable=true")
	}
	if s.kind.Name == "Ottla" || s.kind.Name == pinned {
		for _, line := range s.settings {
			settings = append(settings, strings.ReplaceAll(line, "HOST", ip(id)))
		}
	}
	dir, logs := filepath.Join(s.dir, string(l)), cmp.Or(s.logs, s.dir)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(logs, 0o755)); err != nil {
		return nil, err
	}
	n, err := s.kind.NewNode(dir, id, ip(id)+":9092", settings)
	n.Under, n.Log = host.Prefix(), filepath.Join(logs, fmt.Sprintf("%s-%s-%d.log", s.kind.Name, l, id))
	return n, errors.Join(err, os.WriteFile(n.Log, nil, 0o644))
}

func (c *cluster) stop() {
	if c.admin != nil {
		c.admin.Close()
	}
	for _, n := range c.nodes {
		n.End(syscall.SIGKILL)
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
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.nodes[0].Addr), kgo.Dialer(h.Dial), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
	}, o...)...)
}

// until polls a condition for at most two minutes.
func until(ctx context.Context, what string, holds func() bool) error {
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if ctx.Err() != nil || time.Now().After(deadline) {
			return errors.Join(errors.New("gave up waiting for "+what), ctx.Err())
		}
	}
	return nil
}

// metadata asks broker 1.
func (c *cluster) metadata(ctx context.Context, topics ...string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &t})
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return req.RequestWith(ctx, c.admin.SeedBrokers()[0])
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
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicas[p%len(replicas)]})
	}
	for key, value := range settings {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	resp, err := ask[*kmsg.CreateTopicsResponse](ctx, c, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: 60_000})
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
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
		for _, n := range c.nodes {
			if _, err := os.Stat(filepath.Join(n.Data, topic+"-0")); err == nil {
				return false
			}
		}
		return true
	})
}

// quorum returns the leader and the epoch of the metadata quorum.
func (c *cluster) quorum(ctx context.Context) (leader, epoch int32, err error) {
	resp, err := ask[*kmsg.DescribeQuorumResponse](ctx, c, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}})
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("describe the quorum: %w", err)
	}
	p := resp.Topics[0].Partitions[0]
	return p.LeaderID, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)
}
