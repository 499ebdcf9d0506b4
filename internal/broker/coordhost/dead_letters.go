package coordhost

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

const (
	deadLetterEnableKey = "errors.deadletterqueue.group.enable"
	deadLetterPrefixKey = "errors.deadletterqueue.topic.name.prefix"
	deadLetterCreateKey = "errors.deadletterqueue.auto.create.topics.enable"
)

// creationFailure is why a dead-letter topic was not created.
type creationFailure struct {
	topic string
	cause error
}

// PrepareDeadLetterTopic checks that a share group may use a topic for dead letters, and returns
// the largest batch that the topic accepts (KIP-1191). If the topic is missing and may be created,
// PrepareDeadLetterTopic requests that and returns UNKNOWN_TOPIC_OR_PARTITION without waiting for it.
func (h *Host) PrepareDeadLetterTopic(name string) (maxBatchBytes int, err error) {
	overrides, exists := h.image().Configs.Get(image.ResourceTopic, name), h.PartitionCount(name) > 0
	switch prefix := h.brokerSetting(deadLetterPrefixKey); {
	case name == deadletter.Topic && !exists:
		h.CreateInternalTopic(name)
		return 0, kerr.UnknownTopicOrPartition
	case name == deadletter.Topic:
	case strings.HasPrefix(name, "__") || !topics.IsLegalName(name):
		return 0, fmt.Errorf("%.300q cannot be the name of a dead-letter topic", name)
	case !strings.HasPrefix(name, prefix):
		return 0, fmt.Errorf("the name of topic %s does not start with %q, as %s demands", name, prefix, deadLetterPrefixKey)
	case !exists:
		return 0, h.createDeadLetterTopic(name)
	case !strings.EqualFold(strings.TrimSpace(overrides[deadLetterEnableKey]), "true"):
		return 0, fmt.Errorf("topic %s does not have %s=true", name, deadLetterEnableKey)
	}
	return strconv.Atoi(cmp.Or(strings.TrimSpace(overrides["max.message.bytes"]), h.brokerSetting("message.max.bytes")))
}

func (h *Host) brokerSetting(key string) string {
	return h.Setting("", membership.Setting{Broker: key})
}

// createDeadLetterTopic returns why the topic does not exist yet.
func (h *Host) createDeadLetterTopic(name string) error {
	if !strings.EqualFold(h.brokerSetting(deadLetterCreateKey), "true") {
		return fmt.Errorf("topic %s does not exist, and %s is false", name, deadLetterCreateKey)
	}
	last := h.creationFailure.Load()
	h.CreateTopics(nil, []protocol.CreateTopicsRequestCreatableTopic{{
		Name: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []protocol.CreateTopicsRequestCreatableTopicConfig{
			{Name: deadLetterEnableKey, Value: new("true")}, {Name: "message.timestamp.type", Value: new("CreateTime")},
		},
	}}, func(err error) { h.creationFailure.Store(&creationFailure{name, err}) })
	if last != nil && last.topic == name && last.cause != nil {
		return fmt.Errorf("topic %s cannot be created: %s", name, last.cause.Error())
	}
	return kerr.UnknownTopicOrPartition
}

// ProduceDeadLetters sends a batch to a dead-letter topic in a Produce request with acks=all. In a group's own
// topic, the target partition is sourcePartition modulo the topic's partition count.
func (h *Host) ProduceDeadLetters(topic string, sourcePartition int32, batch record.Batch, done func(error)) {
	var partition int32
	if topic != deadletter.Topic {
		partition = sourcePartition % max(h.PartitionCount(topic), 1)
	}
	leader, _ := h.Leader(topic, partition)
	if leader == image.NoLeader {
		done(kerr.LeaderNotAvailable)
		return
	}
	h.Send(leader, &protocol.ProduceRequest{
		Acks: replica.AcksAll, TimeoutMs: duration.Int32Millis(h.requestTimeout),
		TopicData: []protocol.ProduceRequestTopicProduceData{{
			Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}},
		}},
	}, produceVersion, func(resp protocol.Response, _ error) {
		if r, ok := resp.(*protocol.ProduceResponse); ok && len(r.Responses) == 1 && len(r.Responses[0].PartitionResponses) == 1 {
			done(kerr.FromCode(r.Responses[0].PartitionResponses[0].ErrorCode))
			return
		}
		done(kerr.NetworkException)
	})
}

// AwaitDeadLetters waits until a share-partition's leader has written the letters that wait in its stored state.
func (h *Host) AwaitDeadLetters(key share.Key, done func(error)) {
	h.shareCoordinator.AwaitDeadLetters(key, done)
}
