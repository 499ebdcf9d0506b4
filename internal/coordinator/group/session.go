package group

import (
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// newMemberJoinTimeout is how long a member's first JoinGroup may be pending before it counts as
// abandoned.
const newMemberJoinTimeout = 5 * time.Minute

func (s *shard) newSessionTimer(g *classicGroup, m *member) *coordinator.Timer {
	return s.rt.NewTimer("session of a member", func() { s.expireMember(g, m.id) })
}

// heartbeat handles the Heartbeat of a classic member, which may belong to a consumer group.
func (s *shard) heartbeat(groupID, memberID string, instanceID *string, generation int32) error {
	if g, ok := groupAs[*consumer.Group](s, groupID); ok {
		return g.HeartbeatClassic(membership.Heartbeat{MemberID: memberID, InstanceID: instanceID, Epoch: generation})
	}
	g, ok := s.groups[groupID].(*classicGroup)
	if !ok {
		return kerr.UnknownMemberId
	}
	if err := g.validateMember(memberID, instanceID, "heartbeat"); err != nil {
		return err
	}
	if generation != g.generation {
		return kerr.IllegalGeneration
	}
	if g.owesRebalance {
		s.prepareRebalance(g, "the group has not rebalanced since it became a classic group")
	}
	switch g.state {
	case empty:
		return kerr.UnknownMemberId
	case preparingRebalance:
		s.resetSessionTimer(g.byID[memberID])
		return kerr.RebalanceInProgress
		// This includes CompletingRebalance, because members send heartbeats as soon as they have
		// joined.
	default:
		s.resetSessionTimer(g.byID[memberID])
		return nil
	}
}

func (s *shard) resetSessionTimer(m *member) { m.sessionTimer.Reset(ms(m.sessionTimeoutMs)) }

// expireMember removes a member whose session has timed out, or a member id that was issued with
// MEMBER_ID_REQUIRED and never used.
func (s *shard) expireMember(g *classicGroup, id string) {
	if !s.isCurrent(g) {
		return
	}
	if _, pending := g.pendingMembers[id]; pending {
		g.logger().Debug("Dropped a member id that its client never used", "memberId", id)
		g.remove(id)
		if g.state == preparingRebalance && g.allJoined() {
			s.completeJoin(g)
		}
		return
	}
	m, ok := g.byID[id]
	if !ok || m.exemptFromHeartbeats() {
		return
	}
	g.logger().Info("Removed a member from its group",
		"memberId", id, "reason", "session timeout", "sessionTimeoutMs", m.sessionTimeoutMs)
	g.noteWaitEnd(m.sessionTimer.Elapsed(), s.nowMs())
	g.respondToJoin(m, joinError("", kerr.UnknownMemberId))
	g.remove(id)
	switch {
	case g.state == stable || g.state == completingRebalance:
		s.rebalanceOrCompleteJoin(g, "the session of member "+id+" timed out")
	case g.state == preparingRebalance && g.allJoined():
		s.completeJoin(g)
	}
}

// leave handles LeaveGroup. The sender is a member, or an admin client that removes static members
// by instance id.
func (s *shard) leave(
	groupID string, members []protocol.LeaveGroupRequestMemberIdentity,
) ([]protocol.LeaveGroupResponseMemberResponse, error) {
	if g, ok := groupAs[*consumer.Group](s, groupID); ok {
		return g.LeaveClassic(members)
	}
	results := make([]protocol.LeaveGroupResponseMemberResponse, 0, len(members))
	g, ok := s.groups[groupID].(*classicGroup)
	var departed []string
	for _, identity := range members {
		result := protocol.NewLeaveGroupResponseMemberResponse()
		result.MemberId, result.GroupInstanceId = identity.MemberId, identity.GroupInstanceId
		err := error(kerr.UnknownMemberId)
		if ok {
			err = s.leaveMember(g, identity.MemberId, identity.GroupInstanceId, coordinator.StringOrEmpty(identity.Reason))
		}
		if err == nil {
			departed = append(departed, identity.MemberId)
		}
		result.ErrorCode = kerr.Code(err)
		results = append(results, result)
	}
	if len(departed) > 0 && g.state != empty && g.state != dead {
		s.rebalanceOrCompleteJoin(g, "members "+logattr.List(departed).String()+" left")
	}
	return results, nil
}

func (s *shard) leaveMember(g *classicGroup, id string, instanceID *string, reason string) error {
	if id == "" {
		if instanceID == nil || g.staticMembers[*instanceID] == "" {
			return kerr.UnknownMemberId
		}
		id = g.staticMembers[*instanceID]
	} else if _, pending := g.pendingMembers[id]; pending {
		g.logger().Debug("Dropped a member id whose client left before joining", "memberId", id, "reason", reason)
		g.remove(id)
		return nil
	} else if err := g.validateMember(id, instanceID, "leave-group"); err != nil {
		return err
	}
	g.logger().Info("Member left its group", "memberId", id, "reason", reason)
	m := g.byID[id]
	g.respondToJoin(m, joinError("", kerr.UnknownMemberId))
	g.respondToSync(m, syncError(kerr.UnknownMemberId))
	g.remove(id)
	return nil
}
