package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
// clients and the healthy follower run on its host. Each load has a slow follower on a host of its own,
// but all share one that stalls: a leader that most followers cannot reach would be demoted.
type cluster struct {
	scenario
	dir                string
	kind, followerKind *beside.Kind
	loads              []*load

	network *zones.Network
	relay   *relay         // nil unless the bottleneck is a stall
	nodes   []*beside.Node // the leader, the slow followers, and the healthy one
	client  *kgo.Client
}

func (c *cluster) logFile(name string) string {
	return filepath.Join(cmp.Or(*logs, c.dir), fmt.Sprintf("%s-%s-%s.log", c.kind.Name, c.name, name))
}

// start returns once the nodes and the producers are ready.
func (c *cluster) start() error {
	if err := c.startNetwork(); err != nil {
		return err
	}
	if err := c.startNodes(); err != nil {
		return err
	}
	for i, l := range c.loads {
		l.slowest = c.nodes[min(i+1, len(c.network.Hosts)-1)]
		if err := c.prepare(l); err != nil {
			return err
		}
		if err := l.start(c); err != nil {
			return fmt.Errorf("start %s (run with -logs to see its output): %w", l.topic, err)
		}
	}
	return nil
}

func (c *cluster) run() error {
	if c.relay != nil {
		time.AfterFunc(stallAfter, func() { c.relay.stall(stallTime) })
	}
	var loads errgroup.Group
	for _, l := range c.loads {
		loads.Go(func() error { return l.run(c) })
	}
	return loads.Wait()
}

func (c *cluster) startNetwork() (err error) {
	hosts := 1
	if c.bottleneck == stall {
		hosts++
	} else if c.replicas > 1 {
		hosts += len(c.loads)
	}
	c.network, err = zones.New(hosts)
	if err != nil {
		return err
	}
	switch c.bottleneck {
	case slowLink:
		err = c.network.Set(zones.Link{RoundTrip: time.Millisecond, Rate: c.rate})
	case stall:
		leader := c.network.Hosts[0]
		c.relay, err = startRelay(leader, brokerAddr(leader, 1))
	case slowDisk, quota:
	}
	return err
}

func (c *cluster) startNodes() (err error) {
	hosts := slices.Clone(c.network.Hosts)
	if c.replicas > 2 {
		hosts = append(hosts, hosts[0])
	}
	for i, host := range hosts {
		if err := c.startNode(int32(i+1), host); err != nil {
			return err
		}
	}
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.nodes[0].Addr), kgo.Dialer(hosts[0].Dial))
	if err != nil {
		return err
	}
	return retry(func(ctx context.Context) error {
		md, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client.SeedBrokers()[0])
		if err == nil && len(md.Brokers) < len(hosts) {
			err = fmt.Errorf("only %d of %d brokers have started", len(md.Brokers), len(hosts))
		}
		return err
	})
}

func clientAddr(host *zones.Host, id int32) string { return fmt.Sprint(host.IP, ":", 9100+id) }
func brokerAddr(host *zones.Host, id int32) string { return fmt.Sprint(host.IP, ":", 9200+id) }

func (c *cluster) settings(id int32, host *zones.Host) []string {
	controller := c.network.Hosts[0].IP + ":9093"
	roles := "broker"
	prefix := "CLIENTS://" + clientAddr(host, id) + ",BROKERS://"
	listeners := prefix + brokerAddr(host, id)
	advertised := listeners
	if id == 1 {
		roles += ",controller"
		listeners += ",CONTROLLER://" + controller
		if c.relay != nil {
			advertised = prefix + c.relay.Addr().String()
		}
	}
	return []string{
		"process.roles=" + roles, "listeners=" + listeners, "advertised.listeners=" + advertised,
		"controller.quorum.voters=1@" + controller, "controller.listener.names=CONTROLLER", "inter.broker.listener.name=BROKERS",
		"listener.security.protocol.map=CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
	}
}

func (c *cluster) startNode(id int32, host *zones.Host) error {
	kind := c.followerKind
	if id == 1 {
		kind = c.kind
	}
	n, err := kind.NewNode(c.dir, id, clientAddr(host, id), c.settings(id, host))
	if err == nil {
		err = n.Format()
	}
	if err != nil {
		return err
	}
	n.Under = host.Prefix()
	n.Log = c.logFile(fmt.Sprint("node", id))
	c.nodes = append(c.nodes, n)
	if c.bottleneck == slowDisk && id > 1 {
		return (&zones.Disk{WriteRate: c.rate}).Do(n.Start)
	}
	return n.Start()
}

func (c *cluster) stop() {
	for _, l := range c.loads {
		l.stop()
	}
	if c.relay != nil {
		_ = c.relay.Close()
	}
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
func (c *cluster) prepare(l *load) error {
	replicas := []int32{1, l.slowest.ID, int32(len(c.nodes))}[:c.replicas]
	if c.bottleneck == quota {
		err := retry(func(ctx context.Context) error {
			results, err := kadm.NewClient(c.client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &l.topic}},
				Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: float64(c.rate)}},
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
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new(fmt.Sprint(c.minISR))}},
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
