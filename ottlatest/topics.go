package ottlatest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// CreateTopic creates a topic with up to three replicas on responsive brokers. It returns when all
// of those know the topic, its replicas are in sync, and its leaders serve requests.
func (c *Cluster) CreateTopic(name string, partitions int) {
	c.t.Helper()
	c.CreateTopicWith(name, partitions, nil)
}

// CreateTopicWith is like [Cluster.CreateTopic], with topic settings such as "cleanup.policy".
func (c *Cluster) CreateTopicWith(name string, partitions int, settings map[string]string) {
	c.t.Helper()
	c.check(c.createTopic(topic{name, partitions, settings}))
}

func (c *Cluster) createTopic(t topic) error {
	k := c.newClient()
	defer k.close()
	brokers, err := c.responsiveBrokers()
	var id uuid.UUID
	if err == nil {
		id, err = k.requestTopic(brokers, t)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", t.name, err)
	}
	return c.retry("wait for topic "+t.name, func() error {
		for _, n := range brokers {
			if err := k.checkUsable(n, t, id); err != nil {
				return err
			}
		}
		return nil
	})
}

// requestTopic creates a topic and returns its id.
func (k *client) requestTopic(brokers []*Node, t topic) (uuid.UUID, error) {
	wanted := protocol.CreateTopicsRequestCreatableTopic{
		Name: t.name, NumPartitions: int32(t.partitions), ReplicationFactor: int16(min(3, len(brokers))),
	}
	if len(brokers) < len(k.c.Brokers()) && t.partitions > 0 {
		// The controller would also use the brokers that it has not fenced yet.
		wanted.Assignments = assignReplicas(brokers, t.partitions, int(wanted.ReplicationFactor))
		wanted.NumPartitions = -1
		wanted.ReplicationFactor = -1
	}
	for key, value := range t.settings {
		wanted.Configs = append(wanted.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	req := protocol.NewCreateTopicsRequest()
	req.Topics = append(req.Topics, wanted)
	resp, err := send[*protocol.CreateTopicsResponse](k, brokers[0], req)
	if err != nil {
		return uuid.UUID{}, err
	}
	created := resp.Topics[0]
	return created.TopicId, responseError(created.ErrorCode, created.ErrorMessage)
}

// assignReplicas places the replicas of a new topic round-robin.
func assignReplicas(brokers []*Node, partitions, replicas int) []protocol.CreateTopicsRequestCreatableReplicaAssignment {
	assignments := make([]protocol.CreateTopicsRequestCreatableReplicaAssignment, partitions)
	for p := range assignments {
		assignments[p].PartitionIndex = int32(p)
		for r := range replicas {
			assignments[p].BrokerIds = append(assignments[p].BrokerIds, brokers[(p+r)%len(brokers)].ID())
		}
	}
	return assignments
}

// checkUsable returns why clients cannot use a new topic through a broker yet, or nil.
func (k *client) checkUsable(n *Node, t topic, id uuid.UUID) error {
	partitions, err := k.partitionsAt(n, t.name)
	if err != nil {
		return err
	}
	if len(partitions) < t.partitions {
		return fmt.Errorf("node %d knows %d partitions of %s", n.ID(), len(partitions), t.name)
	}
	for _, p := range partitions {
		if p.topicID != id {
			return fmt.Errorf("node %d has a topic %s with the id %s, not %s", n.ID(), t.name, p.topicID, id)
		}
		if p.LeaderId < 0 || len(p.IsrNodes) != len(p.ReplicaNodes) {
			return fmt.Errorf("node %d, %s: leader %d, ISR %v, replicas %v", n.ID(), p, p.LeaderId, p.IsrNodes, p.ReplicaNodes)
		}
		if p.LeaderId != n.ID() {
			continue
		}
		if _, err := k.listOffset(n, p, lastStableOffset); err != nil {
			return err
		}
	}
	return nil
}

// metadataDelay is ample time for the brokers to learn of a topic that a client has just created.
const metadataDelay = 3 * time.Second

// requirePartition fails the test if a partition does not exist, without waiting for the timeout.
func (c *Cluster) requirePartition(operation, topic string, index int) {
	c.t.Helper()
	began := time.Now()
	c.await(operation, func(k *client) error {
		_, err := k.partition(topic, index)
		isMissing := errors.Is(err, kerr.UnknownTopicOrPartition) && time.Since(began) > metadataDelay
		if isMissing || errors.Is(err, kerr.InvalidTopicException) {
			return permanent{err}
		}
		return err
	})
}

// Leader waits until a partition has a responsive leader, and returns it.
func (c *Cluster) Leader(name string, partition int) *Node {
	c.t.Helper()
	var leader *Node
	c.await(fmt.Sprintf("wait for a leader of %s-%d", name, partition), func(k *client) error {
		p, err := k.partition(name, partition)
		if err != nil {
			return err
		}
		leader, err = k.leader(p)
		return err
	})
	return leader
}

// AwaitISR waits until exactly these nodes are the in-sync replicas of a partition.
func (c *Cluster) AwaitISR(name string, partition int, nodes ...*Node) {
	c.t.Helper()
	var want []int32
	for _, n := range nodes {
		want = append(want, n.ID())
	}
	slices.Sort(want)
	want = slices.Compact(want)
	c.await(fmt.Sprintf("wait for the ISR %v of %s-%d", want, name, partition), func(k *client) error {
		p, err := k.partition(name, partition)
		if err != nil {
			return err
		}
		slices.Sort(p.IsrNodes)
		if !slices.Equal(p.IsrNodes, want) {
			return fmt.Errorf("the ISR is %v", p.IsrNodes)
		}
		return nil
	})
}
