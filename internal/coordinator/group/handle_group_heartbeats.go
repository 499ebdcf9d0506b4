package group

import (
	"cmp"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/group/streams"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// runAndCommit runs an event on a group's shard, and calls done when the event's writes are
// committed. If validationErr is set, it skips the event and passes that error to done.
func (s *Service) runAndCommit(name, groupID string, validationErr error, event func(*shard) error, done func(error)) {
	if validationErr != nil {
		done(validationErr)
		return
	}
	s.do(name, groupID, func(sh *shard) { sh.rt.Finish(event(sh), done) }, done)
}

// ConsumerGroupHeartbeat handles API key 68, versions 0–1 (KIP-848). v1 adds subscriptions by
// regular expression, and has the client generate its member id (KIP-1082).
//
// Path: validate → convert a classic group → consumer.Group.Heartbeat → commit → respond.
// Errors in order: UNSUPPORTED_VERSION, INVALID_REQUEST, UNSUPPORTED_ASSIGNOR,
// INVALID_REGULAR_EXPRESSION, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND,
// GROUP_MAX_SIZE_REACHED, UNKNOWN_MEMBER_ID, UNRELEASED_INSTANCE_ID, FENCED_INSTANCE_ID,
// FENCED_MEMBER_EPOCH.
func (s *Service) ConsumerGroupHeartbeat(
	ctx *rpc.Context, req *protocol.ConsumerGroupHeartbeatRequest, respond func(*protocol.ConsumerGroupHeartbeatResponse),
) {
	joins := req.MemberEpoch == membership.JoinEpoch
	if ctx.APIVersion == 0 && joins && req.MemberId == "" {
		req.MemberId = uuid.Draw(s.env.Rand().Read).String()
	}
	var resp *protocol.ConsumerGroupHeartbeatResponse
	validationErr := cmp.Or(s.checkEnabled(consumerType), consumer.Validate(req, s.host))
	s.runAndCommit("ConsumerGroupHeartbeat", req.GroupId, validationErr, func(sh *shard) error {
		resubscribes := req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil
		if err := sh.admitHeartbeat(req.GroupId, req.MemberEpoch, resubscribes, ctx); err != nil {
			return err
		}
		if err := sh.maybeUpgrade(req); err != nil {
			return err
		}
		return sh.noteHeartbeat(ctx, req.GroupId, req.MemberId, req.MemberEpoch, req.RebalanceTimeoutMs, func() error {
			return withGroup(sh, req.GroupId, consumerType, joins, func(g *consumer.Group) (err error) {
				resp, err = g.Heartbeat(s.clientOf(ctx), req)
				return err
			})
		})
	}, func(err error) {
		if err != nil {
			s.noteHeartbeatError(ctx, req.GroupId, req.MemberEpoch, err)
			resp = protocol.NewConsumerGroupHeartbeatResponse()
			resp.ErrorCode, resp.ErrorMessage = coordinator.ErrorFields(err)
		}
		respond(resp)
	})
}

// ShareGroupHeartbeat handles API key 76, version 1 (KIP-932). Its errors are those of
// ConsumerGroupHeartbeat, except for the ones about assignors, regular expressions and static
// members.
func (s *Service) ShareGroupHeartbeat(
	ctx *rpc.Context, req *protocol.ShareGroupHeartbeatRequest, respond func(*protocol.ShareGroupHeartbeatResponse),
) {
	var resp *protocol.ShareGroupHeartbeatResponse
	done := func(err error) {
		if err != nil {
			s.noteHeartbeatError(ctx, req.GroupId, req.MemberEpoch, err)
			resp = protocol.NewShareGroupHeartbeatResponse()
			resp.ErrorCode, resp.ErrorMessage = coordinator.ErrorFields(err)
		}
		respond(resp)
	}
	if err := cmp.Or(s.checkEnabled(shareType), sharegroup.Validate(req)); err != nil {
		done(err)
		return
	}
	s.do("ShareGroupHeartbeat", req.GroupId, func(sh *shard) {
		subscribes := req.SubscribedTopicNames != nil
		err := sh.admitHeartbeat(req.GroupId, req.MemberEpoch, subscribes, ctx)
		if err == nil {
			err = withGroup(sh, req.GroupId, shareType, req.MemberEpoch == membership.JoinEpoch, func(g *sharegroup.Group) (err error) {
				resp, err = g.Heartbeat(s.clientOf(ctx), req)
				return err
			})
		}
		if g, ok := groupAs[*sharegroup.Group](sh, req.GroupId); ok && subscribes && err == nil {
			g.Finish(done)
			return
		}
		sh.rt.Finish(err, done)
	}, done)
}

// StreamsGroupHeartbeat handles API key 88, versions 0–1 (KIP-1071). v1 adds a 64-bit recovery
// lag and the status MISSING_CLIENT_TAGS.
//
// Its errors are STREAMS_INVALID_TOPOLOGY and those of ConsumerGroupHeartbeat, except for the ones
// about assignors and regular expressions. A missing topic is reported as a status in the response,
// not as an error.
func (s *Service) StreamsGroupHeartbeat(
	ctx *rpc.Context, req *protocol.StreamsGroupHeartbeatRequest, respond func(*protocol.StreamsGroupHeartbeatResponse),
) {
	client := streams.Client{Client: s.clientOf(ctx), Version: ctx.APIVersion}
	client.CreateTopics = func(topics []protocol.CreateTopicsRequestCreatableTopic, done func(error)) {
		s.host.CreateTopics(ctx, topics, done)
	}
	var resp *protocol.StreamsGroupHeartbeatResponse
	validationErr := cmp.Or(s.checkEnabled(streamsType), streams.Validate(req, s.host.IsUserTopic))
	s.runAndCommit("StreamsGroupHeartbeat", req.GroupId, validationErr, func(sh *shard) error {
		if err := sh.admitHeartbeat(req.GroupId, req.MemberEpoch, req.ClientTags != nil, ctx); err != nil {
			return err
		}
		return sh.noteHeartbeat(ctx, req.GroupId, req.MemberId, req.MemberEpoch, req.RebalanceTimeoutMs, func() error {
			return withGroup(sh, req.GroupId, streamsType, req.MemberEpoch == membership.JoinEpoch, func(g *streams.Group) (err error) {
				resp, err = g.Heartbeat(client, req)
				return err
			})
		})
	}, func(err error) {
		if err != nil {
			s.noteHeartbeatError(ctx, req.GroupId, req.MemberEpoch, err)
			resp = protocol.NewStreamsGroupHeartbeatResponse()
			resp.ErrorCode, resp.ErrorMessage = coordinator.ErrorFields(err)
		}
		respond(resp)
	})
}

// StreamsGroupTopologyDescriptionUpdate handles API key 93, version 0. Kafka hands the description
// to a Java plugin. Ottla responds like a Kafka broker without such a plugin: it rejects the
// request, and never asks clients for a description.
func (s *Service) StreamsGroupTopologyDescriptionUpdate(_ *rpc.Context, _ *protocol.StreamsGroupTopologyDescriptionUpdateRequest,
	respond func(*protocol.StreamsGroupTopologyDescriptionUpdateResponse),
) {
	message := "This broker does not store topology descriptions."
	respond(&protocol.StreamsGroupTopologyDescriptionUpdateResponse{ErrorCode: kerr.UnsupportedVersion.Code, ErrorMessage: &message})
}
