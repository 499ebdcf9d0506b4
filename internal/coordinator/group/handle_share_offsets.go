package group

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

type (
	shareTopicQuery  = protocol.DescribeShareGroupOffsetsRequestTopic
	shareGroupOffset = protocol.DescribeShareGroupOffsetsResponseGroup
	shareTopicOffset = protocol.DescribeShareGroupOffsetsResponseTopic
	shareOffset      = protocol.DescribeShareGroupOffsetsResponsePartition
)

// DescribeShareGroupOffsets handles API key 90, versions 0–1. v1 adds the lag (KIP-1226). A null
// topic list selects all topics that the group has state for.
//
// It asks the share coordinator for each partition's start offset and, to compute the lag, the
// partition's leader for its end offset.
//
// Errors by group: UNSUPPORTED_VERSION, INVALID_GROUP_ID, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS.
func (s *Service) DescribeShareGroupOffsets(
	_ *rpc.Context, req *protocol.DescribeShareGroupOffsetsRequest,
	respond func(*protocol.DescribeShareGroupOffsetsResponse),
) {
	coordinator.Each(req.Groups, func(q protocol.DescribeShareGroupOffsetsRequestGroup, done func(shareGroupOffset)) {
		describe := func(err error) {
			if err != nil {
				q.Topics = nil
			}
			coordinator.Each(q.Topics, func(t shareTopicQuery, done func(shareTopicOffset)) { s.describeShareTopic(q.GroupId, t, done) },
				func(topics []shareTopicOffset) {
					done(shareGroupOffset{GroupId: q.GroupId, Topics: topics, ErrorCode: kerr.Code(err)})
				})
		}
		if err := s.checkGroupID(shareType, q.GroupId); err != nil || q.Topics != nil {
			describe(err)
			return
		}
		s.do("DescribeShareGroupOffsets", q.GroupId, func(sh *shard) {
			if g, ok := groupAs[*sharegroup.Group](sh, q.GroupId); ok {
				for t, partitions := range g.Initialized().ByTopic(s.host) {
					q.Topics = append(q.Topics, shareTopicQuery{TopicName: t.Name, Partitions: partitions})
				}
			}
			describe(nil)
		}, describe)
	}, func(groups []shareGroupOffset) { respond(&protocol.DescribeShareGroupOffsetsResponse{Groups: groups}) })
}

func (s *Service) describeShareTopic(groupID string, q shareTopicQuery, done func(shareTopicOffset)) {
	topic, _ := s.host.TopicByName(q.TopicName)
	coordinator.Each(q.Partitions, func(partition int32, done func(shareOffset)) {
		o := shareOffset{PartitionIndex: partition, StartOffset: share.NoOffset, Lag: -1}
		if partition < 0 || partition >= topic.Partitions {
			done(o)
			return
		}
		key := share.Key{Group: groupID, Topic: topic.ID, Partition: partition}
		s.host.RunStateOp(share.Summarize, key, share.State{}, func(state share.State, err error) {
			o.ErrorCode = kerr.Code(err)
			if err == nil {
				o.StartOffset, o.LeaderEpoch = state.StartOffset, state.LeaderEpoch
			}
			// state.Completed counts the finished records after the start offset, or is -1 if
			// unknown. Without it, the lag stays -1.
			if o.StartOffset == share.NoOffset || state.Completed < 0 {
				done(o)
				return
			}
			s.shareLag(topic.Name, partition, state, func(lag int64, err error) {
				o.ErrorCode = kerr.Code(err)
				o.Lag = lag
				done(o)
			})
		})
	}, func(offsets []shareOffset) {
		done(shareTopicOffset{TopicName: q.TopicName, TopicId: topic.ID, Partitions: offsets})
	})
}

// The values of the create parameter of changeShareGroup.
const createIfMissing, mustExist = true, false

// changeShareGroup runs an administrator's change on a share group, and calls done when the change
// is committed.
func (s *Service) changeShareGroup(
	ctx *rpc.Context, groupID string, create bool, change func(*sharegroup.Group, func(error)), done func(error),
) {
	if err := s.checkGroupID(shareType, groupID); err != nil {
		done(err)
		return
	}
	s.do("change share offsets", groupID, func(sh *shard) {
		if create {
			if err := sh.rt.Admit(sh.budgetStanding(groupID), groupBytes+len(groupID), ctx); err != nil {
				done(err)
				return
			}
		}
		if err := withGroup(sh, groupID, shareType, create, func(g *sharegroup.Group) error {
			change(g, func(err error) { sh.rt.Finish(err, done) })
			return nil
		}); err != nil {
			done(err)
		}
	}, done)
}

// AlterShareGroupOffsets handles API key 91, version 0. It creates the group if it does not exist.
//
// Errors for the whole request: those of DescribeShareGroupOffsets, GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP and
// OPERATION_NOT_ATTEMPTED. Error by partition: UNKNOWN_TOPIC_OR_PARTITION.
func (s *Service) AlterShareGroupOffsets(
	ctx *rpc.Context, req *protocol.AlterShareGroupOffsetsRequest, respond func(*protocol.AlterShareGroupOffsetsResponse),
) {
	resp, startOffsets := protocol.NewAlterShareGroupOffsetsResponse(), make(map[membership.Unit]int64)
	for _, t := range req.Topics {
		topic, _ := s.host.TopicByName(t.TopicName)
		result := protocol.AlterShareGroupOffsetsResponseTopic{TopicName: t.TopicName, TopicId: topic.ID}
		for _, p := range t.Partitions {
			r := protocol.AlterShareGroupOffsetsResponsePartition{PartitionIndex: p.PartitionIndex}
			if p.PartitionIndex < 0 || p.PartitionIndex >= topic.Partitions {
				r.ErrorCode = kerr.UnknownTopicOrPartition.Code
			} else {
				startOffsets[membership.Unit{Key: membership.TopicKey(topic.ID), Partition: p.PartitionIndex}] = p.StartOffset
			}
			result.Partitions = append(result.Partitions, r)
		}
		resp.Responses = append(resp.Responses, result)
	}
	alter := func(g *sharegroup.Group, done func(error)) { g.ResetOffsets(s.host, startOffsets, done) }
	s.changeShareGroup(ctx, req.GroupId, createIfMissing, alter, func(err error) {
		resp.ErrorCode, resp.ErrorMessage = coordinator.ErrorFields(err)
		if err != nil {
			resp.Responses = nil
		}
		s.auditShareReset(ctx, req.GroupId, resp.Responses)
		respond(resp)
	})
}

// DeleteShareGroupOffsets handles API key 92, version 0. Its errors are those of
// AlterShareGroupOffsets. A topic that the group has no state for also fails with
// UNKNOWN_TOPIC_OR_PARTITION.
func (s *Service) DeleteShareGroupOffsets(
	ctx *rpc.Context, req *protocol.DeleteShareGroupOffsetsRequest, respond func(*protocol.DeleteShareGroupOffsetsResponse),
) {
	resp := protocol.NewDeleteShareGroupOffsetsResponse()
	s.changeShareGroup(ctx, req.GroupId, mustExist, func(g *sharegroup.Group, done func(error)) {
		toDelete := make(map[uuid.UUID]bool)
		for _, t := range req.Topics {
			r := protocol.DeleteShareGroupOffsetsResponseTopic{TopicName: t.TopicName}
			topic, _ := s.host.TopicByName(t.TopicName)
			if _, isRepeated := toDelete[topic.ID]; !isRepeated {
				toDelete[topic.ID] = g.HasState(topic)
			}
			if toDelete[topic.ID] {
				r.TopicId = topic.ID
			} else {
				err := coordinator.Errorf(kerr.UnknownTopicOrPartition, "The group has no offsets for this topic.")
				r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
			}
			resp.Responses = append(resp.Responses, r)
		}
		g.DeleteOffsets(s.host, func(t Topic) bool { return toDelete[t.ID] }, done)
	}, func(err error) {
		resp.ErrorCode, resp.ErrorMessage = coordinator.ErrorFields(err)
		if err != nil {
			resp.Responses = nil
		}
		s.auditShareOffsetDeletion(ctx, req.GroupId, resp.Responses)
		respond(resp)
	})
}
