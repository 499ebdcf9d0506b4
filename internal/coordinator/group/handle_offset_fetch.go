package group

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// OffsetFetch handles API key 9, versions 1–10. From v2, a null topic list means all topics, and
// the response has a top-level error. v5 adds the leader epoch (KIP-320), and v6 is the first
// flexible version. v7 adds stable offsets (KIP-447), v8 several groups (KIP-709), v9 the member
// epoch (KIP-848), and v10 topic ids.
//
// Path: shard.fetch → all earlier writes are committed → respond.
// Errors by group, in order: NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, UNKNOWN_MEMBER_ID,
// STALE_MEMBER_EPOCH. Errors by partition: UNKNOWN_TOPIC_ID, UNSTABLE_OFFSET_COMMIT. An unknown
// group is not an error; it just has no offsets.
func (s *Service) OffsetFetch(ctx *rpc.Context, req *protocol.OffsetFetchRequest, respond func(*protocol.OffsetFetchResponse)) {
	if ctx.APIVersion < 8 {
		s.fetchOneGroup(ctx.APIVersion, req, respond)
		return
	}
	byID := ctx.APIVersion >= 10
	gather := coordinator.NewGather(len(req.Groups), func(groups []protocol.OffsetFetchResponseGroup) {
		resp := protocol.NewOffsetFetchResponse()
		resp.Groups = groups
		respond(resp)
	})
	for i, g := range req.Groups {
		r := &fetchRequest{
			groupID: g.GroupId, memberID: g.MemberId, epoch: g.MemberEpoch, requireStable: req.RequireStable, allTopics: g.Topics == nil,
		}
		var unknown []protocol.OffsetFetchResponseTopics
		for _, t := range g.Topics {
			f := fetchTopic{name: t.Name, partitions: t.PartitionIndexes}
			if byID {
				topic, ok := s.topics.TopicByID(t.TopicId)
				if !ok {
					unknown = append(unknown, unknownTopicResponse(t.TopicId, t.PartitionIndexes))
					continue
				}
				f.name, f.id = topic.Name, topic.ID
			} else if topic, ok := s.topics.TopicByName(t.Name); ok {
				f.id = topic.ID
			}
			r.topics = append(r.topics, f)
		}
		s.fetchGroup(r, func(topics []fetchedTopic, err error) {
			result := protocol.NewOffsetFetchResponseGroup()
			result.GroupId, result.ErrorCode = r.groupID, kerr.Code(err)
			if err == nil {
				result.Topics = make([]protocol.OffsetFetchResponseTopics, 0, len(topics)+len(unknown))
				for _, t := range topics {
					if topicResp, ok := s.topicResponse(t, byID); ok {
						result.Topics = append(result.Topics, topicResp)
					}
				}
				result.Topics = append(result.Topics, unknown...)
			}
			gather.Set(i, result)
		})
	}
}

// topicResponse converts one topic's result. It returns false if the topic must be left out: the
// response identifies topics by id, but the topic has been deleted and no longer has one.
func (s *Service) topicResponse(t fetchedTopic, byID bool) (protocol.OffsetFetchResponseTopics, bool) {
	result := protocol.NewOffsetFetchResponseTopics()
	result.Name, result.TopicId = t.name, t.id
	if byID && result.TopicId == uuid.Zero {
		topic, ok := s.topics.TopicByName(t.name)
		if !ok {
			return result, false
		}
		result.TopicId = topic.ID
	}
	result.Partitions = slices.Grow(result.Partitions, len(t.partitions))
	for i, p := range t.partitions {
		partitionResp := protocol.NewOffsetFetchResponsePartitions()
		partitionResp.PartitionIndex, partitionResp.ErrorCode = p.partition, p.err
		partitionResp.CommittedOffset, partitionResp.CommittedLeaderEpoch = p.offset, p.leaderEpoch
		partitionResp.Metadata = &t.partitions[i].metadata
		result.Partitions = append(result.Partitions, partitionResp)
	}
	return result, true
}

func unknownTopicResponse(id uuid.UUID, partitions []int32) protocol.OffsetFetchResponseTopics {
	result := protocol.NewOffsetFetchResponseTopics()
	result.TopicId = id
	for _, p := range partitions {
		partitionResp := protocol.NewOffsetFetchResponsePartitions()
		partitionResp.PartitionIndex, partitionResp.CommittedOffset, partitionResp.ErrorCode = p, -1, kerr.UnknownTopicId.Code
		partitionResp.Metadata = new(string)
		result.Partitions = append(result.Partitions, partitionResp)
	}
	return result
}

// fetchOneGroup handles versions up to 7, which name a single group.
func (s *Service) fetchOneGroup(version int16, req *protocol.OffsetFetchRequest, respond func(*protocol.OffsetFetchResponse)) {
	r := &fetchRequest{groupID: req.GroupId, epoch: -1, requireStable: req.RequireStable, allTopics: version >= 2 && req.Topics == nil}
	for _, t := range req.Topics {
		f := fetchTopic{name: t.Name, partitions: t.PartitionIndexes}
		if topic, ok := s.topics.TopicByName(t.Name); ok {
			f.id = topic.ID
		}
		r.topics = append(r.topics, f)
	}
	s.fetchGroup(r, func(topics []fetchedTopic, err error) {
		resp := protocol.NewOffsetFetchResponse()
		switch {
		case err != nil && version >= 2:
			resp.ErrorCode = kerr.Code(err)
			topics = nil
		case err != nil: // v1 has errors by partition only
			topics = nil
			for _, t := range r.topics {
				result := fetchedTopic{name: t.name}
				for _, p := range t.partitions {
					result.partitions = append(result.partitions, withoutOffset(p, kerr.Code(err)))
				}
				topics = append(topics, result)
			}
		}
		resp.Topics = make([]protocol.OffsetFetchResponseTopic, 0, len(topics))
		for _, t := range topics {
			result := protocol.NewOffsetFetchResponseTopic()
			result.Name = t.name
			result.Partitions = slices.Grow(result.Partitions, len(t.partitions))
			for i, p := range t.partitions {
				partitionResp := protocol.NewOffsetFetchResponsePartition()
				partitionResp.PartitionIndex, partitionResp.ErrorCode = p.partition, p.err
				partitionResp.CommittedOffset, partitionResp.CommittedLeaderEpoch = p.offset, p.leaderEpoch
				partitionResp.Metadata = &t.partitions[i].metadata
				result.Partitions = append(result.Partitions, partitionResp)
			}
			resp.Topics = append(resp.Topics, result)
		}
		respond(resp)
	})
}

// fetchGroup reads a group's offsets, and calls done once everything that it read is committed. A
// client therefore never sees an offset that a failover could undo.
func (s *Service) fetchGroup(r *fetchRequest, done func([]fetchedTopic, error)) {
	s.do("OffsetFetch", r.groupID, func(sh *shard) {
		topics, err := sh.fetch(r)
		if err != nil {
			done(nil, err)
			return
		}
		sh.rt.WhenCommitted(func(err error) {
			if errors.Is(err, kerr.CoordinatorNotAvailable) {
				// Consumers before 3.9 do not retry COORDINATOR_NOT_AVAILABLE here.
				err = kerr.NotCoordinator
			}
			done(topics, err)
		})
	}, func(err error) { done(nil, err) })
}
