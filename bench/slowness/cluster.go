package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// cluster has one bottleneck for each of its loads. Node 1 is the controller and leads all topics, and the
// clients and the healthy follower run on its host. Each load has a slow follower on a host of its own,
// but all share one that stalls: a leader that most followers cannot reach would be demoted.
type cluster struct {
	scenario
	beside.Cluster // its brokers are the leader, the slow followers, and the healthy one
	followerKind   *beside.Kind
	loads          []*load

	network *zones.Network
	relay   *relay // nil unless the bottleneck is a stall
	client  *kgo.Client
}

func (c *cluster) logFile(name string) string {
	return filepath.Join(cmp.Or(*logs, c.Dir), fmt.Sprintf("%s-%s-%s.log", c.Kind.Name, c.name, name))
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
		l.slowest = c.Brokers[min(i+1, len(c.network.Hosts)-1)]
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
		if c.hasBystander {
			loads.Go(func() error { return l.runBystander(c) })
		}
	}
	return loads.Wait()
}

func (c *cluster) startNetwork() (err error) {
	hosts := 1
	if c.bottleneck == stall {
		hosts++
	} else {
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
	}
	return err
}

func (c *cluster) startNodes() (err error) {
	hosts := slices.Clone(c.network.Hosts)
	if c.replicas > 2 {
		hosts = append(hosts, hosts[0])
	}
	var members []beside.Member
	for i, host := range hosts {
		members = append(members, c.member(int32(i+1), host))
	}
	c.ClientOptions = []kgo.Opt{kgo.Dialer(hosts[0].Dial)}
	if err := c.Launch(context.Background(), members...); err != nil {
		return err
	}
	c.client, err = c.Client(kgo.SeedBrokers(c.Brokers[0].Addr))
	return err
}

func clientAddr(host *zones.Host, id int32) string { return fmt.Sprint(host.IP, ":", 9100+id) }
func brokerAddr(host *zones.Host, id int32) string { return fmt.Sprint(host.IP, ":", 9200+id) }

// member gives replication a listener of its own, so that a relay can stall it.
func (c *cluster) member(id int32, host *zones.Host) beside.Member {
	m := beside.Member{ID: id, Broker: clientAddr(host, id), Kind: c.followerKind, Under: host.Prefix(), Log: c.logFile(fmt.Sprint("node", id))}
	prefix := "CLIENTS://" + m.Broker + ",BROKERS://"
	listeners := prefix + brokerAddr(host, id)
	advertised := listeners
	if id == 1 {
		m.Kind = c.Kind
		m.Controller = host.IP + ":9093"
		listeners += ",CONTROLLER://" + m.Controller
		if c.relay != nil {
			advertised = prefix + c.relay.Addr().String()
		}
	}
	m.Settings = []string{
		"listeners=" + listeners, "advertised.listeners=" + advertised, "inter.broker.listener.name=BROKERS",
		"listener.security.protocol.map=CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
	}
	return m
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
	c.Stop()
	if c.network != nil {
		c.network.Close()
	}
	_ = os.RemoveAll(c.Dir) // the caller removes what is left
}

// prepare creates a load's topic.
func (c *cluster) prepare(l *load) error {
	replicas := []int32{1, l.slowest.ID, int32(len(c.Brokers))}[:c.replicas]
	t := beside.Topic{Name: l.topic, Partitions: 1, On: [][]int32{replicas}, Settings: map[string]string{"min.insync.replicas": fmt.Sprint(c.minISR)}}
	return retry(func(ctx context.Context) error {
		if err := t.Create(ctx, c.client.SeedBrokers()[0]); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		return nil
	})
}

// isrSize returns 0 if the leader gives no response.
func (c *cluster) isrSize(topic string) int {
	md, err := beside.Metadata(context.Background(), c.client.SeedBrokers()[0], topic)
	if err != nil || len(md.Topics[0].Partitions) == 0 {
		return 0
	}
	return len(md.Topics[0].Partitions[0].ISR)
}

// retry gives each attempt 30 s.
func retry(step func(context.Context) error) error {
	return beside.Retry(context.Background(), 200*time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		return step(ctx)
	})
}
