package group

import (
	"math"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/group/streams"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// describeAll describes groups of one type; G is the group's Go type and D its entry in the
// response. newEntry creates an entry, with an error if one is given, and describe fills it in.
//
// Errors by group: UNSUPPORTED_VERSION, INVALID_GROUP_ID, NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND (also for a group of another protocol).
func describeAll[G protocolGroup, D any](
	s *Service, kind groupType, ids []string, describe func(G, *D), newEntry func(string, error) D, done func([]D),
) {
	results := coordinator.NewGather(len(ids), done)
	for i, id := range ids {
		fail := func(err error) { results.Set(i, newEntry(id, err)) }
		if err := s.checkGroupID(kind, id); err != nil {
			fail(err)
			continue
		}
		s.do("describe a group", id, func(sh *shard) {
			g, ok := groupAs[G](sh, id)
			if !ok {
				fail(sh.notFound(id, kind))
				return
			}
			d := newEntry(id, nil)
			describe(g, &d)
			results.Set(i, d)
		}, fail)
	}
}

func (s *Service) checkGroupID(kind groupType, id string) error {
	err := s.checkEnabled(kind)
	if err == nil && id == "" {
		return kerr.InvalidGroupId
	}
	return err
}

// authorizedOperations returns the AuthorizedOperations field of an entry. math.MinInt32 is the
// protocol's value for "not requested".
func authorizedOperations(requested bool, err error) int32 {
	if requested && err == nil {
		return allGroupOperations
	}
	return math.MinInt32
}

// descriptionNotStored is the TopologyDescriptionStatus that a Kafka broker reports if it has no
// plugin that stores topology descriptions. Ottla never stores them.
const descriptionNotStored = 1

// ConsumerGroupDescribe handles API key 69, versions 0–1. v1 marks the members that use the
// classic protocol (KIP-1099).
func (s *Service) ConsumerGroupDescribe(
	_ *rpc.Context, req *protocol.ConsumerGroupDescribeRequest, respond func(*protocol.ConsumerGroupDescribeResponse),
) {
	type described = protocol.ConsumerGroupDescribeResponseDescribedGroup
	describeAll(s, consumerType, req.GroupIds, (*consumer.Group).Describe, func(id string, err error) described {
		d := described{GroupId: id, AuthorizedOperations: authorizedOperations(req.IncludeAuthorizedOperations, err)}
		d.ErrorCode, d.ErrorMessage = coordinator.ErrorFields(err)
		return d
	}, func(groups []described) { respond(&protocol.ConsumerGroupDescribeResponse{Groups: groups}) })
}

// ShareGroupDescribe handles API key 77, version 1.
func (s *Service) ShareGroupDescribe(
	_ *rpc.Context, req *protocol.ShareGroupDescribeRequest, respond func(*protocol.ShareGroupDescribeResponse),
) {
	type described = protocol.ShareGroupDescribeResponseDescribedGroup
	describeAll(s, shareType, req.GroupIds, (*sharegroup.Group).Describe, func(id string, err error) described {
		d := described{GroupId: id, AuthorizedOperations: authorizedOperations(req.IncludeAuthorizedOperations, err)}
		d.ErrorCode, d.ErrorMessage = coordinator.ErrorFields(err)
		return d
	}, func(groups []described) { respond(&protocol.ShareGroupDescribeResponse{Groups: groups}) })
}

// StreamsGroupDescribe handles API key 89, versions 0–1. v1 adds the assignor and the topology
// description.
func (s *Service) StreamsGroupDescribe(
	_ *rpc.Context, req *protocol.StreamsGroupDescribeRequest, respond func(*protocol.StreamsGroupDescribeResponse),
) {
	type described = protocol.StreamsGroupDescribeResponseDescribedGroup
	describeAll(s, streamsType, req.GroupIds, (*streams.Group).Describe, func(id string, err error) described {
		d := described{GroupId: id, AuthorizedOperations: authorizedOperations(req.IncludeAuthorizedOperations, err)}
		d.ErrorCode, d.ErrorMessage = coordinator.ErrorFields(err)
		if req.IncludeTopologyDescription && err == nil {
			d.TopologyDescriptionStatus = descriptionNotStored
		}
		return d
	}, func(groups []described) { respond(&protocol.StreamsGroupDescribeResponse{Groups: groups}) })
}
