package group

import (
	"errors"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Heartbeat handles API key 12, versions 0–4. v3 adds static members, and v4 is the first
// flexible version.
//
// Errors in order: INVALID_GROUP_ID, NOT_COORDINATOR, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID,
// ILLEGAL_GENERATION, REBALANCE_IN_PROGRESS. While the coordinator is still loading the group's
// partition, a heartbeat succeeds without any check.
func (s *Service) Heartbeat(_ *rpc.Context, req *protocol.HeartbeatRequest, respond func(*protocol.HeartbeatResponse)) {
	finish := func(err error) {
		resp := protocol.NewHeartbeatResponse()
		resp.ErrorCode = kerr.Code(err)
		respond(resp)
	}
	if req.GroupId == "" {
		finish(kerr.InvalidGroupId)
		return
	}
	s.do("Heartbeat", req.GroupId, func(sh *shard) {
		finish(sh.heartbeat(req.GroupId, req.MemberId, req.GroupInstanceId, req.GenerationId))
	}, func(err error) {
		if errors.Is(err, kerr.CoordinatorLoadInProgress) {
			err = nil
		}
		finish(err)
	})
}
