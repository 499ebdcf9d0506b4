package group

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// OffsetCommit (8), versions 2-10: v5 without retention time, v6 leader epoch (KIP-320), v7 static members, v8 flexible,
// v9 member epoch and GROUP_ID_NOT_FOUND (KIP-848), v10 topic ids.
//
// Path: topics → shard.commit → the records are committed → respond.
// Errors in order: by partition UNKNOWN_TOPIC_OR_PARTITION or UNKNOWN_TOPIC_ID; then for all others NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND (v9+) or ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID,
// ILLEGAL_GENERATION, REBALANCE_IN_PROGRESS; by partition OFFSET_METADATA_TOO_LARGE.
func (s *Service) OffsetCommit(
	ctx *rpc.Context, req *protocol.OffsetCommitRequest, respond func(*protocol.OffsetCommitResponse),
) {
	r := &commitRequest{
		requester: ctx, groupID: req.GroupId, memberID: req.MemberId, instanceID: req.GroupInstanceId,
		generation: req.GenerationIdOrMemberEpoch, retentionMs: req.RetentionTimeMs, version: ctx.APIVersion,
	}
	finish := s.resolveTopics(r, req.Topics, ctx.APIVersion >= 10)
	done := func(err error) { respond(finish(err)) }
	if len(r.topics) == 0 {
		done(nil)
		return
	}
	s.do("OffsetCommit", r.groupID, func(sh *shard) { sh.commit(r, done) }, done)
}

// resolveTopics adds the partitions that exist to r. The returned function builds the response from
// the result of their commit.
func (s *Service) resolveTopics(
	r *commitRequest, topics []protocol.OffsetCommitRequestTopic, byID bool,
) (finish func(error) *protocol.OffsetCommitResponse) {
	resp := protocol.NewOffsetCommitResponse()
	resp.Topics = make([]protocol.OffsetCommitResponseTopic, 0, len(topics))
	// positions maps each partition in r.topics to its entry in resp.
	type position struct{ topic, partition int }
	var positions [][]position
	for _, t := range topics {
		topic, ok, errUnknown := s.findTopic(byID, t.Name, t.TopicId)
		topicResp := protocol.NewOffsetCommitResponseTopic()
		topicResp.Name, topicResp.TopicId = t.Name, t.TopicId
		existing := commitTopic{name: topic.Name, id: topic.ID}
		var topicPositions []position
		for _, p := range t.Partitions {
			partitionResp := protocol.NewOffsetCommitResponsePartition()
			partitionResp.PartitionIndex = p.PartitionIndex
			switch {
			case !ok:
				partitionResp.ErrorCode = errUnknown.Code
			case p.PartitionIndex < 0 || p.PartitionIndex >= topic.Partitions:
				partitionResp.ErrorCode = kerr.UnknownTopicOrPartition.Code
			default:
				existing.partitions = append(existing.partitions, p)
				topicPositions = append(topicPositions, position{len(resp.Topics), len(topicResp.Partitions)})
			}
			topicResp.Partitions = append(topicResp.Partitions, partitionResp)
		}
		resp.Topics = append(resp.Topics, topicResp)
		if len(existing.partitions) > 0 {
			r.topics, positions = append(r.topics, existing), append(positions, topicPositions)
		}
	}
	return func(err error) *protocol.OffsetCommitResponse {
		for i, t := range r.topics {
			for j, at := range positions[i] {
				code := kerr.Code(err)
				if err == nil {
					code = t.errors[j]
				}
				resp.Topics[at.topic].Partitions[at.partition].ErrorCode = code
			}
		}
		return resp
	}
}

// findTopic looks up a topic by id or by name. errUnknown is the error to report if the topic does
// not exist.
func (s *Service) findTopic(byID bool, name string, id [16]byte) (t Topic, ok bool, errUnknown *kerr.Error) {
	if byID {
		t, ok = s.topics.TopicByID(id)
		return t, ok, kerr.UnknownTopicId
	}
	t, ok = s.topics.TopicByName(name)
	return t, ok, kerr.UnknownTopicOrPartition
}
