package main

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// cluster is a controller and three brokers, with Kafka's defaults.
type cluster struct {
	beside.Cluster
	admin  *kgo.Client
	topics []string // that were made
	// The loads that have had their warm-up.
	isThroughputWarm, isKeyedWarm bool
}

func start(ctx context.Context, dir string, k *beside.Kind, s size) (c *cluster, err error) {
	c = &cluster{Cluster: beside.Cluster{
		Dir: dir, Kind: k, Settings: []string{"default.replication.factor=3", "min.insync.replicas=2"},
		ClientOptions: []kgo.Opt{kgo.DialTimeout(time.Second)},
	}}
	if s.tls {
		if _, err := c.UseTLS(); err != nil {
			return nil, err
		}
	}
	err = c.Launch(ctx, beside.Separate(1, 3)...)
	if err == nil {
		c.admin, err = c.Client()
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

func (c *cluster) stop() {
	c.admin.Close()
	c.Stop()
}

// cpu is the processor time of all four processes.
func (c *cluster) cpu() (time.Duration, error) { return beside.TotalCPU(c.Nodes()) }

// create makes a topic. The brokers of its partitions are named, or the controller chooses three for each.
func (c *cluster) create(ctx context.Context, name string, partitions int, on ...[]int32) error {
	if !slices.Contains(c.topics, name) { // an earlier round may have created it
		c.topics = append(c.topics, name)
		if err := (beside.Topic{Name: name, Partitions: partitions, Replicas: 3, On: on}).Create(ctx, c.admin); err != nil {
			return err
		}
	}
	return c.awaitReplicas(ctx, name)
}

func (c *cluster) awaitReplicas(ctx context.Context, topic string) error {
	return beside.Until(ctx, "all replicas of "+topic, 5*time.Millisecond, func() bool { return beside.IsInSync(ctx, c.admin, topic) })
}
