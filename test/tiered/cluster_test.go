//go:build interop

package tiered

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// cluster is an Ottla controller and brokers that run Ottla or Kafka. Broker i has the id i+1.
type cluster struct {
	*topic
	nodes   []*servertest.Cluster
	servers []*servertest.Server
}

func startCluster(t testing.TB, brokers int, topicSettings map[string]*string, settings ...string) *cluster {
	t.Helper()
	controllers, nodes := servertest.Nodes(t, 1, brokers, slices.Concat(nodeSettings, settings, []string{
		fmt.Sprint("rlmm.config.remote.log.metadata.topic.replication.factor=", brokers), "rlmm.config.remote.log.metadata.topic.min.isr=1",
		fmt.Sprint("transaction.state.log.replication.factor=", brokers), "transaction.state.log.min.isr=1", "min.insync.replicas=1",
		"broker.heartbeat.interval.ms=200", "replica.fetch.backoff.ms=200",
	})...)
	controllers[0].Format(t)
	controllers[0].Start(t)
	c := &cluster{nodes: nodes}
	var seeds []string
	for _, n := range nodes {
		n.Format(t)
		c.servers, seeds = append(c.servers, n.Start(t)), append(seeds, n.Bootstrap)
	}
	c.topic = newTopic(t, int16(brokers), topicSettings, kgo.SeedBrokers(seeds...))
	c.awaitISR(brokers)
	return c
}

func (c *cluster) partition() kadm.PartitionDetail {
	topics, _ := c.admin.ListTopics(c.deadline(), name)
	return topics[name].Partitions[0]
}

func (c *cluster) awaitISR(size int) {
	c.Helper()
	await(c, fmt.Sprint("the ISR has size ", size), func() bool { return len(c.partition().ISR) == size })
}

// lead makes a broker the leader, as soon as it is in the ISR.
func (c *cluster) lead(i int) {
	c.Helper()
	var replicas []int32
	for j := range c.nodes {
		replicas = append(replicas, c.nodes[(i+j)%len(c.nodes)].ID)
	}
	await(c, fmt.Sprint("the leader is broker ", replicas[0]), func() bool {
		_, _ = c.admin.AlterPartitionAssignments(c.deadline(), kadm.AlterPartitionAssignmentsReq{name: {0: replicas}})
		_, _ = c.admin.ElectLeaders(c.deadline(), kadm.ElectPreferredReplica, kadm.TopicsSet{name: {0: {}}})
		return c.partition().Leader == replicas[0]
	})
}

// wipe stops a broker and empties its disk.
func (c *cluster) wipe(i int) {
	c.Helper()
	c.servers[i].Stop(c)
	c.awaitISR(len(c.nodes) - 1)
	c.nodes[i].FormatAnew(c)
}

func (c *cluster) deleteTopic() {
	_, err := c.admin.DeleteTopic(c.deadline(), name)
	c.must(err)
}
