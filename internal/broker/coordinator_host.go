package broker

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/acl"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// GroupHost gives coordinators the services of a broker, which may be made after them. It implements
// group.Host, txn.Cluster, share.Cluster and sharepartition.Host, where its methods are specified.
type GroupHost func() *Broker

// Leader is the broker that leads a partition.
func (h GroupHost) Leader(topic string, partition int32) (broker int32, exists bool) {
	if p := h().Image().Topics.Partition(topic, partition); p != nil {
		return p.Leader, true
	}
	return image.NoLeader, false
}

// TopicByName finds a topic.
func (h GroupHost) TopicByName(name string) (group.Topic, bool) {
	return groupTopic(h().Image().Topics.ByName(name))
}

// TopicByID finds a topic.
func (h GroupHost) TopicByID(id uuid.UUID) (group.Topic, bool) {
	return groupTopic(h().Image().Topics.ByID(id))
}

// PartitionCount is 0 for a topic that does not exist.
func (h GroupHost) PartitionCount(topic string) int32 {
	t, _ := h.TopicByName(topic)
	return t.Partitions
}

// HasPartition reports whether a partition exists.
func (h GroupHost) HasPartition(topic uuid.UUID, partition int32) bool {
	t, _ := h.TopicByID(topic)
	return partition >= 0 && partition < t.Partitions
}

// TopicNames lists all topics.
func (h GroupHost) TopicNames() iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range h().Image().Topics.All() {
			if !yield(t.Name) {
				return
			}
		}
	}
}

// TopicsVersion changes when a topic is created, deleted or extended.
func (h GroupHost) TopicsVersion() int64 { return h().topicsVersion.Load() }

// Setting is a group's own config, or else the broker's setting.
func (h GroupHost) Setting(groupID string, s membership.Setting) string {
	configs := h().Image().Configs
	value, ok := configs.Get(image.ResourceGroup, groupID)[s.Group]
	if !ok && s.Broker != "" {
		value, _ = configs.Layers(h().cfg).Lookup(s.Broker)
	}
	return strings.TrimSpace(value)
}

// OffsetsPartition is where a group commits its offsets.
func (h GroupHost) OffsetsPartition(groupID string) txn.Partition {
	n := cmp.Or(h.PartitionCount(group.OffsetsTopic), int32(h().cfg.Int("offsets.topic.num.partitions")))
	return txn.Partition{Topic: group.OffsetsTopic, Index: group.PartitionFor(groupID, n)}
}

// IsInternal reports whether only brokers write to a topic.
func (h GroupHost) IsInternal(topic string) bool { return internalTopic(topic) }

// IsUserTopic reports whether an application may have a topic of this name.
func (h GroupHost) IsUserTopic(name string) bool { return legalTopicName(name) && !internalTopic(name) }

// MayDescribe reports whether the sender of a request may know of a topic.
func (h GroupHost) MayDescribe(ctx *rpc.Context, topic string) bool {
	return ctx.May(acl.Describe, acl.ResourceTopic, topic)
}

// FeatureLevel is the finalized level of a feature.
func (h GroupHost) FeatureLevel(name string) int16 { return h().Image().Features.Level(name) }

// NewProducerID calls done with an id that nobody had before.
func (h GroupHost) NewProducerID(done func(int64, *kerr.Error)) { h().producerIDs.next(done) }

// Send sends a request to a broker.
func (h GroupHost) Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	h().sendToPeer(broker, req, version, done)
}

// CreateInternalTopic asks the controller for a coordinator's topic.
func (h GroupHost) CreateInternalTopic(name string) { h().createTopics(nil, name) }

// CreateTopics creates topics in the name of a client, or of the broker if ctx is nil. A topic that
// exists already is no error.
func (h GroupHost) CreateTopics(ctx *rpc.Context, topics []protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
	req := &protocol.CreateTopicsRequest{Topics: slices.Clone(topics), TimeoutMs: int32(h().requestTimeout.Milliseconds())}
	h().ctrl.Send(ctx, req, 7, func(resp protocol.Response, err error) {
		if r, ok := resp.(*protocol.CreateTopicsResponse); ok {
			for _, t := range r.Topics {
				if err == nil && t.ErrorCode != kerr.None && t.ErrorCode != kerr.TopicAlreadyExists.Code {
					err = fmt.Errorf("%s: %w: %s", t.Name, kerr.FromCode(t.ErrorCode), membership.Text(t.ErrorMessage))
				}
			}
		}
		done(err)
	})
}

// EndOffset asks a partition's leader for its high watermark.
func (h GroupHost) EndOffset(topic string, partition int32, done func(int64, error)) {
	leader, _ := h.Leader(topic, partition)
	req := &protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
		Name: topic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{PartitionIndex: partition, CurrentLeaderEpoch: -1, Timestamp: -1}},
	}}}
	h.Send(leader, req, 7, func(resp protocol.Response, _ error) {
		if r, ok := resp.(*protocol.ListOffsetsResponse); ok && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			done(r.Topics[0].Partitions[0].Offset, kerr.FromCode(r.Topics[0].Partitions[0].ErrorCode))
			return
		}
		done(-1, kerr.LeaderNotAvailable)
	})
}
