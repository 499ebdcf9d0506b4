package group

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// joinRequest is a validated JoinGroup. It owns its byte slices.
type joinRequest struct {
	requester              budget.Requester
	groupID, memberID      string
	instanceID             *string
	clientID               string
	clientHost             string
	mayDescribe            func(topic string) bool
	protocolType           string
	protocols              []memberProtocol
	sessionTimeoutMs       int32
	rebalanceTimeoutMs     int32
	reason                 string
	requireKnownMemberID   bool // v4+: a new dynamic member must rejoin with the id that it is given (KIP-394)
	supportsSkipAssignment bool // v9+: the response can tell a static leader to skip the assignment (KIP-814)
}

// clientReason formats the client's reason for joining (KIP-800) as a suffix for the log.
func (r *joinRequest) clientReason() string {
	if r.reason == "" {
		return ""
	}
	return " (client: " + r.reason + ")"
}

type joinCallback = func(*protocol.JoinGroupResponse)

// join handles JoinGroup. The response normally waits for the group's next generation. It is
// immediate for an error, for MEMBER_ID_REQUIRED, and for a member whose metadata has not changed.
func (s *shard) join(r *joinRequest, respond joinCallback) {
	if err := s.admitJoin(r); err != nil {
		respond(joinError(r.memberID, protocolError(err)))
		return
	}
	if g, ok := groupAs[*consumer.Group](s, r.groupID); ok && !g.IsEmpty() {
		s.joinConsumerGroup(g, r, respond)
		return
	}
	g, err := s.groupToJoin(r)
	switch {
	case err != nil:
		respond(joinError(r.memberID, err))
	case !s.hasCapacityFor(g, r.memberID):
		g.remove(r.memberID)
		respond(joinError("", kerr.GroupMaxSizeReached))
	case !g.supports(r.protocolType, r.protocols):
		respond(joinError(r.memberID, kerr.InconsistentGroupProtocol))
	case r.memberID == "":
		s.joinNew(g, r, respond)
	default:
		s.joinExisting(g, r, respond)
	}
}

// groupToJoin returns the classic group, and creates it if needed. It appends a new group's record
// before any member joins. An empty consumer or streams group is converted to a classic group.
func (s *shard) groupToJoin(r *joinRequest) (*classicGroup, *kerr.Error) {
	var records []coordinator.Record
	switch g := s.groups[r.groupID].(type) {
	case *classicGroup:
		return g, nil
	case *assignedGroup:
		if g.kind == shareType || !g.isEmpty() {
			return nil, kerr.InconsistentGroupProtocol
		}
		records = g.Tombstones()
	}
	if r.memberID != "" {
		return nil, kerr.UnknownMemberId
	}
	g := s.newClassicGroup(r.groupID)
	g.stateTimeMs = s.nowMs()
	if _, err := s.rt.Append(append(records, groupRecord(g, nil))); err != nil {
		g.log().Warn("Cannot store a new group; the client retries", "error", err)
		return nil, protocolError(err)
	}
	s.groups[g.id] = g
	return g, nil
}

// hasCapacityFor enforces group.max.size (KIP-389). During a rebalance, only members that have
// rejoined count. If the limit was lowered, the last members to rejoin are therefore the ones
// rejected.
func (s *shard) hasCapacityFor(g *classicGroup, memberID string) bool {
	m, ok := g.byID[memberID]
	switch g.state {
	case preparingRebalance:
		return ok && m.pendingJoinResponse != nil || g.awaitingJoin < int(s.cfg.MaxSize)
	case completingRebalance, stable:
		return ok || len(g.members) < int(s.cfg.MaxSize)
	default:
		return true
	}
}

// joinNew handles a JoinGroup without a member id.
func (s *shard) joinNew(g *classicGroup, r *joinRequest, respond joinCallback) {
	if r.instanceID != nil {
		id := s.rt.NewMemberID(*r.instanceID)
		if old, ok := g.staticMembers[*r.instanceID]; ok {
			g.log().Info("Static member restarted", "instanceId", *r.instanceID, "memberId", id, "oldMemberId", old)
			s.replaceStatic(g, r, old, id, respond)
			return
		}
		s.addMember(g, r, id, respond)
		return
	}
	id := s.rt.NewMemberID(r.clientID)
	if !r.requireKnownMemberID {
		s.addMember(g, r, id, respond)
		return
	}
	g.log().Debug("Issued a member id", "memberId", id)
	t := s.rt.NewTimer("pending member "+id, func() { s.expireMember(g, id) })
	g.initMemberMaps()
	g.pendingJoin[id] = t
	t.Reset(ms(r.sessionTimeoutMs))
	respond(joinError(id, kerr.MemberIdRequired))
}

// joinExisting handles a JoinGroup with a member id, from a pending member or one that rejoins.
func (s *shard) joinExisting(g *classicGroup, r *joinRequest, respond joinCallback) {
	if _, pending := g.pendingJoin[r.memberID]; pending {
		if r.instanceID != nil {
			// A static member cannot be pending, because only dynamic members get
			// MEMBER_ID_REQUIRED.
			respond(joinError(r.memberID, kerr.UnknownServerError))
			return
		}
		s.addMember(g, r, r.memberID, respond)
		return
	}
	if err := g.validateMember(r.memberID, r.instanceID, "join-group"); err != nil {
		respond(joinError(r.memberID, protocolError(err)))
		return
	}
	m := g.byID[r.memberID]
	rejoin := func(reason string) {
		g.update(m, r.protocols, r.rebalanceTimeoutMs, r.sessionTimeoutMs, respond)
		s.prepareOrCompleteJoin(g, "member "+m.id+" "+reason+r.clientReason())
	}
	switch g.state {
	case preparingRebalance:
		rejoin("rejoined")
	case completingRebalance:
		if !m.matches(r.protocols) {
			rejoin("changed its subscription or protocols")
			return
		}
		respond(s.joinResponse(g, m)) // the member may have lost the first response
	case stable:
		switch {
		case g.isLeader(m.id): // the leader rejoins when it sees a change that needs a new assignment, such as added partitions
			rejoin("is the leader and asked for a rebalance")
		case !m.matches(r.protocols):
			rejoin("changed its subscription or protocols")
		default:
			resp := s.joinResponse(g, m)
			resp.Members = nil
			respond(resp)
		}
	default:
		g.log().Warn("Rejected a member of a group whose state allows no members", "memberId", m.id, "state", g.state.String())
		respond(joinError(m.id, kerr.UnknownMemberId))
	}
}

// joinResponse builds a member's JoinGroup response for the current generation.
func (s *shard) joinResponse(g *classicGroup, m *member) *protocol.JoinGroupResponse {
	resp := protocol.NewJoinGroupResponse()
	resp.MemberId, resp.GenerationId = m.id, g.generation
	resp.ProtocolName, resp.ProtocolType, resp.Leader = g.protocol, g.protocolType, stringOr(g.leader, "")
	if g.isLeader(m.id) {
		resp.Members = g.joinResponseMembers()
	}
	return resp
}

func (s *shard) addMember(g *classicGroup, r *joinRequest, id string, respond joinCallback) {
	m := &member{
		id: id, instanceID: r.instanceID, clientID: r.clientID, clientHost: r.clientHost,
		rebalanceTimeoutMs: r.rebalanceTimeoutMs, sessionTimeoutMs: r.sessionTimeoutMs,
		protocolType: r.protocolType, protocols: r.protocols, isNew: true,
	}
	m.heartbeat = s.heartbeatTimer(g, m)
	if g.state == preparingRebalance && g.previousState == empty {
		g.newMemberAdded = true
	}
	g.add(m, respond)
	// A new member cannot send heartbeats before it has its response, so the coordinator cannot
	// detect that its client is gone. The member expires after newMemberJoinTimeout instead.
	m.heartbeat.Reset(newMemberJoinTimeout)
	g.log().Info("Member joined its group", "memberId", id, "instanceId", stringOr(r.instanceID, ""), "clientHost", r.clientHost)
	s.prepareOrCompleteJoin(g, "member "+id+" joined"+r.clientReason())
}

// replaceStatic handles a static member that has restarted and lost its member id (KIP-345). A
// stable group does not rebalance unless the selected protocol changes.
func (s *shard) replaceStatic(g *classicGroup, r *joinRequest, oldID, newID string, respond joinCallback) {
	formerLeader := stringOr(g.leader, "")
	copyMember := func(original *member) *member {
		c := *original
		c.pendingJoinResponse, c.pendingSyncResponse, c.isNew = nil, nil, false
		c.heartbeat = s.heartbeatTimer(g, &c)
		return &c
	}
	m := g.replaceStatic(*r.instanceID, oldID, newID, copyMember)
	m.heartbeat.Reset(ms(m.sessionTimeoutMs))
	before := *m
	g.update(m, r.protocols, r.rebalanceTimeoutMs, r.sessionTimeoutMs, respond)

	switch g.state {
	case stable:
		if stringOr(g.protocol, "") != g.selectProtocol() {
			s.prepareOrCompleteJoin(g, "static member "+*r.instanceID+" restarted with other protocols"+r.clientReason())
			return
		}
		onStored := func(err error) { s.finishStaticRejoin(g, m, &before, r, oldID, formerLeader, err) }
		if _, err := s.rt.Append([]coordinator.Record{groupRecord(g, nil)}); err != nil {
			onStored(err)
			return
		}
		s.rt.WhenCommitted(onStored)
	case completingRebalance:
		// The leader may have received the old member id, and would assign partitions to it.
		s.prepareRebalance(g, "static member "+*r.instanceID+" restarted during a rebalance"+r.clientReason())
	default:
		s.maybeCompleteJoin(g)
	}
}

// finishStaticRejoin responds to a static member that has rejoined a stable group. If the group's
// record could not be written, it restores the old member id.
func (s *shard) finishStaticRejoin(g *classicGroup, m, before *member, r *joinRequest, oldID, formerLeader string, err error) {
	if !s.isCurrent(g) || g.byID[m.id] != m || g.state == dead {
		return // the request was completed when the member or its group was removed
	}
	if err != nil {
		g.log().Warn("Cannot store a static member's new id; it keeps the old one until the client retries",
			"memberId", m.id, "instanceId", *r.instanceID, "oldMemberId", oldID, "error", err)
		resp := joinError("", protocolError(err))
		resp.GenerationId, resp.ProtocolName, resp.ProtocolType, resp.Leader = g.generation, g.protocol, g.protocolType, formerLeader
		g.respondToJoin(m, resp)
		g.update(m, before.protocols, before.rebalanceTimeoutMs, before.sessionTimeoutMs, nil)
		old := g.replaceStatic(*r.instanceID, m.id, oldID, func(original *member) *member {
			c := *original
			c.heartbeat = s.heartbeatTimer(g, &c)
			return &c
		})
		old.heartbeat.Reset(ms(old.sessionTimeoutMs))
		return
	}
	resp := s.joinResponse(g, m)
	if r.supportsSkipAssignment {
		resp.SkipAssignment = g.isLeader(m.id)
	} else {
		// An older client would compute an assignment, which a stable group ignores. Naming the
		// replaced member as leader prevents that.
		resp.Leader, resp.Members = formerLeader, nil
	}
	g.respondToJoin(m, resp)
}

// prepareOrCompleteJoin starts a rebalance, or completes the current one if all members have
// rejoined.
func (s *shard) prepareOrCompleteJoin(g *classicGroup, reason string) {
	if g.canRebalance() {
		s.prepareRebalance(g, reason)
		return
	}
	s.maybeCompleteJoin(g)
}

// maybeCompleteJoin ends the join phase if all members have joined. It does not cut the initial
// rebalance delay short.
func (s *shard) maybeCompleteJoin(g *classicGroup) {
	if g.state == preparingRebalance && g.previousState != empty && g.allJoined() {
		s.completeJoin(g)
	}
}

// prepareRebalance starts a rebalance. Members learn of it from their next heartbeat or their
// pending SyncGroup.
func (s *shard) prepareRebalance(g *classicGroup, reason string) {
	if g.state == completingRebalance {
		s.resetAssignment(g, kerr.RebalanceInProgress)
	}
	clear(g.pendingSync)
	s.initRebalanceTimers(g)
	g.syncTimer.Stop()

	initial := g.state == empty
	if initial {
		// More members are likely to join a new group, so wait briefly for them (KIP-134).
		delay := s.cfg.InitialRebalanceDelayMs
		remaining := max(g.rebalanceTimeoutMs()-delay, 0)
		g.joinTimer.Start(ms(delay), func() { s.onInitialDelayExpired(g, delay, remaining) })
	}
	g.transition(preparingRebalance, s.nowMs())
	g.log().Info("Rebalancing group", "generation", g.generation, "reason", reason)
	if initial {
		return
	}
	if g.allJoined() {
		s.completeJoin(g)
		return
	}
	g.joinTimer.Start(ms(g.rebalanceTimeoutMs()), func() { s.completeJoin(g) })
}

// onInitialDelayExpired extends the delay while members keep joining, up to the rebalance timeout.
func (s *shard) onInitialDelayExpired(g *classicGroup, delay, remaining int32) {
	if !s.isCurrent(g) {
		return
	}
	if !g.newMemberAdded || remaining == 0 {
		s.completeJoin(g)
		return
	}
	g.newMemberAdded = false
	next := min(s.cfg.InitialRebalanceDelayMs, remaining)
	nextRemaining := max(remaining-delay, 0)
	g.joinTimer.Start(ms(next), func() { s.onInitialDelayExpired(g, next, nextRemaining) })
}

// completeJoin removes the dynamic members that have not rejoined, and starts the next generation.
func (s *shard) completeJoin(g *classicGroup) {
	g.joinTimer.Stop()
	if !s.isCurrent(g) || g.state != preparingRebalance {
		return
	}
	var absent []string
	for _, m := range slices.Clone(g.members) {
		if m.pendingJoinResponse == nil && m.instanceID == nil {
			absent = append(absent, m.id)
			g.remove(m.id)
		}
	}
	if len(absent) > 0 {
		g.log().Info("Removed members that did not rejoin within the rebalance timeout", "members", logattr.List(absent))
	}
	if !g.electJoinedLeader() && len(g.members) > 0 {
		// Only static members remain, and none has rejoined. Wait for one to rejoin or for their
		// sessions to expire.
		g.log().Warn("Rebalance is stalled, because no static member has rejoined; check that the consumers are running")
		g.joinTimer.Start(ms(g.rebalanceTimeoutMs()), func() { s.completeJoin(g) })
		return
	}
	g.nextGeneration(s.nowMs())
	if g.state == empty {
		g.log().Info("Group has no members left", "generation", g.generation)
		// Losing this record is harmless. The next load restores the previous generation, whose
		// members then expire.
		if _, err := s.rt.Append([]coordinator.Record{groupRecord(g, nil)}); err != nil {
			g.log().Warn("Cannot store that a group is empty", "error", err)
		}
		return
	}
	g.log().Info("Started group generation", "generation", g.generation, "members", len(g.members))
	for _, m := range g.members {
		g.respondToJoin(m, s.joinResponse(g, m))
		m.heartbeat.Reset(ms(m.sessionTimeoutMs))
		m.isNew = false
		g.pendingSync[m.id] = struct{}{}
	}
	generation := g.generation
	g.syncTimer.Start(ms(g.rebalanceTimeoutMs()), func() { s.expireSync(g, generation) })
}

// protocolError returns the protocol error that err wraps, or UNKNOWN_SERVER_ERROR.
func protocolError(err error) *kerr.Error {
	var e *kerr.Error
	if errors.As(err, &e) {
		return e
	}
	return kerr.UnknownServerError
}
