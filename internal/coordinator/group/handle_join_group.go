package group

import (
	"bytes"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// JoinGroup handles API key 11, versions 0–9. v1 adds the rebalance timeout. From v4, a new
// dynamic member must rejoin with the id that it is given (KIP-394). v5 adds static members
// (KIP-345), and v6 is the first flexible version. v7 adds the protocol type to the response
// (KIP-559), v8 adds the client's reason (KIP-800), and v9 can tell the leader to skip the
// assignment (KIP-814).
//
// Path: validate → shard.join → the next generation starts → respond.
// Errors in order: INVALID_GROUP_ID, INVALID_SESSION_TIMEOUT, NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, UNKNOWN_MEMBER_ID (no such group), GROUP_MAX_SIZE_REACHED,
// INCONSISTENT_GROUP_PROTOCOL, MEMBER_ID_REQUIRED, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID.
func (s *Service) JoinGroup(ctx *rpc.Context, req *protocol.JoinGroupRequest, respond func(*protocol.JoinGroupResponse)) {
	version := ctx.APIVersion
	finish := func(resp *protocol.JoinGroupResponse) {
		if version < 7 && resp.ProtocolName == nil {
			resp.ProtocolName = new(string) // the field cannot be null before v7
		}
		s.joinRejections.Note(ctx, kerr.FromCode(resp.ErrorCode), "group", req.GroupId)
		respond(resp)
	}
	switch {
	case req.GroupId == "":
		finish(joinError(req.MemberId, kerr.InvalidGroupId))
		return
	case req.SessionTimeoutMs < s.cfg.MinSessionTimeoutMs || req.SessionTimeoutMs > s.cfg.MaxSessionTimeoutMs:
		finish(joinError(req.MemberId, kerr.InvalidSessionTimeout))
		return
	}
	r := &joinRequest{
		requester: ctx, groupID: req.GroupId, memberID: req.MemberId, instanceID: req.GroupInstanceId,
		clientID: ctx.ClientID, clientHost: ctx.ClientHost(), mayDescribe: s.clientOf(ctx).MayDescribe,
		protocolType: req.ProtocolType, protocols: copyProtocols(req.Protocols),
		sessionTimeoutMs: req.SessionTimeoutMs, rebalanceTimeoutMs: req.RebalanceTimeoutMs,
		reason:               coordinator.StringOrEmpty(req.Reason),
		requireKnownMemberID: version >= 4, supportsSkipAssignment: version >= 9,
	}
	if version == 0 {
		r.rebalanceTimeoutMs = r.sessionTimeoutMs
	}
	s.do("JoinGroup", r.groupID, func(sh *shard) { sh.join(r, finish) }, func(err error) {
		finish(joinError("", protocolError(err)))
	})
}

// copyProtocols copies the protocols, because the server reuses the request's buffer. If a name
// occurs twice, it keeps the first protocol.
func copyProtocols(protocols []protocol.JoinGroupRequestProtocol) []memberProtocol {
	copied := make([]memberProtocol, 0, len(protocols))
	seen := make(map[string]struct{}, len(protocols))
	for _, p := range protocols {
		if _, duplicate := seen[p.Name]; duplicate {
			continue
		}
		seen[p.Name] = struct{}{}
		copied = append(copied, memberProtocol{p.Name, bytes.Clone(p.Metadata)})
	}
	return copied
}
