package ottlatest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// versions holds the version of each request that the client sends. All identify topics by name.
var versions = map[int16]int16{
	protocol.KeyConsumerGroupDescribe: 0,
	protocol.KeyCreateAcls:            3,
	protocol.KeyCreateTopics:          7,
	protocol.KeyDescribeAcls:          3,
	protocol.KeyDescribeGroups:        6,
	protocol.KeyDescribeTransactions:  0,
	protocol.KeyFetch:                 12,
	protocol.KeyFindCoordinator:       3,
	protocol.KeyInitProducerId:        4,
	protocol.KeyListGroups:            5,
	protocol.KeyListOffsets:           7,
	protocol.KeyListTransactions:      0,
	protocol.KeyMetadata:              12,
	protocol.KeyOffsetFetch:           7,
	protocol.KeyProduce:               11,
	protocol.KeyShareGroupDescribe:    1,
	protocol.KeyStreamsGroupDescribe:  0,
}

const requestTimeout = time.Minute

// client sends the requests of one method call. It connects as the nodes do, so neither ACLs nor
// injected faults apply to it.
type client struct {
	c     *Cluster
	env   *real.Env
	conns map[*Node]*rpc.Client
}

func (c *Cluster) newClient() *client {
	o := c.c.EnvOptions()
	o.Logger = c.log
	o.InBubble = c.inBubble
	return &client{c: c, env: real.New(o), conns: map[*Node]*rpc.Client{}}
}

func (k *client) close() {
	for _, conn := range k.conns {
		conn.Close()
	}
}

// await calls retry with a client, and fails the test on an error.
func (c *Cluster) await(operation string, try func(*client) error) {
	c.t.Helper()
	k := c.newClient()
	defer k.close()
	c.check(c.retry(operation, func() error { return try(k) }))
}

// send sends a request to a node and waits for the response.
func send[P protocol.Response](k *client, n *Node, req protocol.Request) (resp P, _ error) {
	if err := k.c.checkReachable(); err != nil {
		return resp, err
	}
	conn := k.conns[n]
	if conn == nil {
		conn = n.n.Dialer().NewClient(k.env, rpc.Peer{ClientID: "ottlatest", Address: rpc.At(n.Addr())})
		k.conns[n] = conn
	}
	done := make(chan error, 1)
	conn.Send(req, versions[req.APIKey()], requestTimeout, func(r protocol.Response, err error) {
		resp, _ = r.(P)
		done <- err
	})
	if err := <-done; err != nil {
		return resp, fmt.Errorf("node %d: %w", n.ID(), err)
	}
	return resp, nil
}

// responseError returns the error of a response with the broker's message, or nil.
func responseError(code int16, message *string) error {
	err := kerr.FromCode(code)
	if err != nil && message != nil && *message != "" {
		return fmt.Errorf("%w: %s", err, *message)
	}
	return err
}

// responsiveBrokers returns at least one broker.
func (c *Cluster) responsiveBrokers() ([]*Node, error) {
	brokers := slices.DeleteFunc(c.Brokers(), func(n *Node) bool { return !n.isResponsive() })
	if len(brokers) == 0 {
		return nil, permanent{errors.New("every broker is stopped, frozen or cut off, or has a hung disk")}
	}
	return brokers, nil
}

// bestBroker returns the responsive broker with the latest metadata. Others may be cut off from
// the controllers.
func (c *Cluster) bestBroker() (*Node, error) {
	brokers, err := c.responsiveBrokers()
	if err != nil {
		return nil, err
	}
	return slices.MaxFunc(brokers, func(a, b *Node) int { return cmp.Compare(a.n.Image().Provenance.Offset, b.n.Image().Provenance.Offset) }), nil
}

// partition is the metadata of a partition.
type partition struct {
	topic   string
	topicID uuid.UUID
	protocol.MetadataResponsePartition
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.PartitionIndex) }

// partitionsAt returns a topic's partitions in order, as one broker knows them.
func (k *client) partitionsAt(n *Node, topic string) ([]partition, error) {
	req := &protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &topic}}}
	resp, err := send[*protocol.MetadataResponse](k, n, req)
	if err != nil {
		return nil, err
	}
	if resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil, fmt.Errorf("node %d knows no topic %q; check the name, or create the topic: %w", n.ID(), topic, kerr.UnknownTopicOrPartition)
	}
	if err := kerr.FromCode(resp.Topics[0].ErrorCode); err != nil {
		return nil, fmt.Errorf("node %d, topic %s: %w", n.ID(), topic, err)
	}
	partitions := make([]partition, len(resp.Topics[0].Partitions))
	for _, p := range resp.Topics[0].Partitions {
		partitions[p.PartitionIndex] = partition{topic, resp.Topics[0].TopicId, p}
	}
	return partitions, nil
}

func (k *client) partitions(topic string) ([]partition, error) {
	n, err := k.c.bestBroker()
	if err != nil {
		return nil, err
	}
	return k.partitionsAt(n, topic)
}

func (k *client) partition(topic string, index int) (partition, error) {
	partitions, err := k.partitions(topic)
	if err != nil {
		return partition{}, err
	}
	if index < 0 || index >= len(partitions) {
		return partition{}, fmt.Errorf("topic %s has %d partitions: %w", topic, len(partitions), kerr.UnknownTopicOrPartition)
	}
	return partitions[index], nil
}

// leader returns the partition's leader if it is responsive.
func (k *client) leader(p partition) (*Node, error) {
	n := k.c.findNode(p.LeaderId)
	if n == nil {
		return nil, fmt.Errorf("%s has no leader", p)
	}
	if !n.isResponsive() {
		return nil, fmt.Errorf("the leader of %s, broker %d, is not responsive", p, n.ID())
	}
	return n, nil
}
