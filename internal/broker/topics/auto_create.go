package topics

import (
	"cmp"
	"strconv"
	"sync"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// AutoCreator asks the controller to create the topics that clients or coordinators need (Kafka's
// AutoTopicCreationManager). Concurrent requests for one topic lead to a single CreateTopics.
type AutoCreator struct {
	env        env.Env
	cfg        *config.Node
	controller channel.Sender
	image      func() *image.Image
	failures   *creationFailures

	mu       sync.Mutex
	inFlight map[string]struct{} // the topics whose creation has been requested
}

// NewAutoCreator returns an AutoCreator that takes its defaults from cfg and the current image.
func NewAutoCreator(e env.Env, cfg *config.Node, controller channel.Sender, img func() *image.Image, conditions *condition.Set) *AutoCreator {
	return &AutoCreator{
		env: e, cfg: cfg, controller: controller, image: img,
		failures: newCreationFailures(e, conditions), inFlight: map[string]struct{}{},
	}
}

// OnMetadataUpdate ends the condition about topics that could not be created, once they exist or
// are no longer asked for.
func (c *AutoCreator) OnMetadataUpdate(img *image.Image) { c.failures.prune(img) }

// Create asks the controller to create topics, whose names must be legal. It does not wait for the
// result, because clients retry until the topics exist. ctx is the client request that needs the
// topics, or nil if the broker itself needs them.
func (c *AutoCreator) Create(ctx *rpc.Context, names ...string) {
	req := protocol.NewCreateTopicsRequest()
	req.TimeoutMs = int32(c.cfg.Int("request.timeout.ms"))
	var requested []string
	c.mu.Lock()
	for _, name := range names {
		if _, ok := c.inFlight[name]; !ok {
			c.inFlight[name] = struct{}{}
			req.Topics = append(req.Topics, c.creatableTopic(name))
			requested = append(requested, name)
		}
	}
	c.mu.Unlock()
	if len(requested) == 0 {
		return
	}
	const version = 7
	requester := caseOf(ctx) // ctx ends with the client's response
	c.controller.Send(ctx, req, version, func(resp protocol.Response, err error) {
		c.mu.Lock()
		for _, name := range requested {
			delete(c.inFlight, name)
		}
		c.mu.Unlock()
		if err != nil {
			c.env.Logger().Debug("Automatic topic creation failed", "topics", logattr.List(requested), "error", err)
			return
		}
		if r, ok := resp.(*protocol.CreateTopicsResponse); ok {
			c.logResults(r)
			c.failures.noteViolations(requester, r)
		}
	})
}

// logResults logs the created topics at INFO. It passes the others to failures.
func (c *AutoCreator) logResults(resp *protocol.CreateTopicsResponse) {
	var created []string
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.None {
			created = append(created, t.Name)
		} else {
			c.failures.note(t.Name, t.ErrorCode, *cmp.Or(t.ErrorMessage, new(kerr.Name(t.ErrorCode))))
		}
	}
	if len(created) > 0 {
		c.env.Logger().Info("Created topics on first use", "topics", logattr.List(created))
	}
}

// creatableTopic returns a topic's partition count, replication factor and configs. An internal topic
// holds state of other topics, so it does not inherit the cluster's consent to unclean elections.
func (c *AutoCreator) creatableTopic(name string) protocol.CreateTopicsRequestCreatableTopic {
	t := protocol.NewCreateTopicsRequestCreatableTopic()
	t.Name = name
	layers := c.image().Configs.Layers(c.cfg)
	intConfig := func(key string) int64 {
		v, _ := layers.Lookup(key)
		n, _ := strconv.ParseInt(v, 10, 64)
		return n
	}
	setTopicConfig := func(key, value string) {
		t.Configs = append(t.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	switch name {
	case group.OffsetsTopic:
		t.NumPartitions = int32(intConfig("offsets.topic.num.partitions"))
		t.ReplicationFactor = int16(intConfig("offsets.topic.replication.factor"))
		setTopicConfig("cleanup.policy", "compact")
		setTopicConfig("segment.bytes", strconv.FormatInt(intConfig("offsets.topic.segment.bytes"), 10))
		setTopicConfig("compression.type", "producer")
		setTopicConfig("unclean.leader.election.enable", "false")
	case txn.StateTopic:
		t.NumPartitions = int32(intConfig("transaction.state.log.num.partitions"))
		t.ReplicationFactor = int16(intConfig("transaction.state.log.replication.factor"))
		setTopicConfig("unclean.leader.election.enable", "false")
		setTopicConfig("compression.type", "uncompressed")
		setTopicConfig("cleanup.policy", "compact")
		setTopicConfig("min.insync.replicas", strconv.FormatInt(intConfig("transaction.state.log.min.isr"), 10))
		setTopicConfig("segment.bytes", strconv.FormatInt(intConfig("transaction.state.log.segment.bytes"), 10))
	case share.StateTopic:
		t.NumPartitions = int32(intConfig("share.coordinator.state.topic.num.partitions"))
		t.ReplicationFactor = int16(intConfig("share.coordinator.state.topic.replication.factor"))
		setTopicConfig("cleanup.policy", "delete")
		setTopicConfig("compression.type", "producer")
		setTopicConfig("segment.bytes", strconv.FormatInt(intConfig("share.coordinator.state.topic.segment.bytes"), 10))
		setTopicConfig("retention.ms", "-1")
		setTopicConfig("unclean.leader.election.enable", "false")
		setTopicConfig("min.insync.replicas", strconv.FormatInt(intConfig("share.coordinator.state.topic.min.isr"), 10))
	case deadletter.Topic:
		replicas, minISR := c.likeShareState(intConfig("share.coordinator.state.topic.replication.factor"))
		// A queue stops without this topic, so a cordoned or removed broker must not prevent its creation.
		if usable := c.uncordonedBrokers(); usable > 0 && usable < replicas {
			replicas, minISR = usable, "1"
		}
		t.NumPartitions = 1
		t.ReplicationFactor = replicas
		for _, key := range []string{"cleanup.policy", "retention.ms", "retention.bytes"} {
			value, _ := config.StateDefault(name, key) // which a Kafka broker does not know
			setTopicConfig(key, value)
		}
		setTopicConfig("compression.type", "producer")
		setTopicConfig("flush.messages", "1") // or a power cut could keep the state archived, and lose the letter
		setTopicConfig("unclean.leader.election.enable", "false")
		setTopicConfig("min.insync.replicas", cmp.Or(minISR, strconv.FormatInt(min(intConfig("share.coordinator.state.topic.min.isr"), int64(replicas)), 10)))
	default:
		t.NumPartitions = int32(c.ownDefault("num.partitions"))
		t.ReplicationFactor = int16(c.ownDefault("default.replication.factor"))
	}
	return t
}

// likeShareState returns the replication factor that __share_group_state has, or else the configured one, and that topic's own
// min.insync.replicas, or "".
func (c *AutoCreator) likeShareState(configured int64) (replicas int16, minISR string) {
	img := c.image()
	p := img.Topics.Partition(share.StateTopic, 0)
	if p == nil {
		return int16(configured), ""
	}
	return int16(len(p.Replicas) - len(p.RemovingReplicas)), img.Configs.Get(image.ResourceTopic, share.StateTopic)["min.insync.replicas"]
}

func (c *AutoCreator) uncordonedBrokers() (n int16) {
	for b := range c.image().Cluster.Brokers() {
		if metadata.HasUncordonedDirs(b.Directories, b.CordonedDirs) {
			n++
		}
	}
	return n
}

// ownDefault returns a setting that this broker was given. Otherwise it returns -1, with which
// CreateTopics takes the controller's value.
func (c *AutoCreator) ownDefault(key string) int {
	if _, isGiven := c.cfg.Given(key); !isGiven {
		return -1
	}
	return c.cfg.Int(key)
}
