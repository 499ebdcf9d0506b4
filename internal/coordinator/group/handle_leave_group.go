package group

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// LeaveGroup handles API key 13, versions 0–5. v3 can remove several members, which it may name
// by instance id (KIP-345). v4 is the first flexible version, and v5 adds reasons (KIP-800).
//
// Errors for the whole request, in order: INVALID_GROUP_ID, NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS. Errors by member: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID. Up to v2,
// the member's error becomes the top-level error.
func (s *Service) LeaveGroup(ctx *rpc.Context, req *protocol.LeaveGroupRequest, respond func(*protocol.LeaveGroupResponse)) {
	version := ctx.APIVersion
	finish := func(err error, members []protocol.LeaveGroupResponseMemberResponse) {
		resp := protocol.NewLeaveGroupResponse()
		resp.ErrorCode = kerr.Code(err)
		if version >= 3 {
			resp.Members = members
		} else if err == nil && len(members) > 0 {
			resp.ErrorCode = members[0].ErrorCode
		}
		respond(resp)
	}
	if req.GroupId == "" {
		finish(kerr.InvalidGroupId, nil)
		return
	}
	members := req.Members
	if version < 3 {
		m := protocol.NewLeaveGroupRequestMemberIdentity()
		m.MemberId = req.MemberId
		members = []protocol.LeaveGroupRequestMemberIdentity{m}
	}
	s.do("LeaveGroup", req.GroupId, func(sh *shard) {
		results, err := sh.leave(req.GroupId, members)
		if err == nil && len(results) == 1 && results[0].ErrorCode == kerr.None {
			sh.note(req.GroupId, ctx, event{isLeave: true, member: hashOfName(members[0].MemberId), reason: coordinator.StringOrEmpty(members[0].Reason)})
		}
		sh.rt.Finish(err, func(err error) {
			if err != nil {
				results = nil
			}
			finish(err, results)
		})
	}, func(err error) { finish(err, nil) })
}
