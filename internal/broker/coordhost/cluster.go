package coordhost

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The versions of the requests that a Host sends on behalf of the coordinators.
const (
	createTopicsVersion = 7
	listOffsetsVersion  = 7
	produceVersion      = 9
)

// Leader returns the broker that leads a partition.
func (h *Host) Leader(topic string, partition int32) (broker int32, exists bool) {
	if p := h.image().Topics.Partition(topic, partition); p != nil {
		return p.Leader, true
	}
	return image.NoLeader, false
}

// PartitionCount returns a topic's number of partitions, or 0 if the topic does not exist.
func (h *Host) PartitionCount(topic string) int32 {
	t, _ := h.TopicByName(topic)
	return t.Partitions
}

// HasPartition reports whether a partition exists.
func (h *Host) HasPartition(topic uuid.UUID, partition int32) bool {
	t, _ := h.TopicByID(topic)
	return partition >= 0 && partition < t.Partitions
}

// TopicNames lists all topics.
func (h *Host) TopicNames() iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range h.image().Topics.All() {
			if !yield(t.Name) {
				return
			}
		}
	}
}

// TopicsVersion returns a number that changes whenever a topic is created, is deleted or gets more
// partitions.
func (h *Host) TopicsVersion() int64 { return h.topicsVersion.Load() }

// Setting returns the value of the group config s.Group. If the group does not override that
// config, Setting returns the value of the broker config s.Broker, or "" if s names none.
func (h *Host) Setting(groupID string, s membership.Setting) string {
	configs := h.image().Configs
	value, ok := configs.Get(image.ResourceGroup, groupID)[s.Group]
	if !ok && s.Broker != "" {
		value, _ = configs.Layers(h.cfg).Lookup(s.Broker)
	}
	return strings.TrimSpace(value)
}

// WhenMetadataIsCurrent calls done when the broker has caught up with the controller, or else after patience.
func (h *Host) WhenMetadataIsCurrent(patience time.Duration, done func()) {
	h.whenCurrent(patience, done)
}

// OffsetsPartition returns the partition in which a group commits its offsets.
func (h *Host) OffsetsPartition(groupID string) txn.Partition {
	n := cmp.Or(h.PartitionCount(group.OffsetsTopic), int32(h.cfg.Int("offsets.topic.num.partitions")))
	return txn.Partition{Topic: group.OffsetsTopic, Index: group.PartitionFor(groupID, n)}
}

// IsInternal reports whether only brokers write to a topic.
func (h *Host) IsInternal(topic string) bool { return topics.IsInternal(topic) }

// IsUserTopic reports whether an application may have a topic of this name.
func (h *Host) IsUserTopic(name string) bool {
	return topics.IsLegalName(name) && !topics.IsInternal(name)
}

// MayDescribe reports whether the sender of a request is authorized to describe a topic.
func (h *Host) MayDescribe(ctx *rpc.Context, topic string) bool {
	return ctx.May(acl.Describe, acl.ResourceTopic, topic)
}

// FeatureLevel returns the finalized level of a feature.
func (h *Host) FeatureLevel(name string) int16 { return h.image().Features.Level(name) }

// NewProducerID calls done with an unused producer id.
func (h *Host) NewProducerID(done func(int64, *kerr.Error)) { h.producerIDs.allocate(done) }

// CreateInternalTopic asks the controller for a coordinator's topic.
func (h *Host) CreateInternalTopic(name string) { h.autoCreator.Create(nil, name) }

// CreateTopics creates topics on behalf of a client, or of the broker if ctx is nil. It is not an
// error if a topic already exists.
func (h *Host) CreateTopics(ctx *rpc.Context, topics []protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
	req := &protocol.CreateTopicsRequest{Topics: slices.Clone(topics), TimeoutMs: duration.Int32Millis(h.requestTimeout)}
	h.controller.Send(ctx, req, createTopicsVersion, func(resp protocol.Response, err error) {
		if r, ok := resp.(*protocol.CreateTopicsResponse); ok {
			for _, t := range r.Topics {
				if err == nil && t.ErrorCode != kerr.None && t.ErrorCode != kerr.TopicAlreadyExists.Code {
					err = fmt.Errorf("%s: %w: %s", t.Name, kerr.FromCode(t.ErrorCode), coordinator.StringOrEmpty(t.ErrorMessage))
				}
			}
		}
		done(err)
	})
}

// EndOffset asks a partition's leader for its high watermark.
func (h *Host) EndOffset(topic string, partition int32, done func(int64, error)) {
	h.listOffset(topic, partition, replica.LatestTimestamp, done)
}

// LogStartOffset asks a partition's leader for its log start offset.
func (h *Host) LogStartOffset(topic string, partition int32, done func(int64, error)) {
	h.listOffset(topic, partition, replica.EarliestTimestamp, done)
}

func (h *Host) listOffset(topic string, partition int32, timestamp int64, done func(int64, error)) {
	leader, _ := h.Leader(topic, partition)
	req := &protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
		Name: topic,
		Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{
			PartitionIndex: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp,
		}},
	}}}
	h.Send(leader, req, listOffsetsVersion, func(resp protocol.Response, _ error) {
		if r, ok := resp.(*protocol.ListOffsetsResponse); ok && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			done(r.Topics[0].Partitions[0].Offset, kerr.FromCode(r.Topics[0].Partitions[0].ErrorCode))
			return
		}
		done(-1, kerr.LeaderNotAvailable)
	})
}

// Topics returns the group coordinator's view of the topics in the current image.
func Topics(current func() *image.Image) group.Topics { return imageTopics{current} }

type imageTopics struct{ image func() *image.Image }

// TopicByName returns a topic of the current image, or false if it does not exist.
func (t imageTopics) TopicByName(name string) (group.Topic, bool) {
	return groupTopic(t.image().Topics.ByName(name))
}

// TopicByID returns a topic of the current image, or false if it does not exist.
func (t imageTopics) TopicByID(id uuid.UUID) (group.Topic, bool) {
	return groupTopic(t.image().Topics.ByID(id))
}

func groupTopic(t *image.Topic) (group.Topic, bool) {
	if t == nil {
		return group.Topic{}, false
	}
	return group.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))}, true
}
