package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// cluster has one bottleneck for each of its loads. Node 1 is the controller and leads all topics, and the
// clients run on its host. With a slow link or disk, each load has a follower of its own.
type cluster struct {
	dir        string
	kind       *beside.Kind
	bottleneck bottleneck
	loads      []*load

	network *zones.Network
	nodes   []*beside.Node
	client  *kgo.Client
}

func (c *cluster) logFile(name string) string {
	return filepath.Join(cmp.Or(*logs, c.dir), fmt.Sprintf("%s-%s-%s.log", c.kind.Name, c.bottleneck, name))
}

func (c *cluster) run() error {
	defer c.stop()
	if err := c.start(); err != nil {
		return err
	}
	var loads errgroup.Group
	for i, l := range c.loads {
		slowest := c.nodes[min(i+1, len(c.nodes)-1)]
		if err := c.prepare(l, slowest.ID); err != nil {
			return errors.Join(err, loads.Wait())
		}
		loads.Go(func() error { return l.run(c, slowest) })
	}
	return loads.Wait()
}

func (c *cluster) start() (err error) {
	hosts := 1 + len(c.loads)
	if c.bottleneck == quota {
		hosts = 1
	}
	if c.network, err = zones.New(hosts); err != nil {
		return err
	}
	if c.bottleneck == slowLink {
		if err := c.network.Set(zones.Link{RoundTrip: time.Millisecond, Rate: rates[slowLink]}); err != nil {
			return err
		}
	}
	for i := range hosts {
		if err := c.startNode(i); err != nil {
			return err
		}
	}
	if c.client, err = kgo.NewClient(kgo.SeedBrokers(c.nodes[0].Addr), kgo.Dialer(c.network.Hosts[0].Dial)); err != nil {
		return err
	}
	return retry(func(ctx context.Context) error {
		md, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client.SeedBrokers()[0])
		if err == nil && len(md.Brokers) < hosts {
			err = fmt.Errorf("only %d of %d brokers have started", len(md.Brokers), hosts)
		}
		return err
	})
}

func (c *cluster) startNode(i int) error {
	host, leader := c.network.Hosts[i], c.network.Hosts[0]
	roles, listeners := "broker", "PLAINTEXT://"+host.IP+":9092"
	if host == leader {
		roles, listeners = "broker,controller", listeners+",CONTROLLER://"+host.IP+":9093"
	}
	n, err := c.kind.NewNode(c.dir, int32(i+1), host.IP+":9092", []string{
		"process.roles=" + roles, "listeners=" + listeners, "controller.quorum.voters=1@" + leader.IP + ":9093",
		"controller.listener.names=CONTROLLER", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
	})
	if err == nil {
		err = n.Format()
	}
	if err != nil {
		return err
	}
	n.Under, n.Log = host.Prefix(), c.logFile(fmt.Sprint("node", n.ID))
	c.nodes = append(c.nodes, n)
	if c.bottleneck == slowDisk && host != leader {
		return (&zones.Disk{WriteRate: rates[slowDisk]}).Do(n.Start)
	}
	return n.Start()
}

func (c *cluster) stop() {
	if c.client != nil {
		c.client.Close()
	}
	for _, n := range c.nodes {
		n.End(syscall.SIGKILL)
	}
	if c.network != nil {
		c.network.Close()
	}
	_ = os.RemoveAll(c.dir) // the caller removes what is left
}

// prepare creates a load's topic, and the quota of its client id.
func (c *cluster) prepare(l *load, follower int32) error {
	replicas := []int32{1, follower}
	if c.bottleneck == quota {
		replicas = replicas[:1]
		err := retry(func(ctx context.Context) error {
			results, err := kadm.NewClient(c.client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &l.topic}},
				Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: float64(rates[quota])}},
			}})
			if err != nil {
				return err
			}
			return results[0].Err
		})
		if err != nil {
			return err
		}
	}
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: l.topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}}
	return retry(func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.client.SeedBrokers()[0])
		if err == nil && resp.Topics[0].ErrorCode != kerr.TopicAlreadyExists.Code {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		return err
	})
}

// isrSize returns 0 if the leader gives no response.
func (c *cluster) isrSize(topic string) int {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	md, err := req.RequestWith(ctx, c.client.SeedBrokers()[0])
	if err != nil || len(md.Topics[0].Partitions) == 0 {
		return 0
	}
	return len(md.Topics[0].Partitions[0].ISR)
}

// retry repeats a step for up to five minutes, which many JVMs need to start on a small machine.
func retry(step func(context.Context) error) error {
	for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		err := step(ctx)
		if cancel(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
