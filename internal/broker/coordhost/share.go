package coordhost

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// RunStateOp reads, writes, initializes or deletes the stored state of one share-partition, as op
// says. The operation runs on the share coordinator that owns the key, which may be on another
// broker.
func (h *Host) RunStateOp(op share.Op, key share.Key, in share.State, done func(share.State, error)) {
	h.shareCoordinator.RunStateOp(op, key, in, done)
}

// DeleteRecords advances the log start offset of a partition that this broker leads.
func (h *Host) DeleteRecords(topic string, partition int32, before int64) {
	p, err := h.replicas.Partition(replica.TopicPartition{Topic: topic, Partition: partition})
	deletions := []replica.Deletion{{Partition: p, Offset: before, Reason: "the share coordinator has a newer snapshot", Err: err}}
	h.replicas.DeleteRecords(deletions, h.requestTimeout, func(d []replica.Deletion) {
		if d[0].Err != nil {
			h.env.Logger().Info("Pruning of a coordinator's log is postponed",
				"topic", topic, "partition", partition, "error", d[0].Err)
		}
	})
}

// CurrentLeader returns a partition's leader and, if it is reachable, its endpoint on a listener.
func (h *Host) CurrentLeader(
	topic uuid.UUID, partition int32, listener string,
) (protocol.ShareFetchResponseLeaderIdAndEpoch, *protocol.ShareFetchResponseNodeEndpoint) {
	t, _ := h.TopicByID(topic)
	l := routing.CurrentLeader(h.image(), h.replicas, t.Name, partition, listener)
	leader := protocol.ShareFetchResponseLeaderIdAndEpoch{LeaderId: l.ID, LeaderEpoch: l.Epoch}
	if !l.Reachable {
		return leader, nil
	}
	return leader, &protocol.ShareFetchResponseNodeEndpoint{NodeId: l.ID, Host: l.Node.Host, Port: l.Node.Port, Rack: l.Node.Rack}
}

// PrepareDeadLetterTopic checks that a share group may use a topic for dead letters, and returns
// the largest batch that the topic accepts (KIP-1191). If the topic is missing and automatic
// creation is enabled, PrepareDeadLetterTopic requests the creation and returns
// UNKNOWN_TOPIC_OR_PARTITION without waiting for it.
func (h *Host) PrepareDeadLetterTopic(name string) (maxBatchBytes int, err error) {
	const enableKey = "errors.deadletterqueue.group.enable"
	brokerConfig := func(key string) string { return h.Setting("", membership.Setting{Broker: key}) }
	overrides, exists := h.image().Configs.Get(image.ResourceTopic, name), h.PartitionCount(name) > 0
	switch {
	case strings.HasPrefix(name, "__") || !topics.IsLegalName(name) ||
		!strings.HasPrefix(name, brokerConfig("errors.deadletterqueue.topic.name.prefix")):
		return 0, fmt.Errorf("%q is not a valid topic name that starts with errors.deadletterqueue.topic.name.prefix", name)
	case exists && !strings.EqualFold(strings.TrimSpace(overrides[enableKey]), "true"):
		return 0, fmt.Errorf("topic %s does not have %s=true", name, enableKey)
	case exists:
		return strconv.Atoi(cmp.Or(strings.TrimSpace(overrides["max.message.bytes"]), brokerConfig("message.max.bytes")))
	case !strings.EqualFold(brokerConfig("errors.deadletterqueue.auto.create.topics.enable"), "true"):
		return 0, fmt.Errorf("topic %s does not exist, and errors.deadletterqueue.auto.create.topics.enable is false", name)
	}
	on, createTime := "true", "CreateTime"
	h.CreateTopics(nil, []protocol.CreateTopicsRequestCreatableTopic{{
		Name: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []protocol.CreateTopicsRequestCreatableTopicConfig{
			{Name: enableKey, Value: &on}, {Name: "message.timestamp.type", Value: &createTime},
		},
	}}, func(err error) {
		if err != nil {
			h.env.Logger().Warn("Cannot create a dead-letter topic; create it manually", "topic", name, "error", err)
		}
	})
	return 0, kerr.UnknownTopicOrPartition
}

// ProduceDeadLetters sends a batch to a dead-letter topic in a Produce request with acks=all. The
// target partition is sourcePartition modulo the topic's partition count.
func (h *Host) ProduceDeadLetters(topic string, sourcePartition int32, batch record.Batch, done func(error)) {
	partition := sourcePartition % max(h.PartitionCount(topic), 1)
	leader, _ := h.Leader(topic, partition)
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
