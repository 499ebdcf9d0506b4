package group

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// OffsetDelete handles API key 47, version 0 (KIP-496).
//
// Errors for the whole request, in order: INVALID_GROUP_ID, NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP (if the members are not
// consumers). Errors by partition: UNKNOWN_TOPIC_OR_PARTITION, GROUP_SUBSCRIBED_TO_TOPIC.
func (s *Service) OffsetDelete(ctx *rpc.Context, req *protocol.OffsetDeleteRequest, respond func(*protocol.OffsetDeleteResponse)) {
	finish := func(topics []protocol.OffsetDeleteResponseTopic, err error) {
		resp := protocol.NewOffsetDeleteResponse()
		resp.ErrorCode = kerr.Code(err)
		if err == nil {
			resp.Topics = topics
			s.auditOffsetDeletion(ctx, req.GroupId, topics)
		}
		respond(resp)
	}
	if req.GroupId == "" {
		finish(nil, kerr.InvalidGroupId)
		return
	}
	var known []protocol.OffsetDeleteRequestTopic
	var unknown []protocol.OffsetDeleteResponseTopic
	for _, t := range req.Topics {
		topic, ok := s.topics.TopicByName(t.Name)
		knownTopic := protocol.NewOffsetDeleteRequestTopic()
		knownTopic.Name = t.Name
		unknownTopic := protocol.NewOffsetDeleteResponseTopic()
		unknownTopic.Name = t.Name
		for _, p := range t.Partitions {
			if ok && p.PartitionIndex >= 0 && p.PartitionIndex < topic.Partitions {
				knownTopic.Partitions = append(knownTopic.Partitions, p)
				continue
			}
			partitionResp := protocol.NewOffsetDeleteResponsePartition()
			partitionResp.PartitionIndex, partitionResp.ErrorCode = p.PartitionIndex, kerr.UnknownTopicOrPartition.Code
			unknownTopic.Partitions = append(unknownTopic.Partitions, partitionResp)
		}
		if len(knownTopic.Partitions) > 0 {
			known = append(known, knownTopic)
		}
		if len(unknownTopic.Partitions) > 0 {
			unknown = append(unknown, unknownTopic)
		}
	}
	s.do("OffsetDelete", req.GroupId, func(sh *shard) {
		sh.deleteOffsets(req.GroupId, known, func(topics []protocol.OffsetDeleteResponseTopic, err error) {
			finish(mergeTopics(topics, unknown), err)
		})
	}, func(err error) { finish(nil, err) })
}

// mergeTopics appends the topics of src to dst. If dst already has a topic, it gets the partitions.
func mergeTopics(dst, src []protocol.OffsetDeleteResponseTopic) []protocol.OffsetDeleteResponseTopic {
	positions := make(map[string]int, len(dst))
	for i, t := range slices.Backward(dst) {
		positions[t.Name] = i
	}
	for _, f := range src {
		if i, ok := positions[f.Name]; ok {
			dst[i].Partitions = append(dst[i].Partitions, f.Partitions...)
			continue
		}
		positions[f.Name] = len(dst)
		dst = append(dst, f)
	}
	return dst
}
