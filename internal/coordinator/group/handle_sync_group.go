package group

import (
	"bytes"
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// SyncGroup handles API key 14, versions 0–5. v3 adds static members, and v4 is the first
// flexible version. From v5 the request must name the protocol type and the protocol (KIP-559).
//
// Path: validate → shard.sync → the leader's assignment is committed → respond.
// Errors in order: INCONSISTENT_GROUP_PROTOCOL (v5 without a protocol), INVALID_GROUP_ID,
// NOT_COORDINATOR, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION,
// INCONSISTENT_GROUP_PROTOCOL, REBALANCE_IN_PROGRESS (also while the coordinator loads),
// COORDINATOR_NOT_AVAILABLE.
func (s *Service) SyncGroup(ctx *rpc.Context, req *protocol.SyncGroupRequest, respond func(*protocol.SyncGroupResponse)) {
	switch {
	case ctx.APIVersion >= 5 && (req.ProtocolType == nil || req.ProtocolName == nil):
		respond(syncError(kerr.InconsistentGroupProtocol))
		return
	case req.GroupId == "":
		respond(syncError(kerr.InvalidGroupId))
		return
	}
	r := &syncRequest{
		requester: ctx, groupID: req.GroupId, memberID: req.MemberId, instanceID: req.GroupInstanceId, generation: req.GenerationId,
		protocolType: req.ProtocolType, protocol: req.ProtocolName,
		assignments: make(map[string][]byte, len(req.Assignments)),
	}
	for _, a := range req.Assignments {
		r.assignments[a.MemberId] = bytes.Clone(a.Assignment)
	}
	s.do("SyncGroup", r.groupID, func(sh *shard) {
		if g, ok := groupAs[*consumer.Group](sh, r.groupID); ok {
			sh.syncConsumerGroup(g, r, respond)
			return
		}
		sh.sync(r, respond)
	}, func(err error) {
		// Java clients treat COORDINATOR_LOAD_IN_PROGRESS as fatal in SyncGroup, so make them
		// rejoin.
		if errors.Is(err, kerr.CoordinatorLoadInProgress) {
			err = kerr.RebalanceInProgress
		}
		respond(syncError(protocolError(err)))
	})
}
