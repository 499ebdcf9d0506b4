package group

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// OffsetCommit handles API key 8, versions 2–10. v5 drops the retention time, v6 adds the leader
// epoch (KIP-320), and v7 static members. v8 is the first flexible version. v9 adds the member
// epoch and GROUP_ID_NOT_FOUND (KIP-848), and v10 topic ids.
//
// Path: look up the topics → shard.commit → the records are committed → respond.
//
// Errors, in the order of the checks:
//  1. for a partition that does not exist: UNKNOWN_TOPIC_OR_PARTITION or UNKNOWN_TOPIC_ID
//  2. for all other partitions: NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND
//     (ILLEGAL_GENERATION before v9), UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION,
//     REBALANCE_IN_PROGRESS
//  3. for a single partition: OFFSET_METADATA_TOO_LARGE
func (s *Service) OffsetCommit(
	ctx *rpc.Context, req *protocol.OffsetCommitRequest, respond func(*protocol.OffsetCommitResponse),
) {
	r := &commitRequest{
		requester: ctx, groupID: req.GroupId, memberID: req.MemberId, instanceID: req.GroupInstanceId,
		generation: req.GenerationIdOrMemberEpoch, retentionMs: req.RetentionTimeMs, version: ctx.APIVersion,
	}
	buildResponse := s.resolveTopics(r, req.Topics, ctx.APIVersion >= 10)
	done := func(err error) { respond(buildResponse(err)) }
	if len(r.topics) == 0 {
		done(nil)
		return
	}
	s.do("OffsetCommit", r.groupID, func(sh *shard) { sh.commit(r, s.auditCommit(ctx, sh, r, done)) }, done)
}

// resolveTopics looks up the requested partitions, and adds those that exist to r. It returns a
// function that builds the response once r has been committed or has failed.
func (s *Service) resolveTopics(
	r *commitRequest, topics []protocol.OffsetCommitRequestTopic, byID bool,
) (buildResponse func(error) *protocol.OffsetCommitResponse) {
	resp := protocol.NewOffsetCommitResponse()
	resp.Topics = make([]protocol.OffsetCommitResponseTopic, 0, len(topics))
	// positions maps each partition in r.topics to its entry in resp.
	type position struct{ topic, partition int }
	var positions [][]position
	for _, t := range topics {
		topic, ok, errUnknown := s.findTopic(byID, t.Name, t.TopicId)
		topicResp := protocol.NewOffsetCommitResponseTopic()
		topicResp.Name, topicResp.TopicId = t.Name, t.TopicId
		topicResp.Partitions = make([]protocol.OffsetCommitResponsePartition, 0, len(t.Partitions))
		existing := commitTopic{name: topic.Name, id: topic.ID, partitions: make([]protocol.OffsetCommitRequestPartition, 0, len(t.Partitions))}
		topicPositions := make([]position, 0, len(t.Partitions))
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
