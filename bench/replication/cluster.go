package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
)

// cluster is a controller and three brokers, with Kafka's defaults.
type cluster struct {
	beside.Cluster
	warm      bool // throughput has had its warm-up
	admin     *kgo.Client
	topics    []string     // that were made
	baselines map[int]cost // by rate; nil before the warm-up

	profileAddrs []string // the brokers' HTTP listeners, if a step needs them
}

func start(ctx context.Context, dir string, k *beside.Kind, s size, settings ...string) (c *cluster, err error) {
	c = &cluster{Cluster: beside.Cluster{
		Dir: dir, Kind: k, Settings: append([]string{"default.replication.factor=3", "min.insync.replicas=2"}, settings...),
		ClientOptions: []kgo.Opt{kgo.DialTimeout(time.Second)},
	}}
	if s.tls {
		if _, err := c.UseTLS(); err != nil {
			return nil, err
		}
	}
	members := beside.Separate(1, 3)
	if k.Name != "Kafka" && strings.Contains(s.steps, "calls") {
		for i := range 3 {
			members[1+i].HTTP = beside.FreePort
		}
	}
	err = c.Launch(ctx, members...)
	if err == nil {
		c.admin, err = c.Client()
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	for _, b := range c.Brokers {
		if b.HTTP != "" {
			c.profileAddrs = append(c.profileAddrs, b.HTTP)
		}
	}
	return c, nil
}

func (c *cluster) stop() {
	c.admin.Close()
	c.Stop()
}

// cpu is the processor time of all four processes.
func (c *cluster) cpu() (time.Duration, error) { return beside.TotalCPU(c.Nodes()) }

// until asks again and again, until something is so.
func (c *cluster) until(ctx context.Context, what string, is func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		ok, err := is()
		if ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.New("in vain: " + what)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// create makes a topic. The brokers of its partitions are named, or the controller chooses three for each.
func (c *cluster) create(ctx context.Context, name string, partitions int, on ...[]int32) error {
	return c.createTopic(ctx, beside.Topic{Name: name, Partitions: partitions, Replicas: 3, On: on})
}

func (c *cluster) createTopic(ctx context.Context, t beside.Topic) error {
	if !slices.Contains(c.topics, t.Name) { // an earlier round may have created it
		c.topics = append(c.topics, t.Name)
		if err := t.Create(ctx, c.admin); err != nil {
			return err
		}
	}
	return c.whole(ctx, t.Name)
}

// whole waits until every partition of the topics has a leader and all its replicas in the ISR.
func (c *cluster) whole(ctx context.Context, topics ...string) error {
	return c.until(ctx, fmt.Sprintf("all replicas of %s in sync", strings.Join(topics, ", ")), func() (bool, error) {
		return c.all(ctx, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader >= 0 && len(p.ISR) == len(p.Replicas)
		}, topics...), nil
	})
}

// all reports whether something is so with every partition of the topics.
func (c *cluster) all(ctx context.Context, is func(kmsg.MetadataResponseTopicPartition) bool, topics ...string) bool {
	md, err := beside.Metadata(ctx, c.admin, topics...)
	if err != nil {
		return false
	}
	for _, t := range md.Topics {
		if t.ErrorCode != 0 {
			return false
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || !is(p) {
				return false
			}
		}
	}
	return true
}
