package group

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// joinRequest is a validated JoinGroup. Its byte slices are copies, so it may outlive the request.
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

// clientReason formats the client's reason for joining (KIP-800) as a suffix for a log message.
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
		s.maybeCompleteJoin(g) // the others may have waited only for this member
	case !g.acceptsProtocols(r.protocolType, r.protocols):
		respond(joinError(r.memberID, kerr.InconsistentGroupProtocol))
	case r.memberID == "":
		s.joinNew(g, r, respond)
	default:
		s.joinExisting(g, r, respond)
	}
}

// groupToJoin returns the classic group that a request joins. If the group does not exist,
// groupToJoin creates it and writes its record before any member joins. An empty consumer or
// streams group is replaced with a classic group.
func (s *shard) groupToJoin(r *joinRequest) (*classicGroup, *kerr.Error) {
	var records []coordinator.Record
	switch g := s.groups[r.groupID].(type) {
	case *classicGroup:
		return g, nil
	case *serverAssignedGroup:
		if g.kind == shareType || !g.isEmpty() {
			return nil, kerr.InconsistentGroupProtocol
		}
		records = g.Tombstones()
	}
	if r.memberID != "" {
		return nil, kerr.UnknownMemberId
	}
	g := s.newClassicGroup(r.groupID)
	// A member that is about to be refused must not replace a group. It does create a missing one, as in Kafka.
	if len(records) > 0 && !g.acceptsProtocols(r.protocolType, r.protocols) {
		return nil, kerr.InconsistentGroupProtocol
	}
	g.stateTimeMs = s.nowMs()
	if _, err := s.rt.Append(append(records, groupRecord(g, nil))); err != nil {
		g.logger().Warn("Cannot store a new group; the client retries", "error", err)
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
		return ok && m.pendingJoinResponse != nil || g.numAwaitingJoin < int(s.cfg.MaxSize)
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
			g.logger().Info("Static member restarted", "instanceId", *r.instanceID, "memberId", id, "oldMemberId", old)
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
	g.logger().Debug("Issued a member id", "memberId", id)
	t := s.rt.NewTimer("pending member "+id, func() { s.expireMember(g, id) })
	g.initMemberMaps()
	g.pendingMembers[id] = t
	t.Reset(ms(r.sessionTimeoutMs))
	respond(joinError(id, kerr.MemberIdRequired))
}

// joinExisting handles a JoinGroup with a member id. It comes from a member that rejoins, or from a
// pending member: one that was given its id with MEMBER_ID_REQUIRED and now uses it.
func (s *shard) joinExisting(g *classicGroup, r *joinRequest, respond joinCallback) {
	if _, pending := g.pendingMembers[r.memberID]; pending {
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
		g.updateMember(m, r.protocols, r.rebalanceTimeoutMs, r.sessionTimeoutMs, respond)
		s.rebalanceOrCompleteJoin(g, "member "+m.id+" "+reason+r.clientReason())
	}
	switch g.state {
	case preparingRebalance:
		rejoin("rejoined")
	case completingRebalance:
		if !m.hasSameProtocols(r.protocols) {
			rejoin("changed its subscription or protocols")
			return
		}
		respond(s.joinResponse(g, m)) // nothing has changed; the first response may have been lost
	case stable:
		switch {
		// The leader rejoins when it sees a change that needs a new assignment, such as added
		// partitions.
		case g.isLeader(m.id):
			rejoin("is the leader and asked for a rebalance")
		case !m.hasSameProtocols(r.protocols):
			rejoin("changed its subscription or protocols")
		default:
			resp := s.joinResponse(g, m)
			resp.Members = nil
			respond(resp)
		}
	default:
		g.logger().Warn("Rejected a member of a group whose state allows no members", "memberId", m.id, "state", g.state.String())
		respond(joinError(m.id, kerr.UnknownMemberId))
	}
}

// joinResponse builds a member's JoinGroup response for the current generation.
func (s *shard) joinResponse(g *classicGroup, m *member) *protocol.JoinGroupResponse {
	resp := protocol.NewJoinGroupResponse()
	resp.MemberId, resp.GenerationId = m.id, g.generation
	resp.ProtocolName, resp.ProtocolType = g.protocol, g.protocolType
	resp.Leader = coordinator.StringOrEmpty(g.leader)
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
	m.sessionTimer = s.newSessionTimer(g, m)
	if g.state == preparingRebalance && g.previousState == empty {
		g.newMemberAdded = true
	}
	s.note(g.id, r.requester, event{isJoin: true, isStart: g.state == empty, member: hashOfName(id), rebalanceTimeoutMs: r.rebalanceTimeoutMs})
	g.add(m, respond)
	// A new member cannot send heartbeats before it has its response, so the coordinator cannot
	// detect that its client is gone. The member therefore expires after newMemberJoinTimeout, and
	// not after its session timeout.
	m.sessionTimer.Reset(newMemberJoinTimeout)
	g.logger().Info("Member joined its group",
		"memberId", id, "instanceId", coordinator.StringOrEmpty(r.instanceID), "clientHost", r.clientHost)
	s.rebalanceOrCompleteJoin(g, "member "+id+" joined"+r.clientReason())
}

// replaceStatic handles a static member that has restarted and lost its member id (KIP-345). A
// stable group does not rebalance unless the selected protocol changes.
func (s *shard) replaceStatic(g *classicGroup, r *joinRequest, oldID, newID string, respond joinCallback) {
	formerLeader := coordinator.StringOrEmpty(g.leader)
	m := s.moveStatic(g, *r.instanceID, oldID, newID)
	before := *m
	g.updateMember(m, r.protocols, r.rebalanceTimeoutMs, r.sessionTimeoutMs, respond)

	switch g.state {
	case stable:
		if coordinator.StringOrEmpty(g.protocol) != g.selectProtocol() {
			s.rebalanceOrCompleteJoin(g, "static member "+*r.instanceID+" restarted with other protocols"+r.clientReason())
			return
		}
		onStored := func(err error) { s.finishStaticRejoin(g, m, &before, r, oldID, formerLeader, err) }
		_, err := s.rt.Append([]coordinator.Record{groupRecord(g, nil)})
		s.rt.Finish(err, onStored)
	case completingRebalance:
		// Restart the rebalance. The leader may have received the old member id, and would assign
		// partitions to that id.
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
		g.logger().Warn("Cannot store a static member's new id; it keeps the old one until the client retries",
			"memberId", m.id, "instanceId", *r.instanceID, "oldMemberId", oldID, "error", err)
		resp := joinError("", protocolError(err))
		resp.GenerationId, resp.ProtocolName, resp.ProtocolType, resp.Leader = g.generation, g.protocol, g.protocolType, formerLeader
		g.respondToJoin(m, resp)
		g.updateMember(m, before.protocols, before.rebalanceTimeoutMs, before.sessionTimeoutMs, nil)
		s.moveStatic(g, *r.instanceID, m.id, oldID)
		return
	}
	resp := s.joinResponse(g, m)
	if r.supportsSkipAssignment {
		resp.SkipAssignment = g.isLeader(m.id)
	} else {
		// An older client cannot be told to skip the assignment. If it saw itself as the leader, it
		// would compute an assignment, which a stable group ignores. So the response names the
		// leader by its member id from before the restart, which the client does not recognize as
		// its own.
		resp.Leader, resp.Members = formerLeader, nil
	}
	g.respondToJoin(m, resp)
}

// rebalanceOrCompleteJoin starts a rebalance. If one is already waiting for members, it ends that
// wait if all members have rejoined.
func (s *shard) rebalanceOrCompleteJoin(g *classicGroup, reason string) {
	if g.canRebalance() {
		s.prepareRebalance(g, reason)
		return
	}
	s.maybeCompleteJoin(g)
}

// maybeCompleteJoin ends the join phase if all members have joined. The exception is the first
// rebalance of an empty group, which always waits for the initial rebalance delay.
func (s *shard) maybeCompleteJoin(g *classicGroup) {
	if g.state == preparingRebalance && g.previousState != empty && g.allJoined() {
		s.completeJoin(g)
	}
}

// prepareRebalance starts a rebalance. Members learn of it from their next heartbeat or their
// pending SyncGroup.
func (s *shard) prepareRebalance(g *classicGroup, reason string) {
	if g.state == completingRebalance {
		s.respondToSyncs(g, kerr.RebalanceInProgress)
	}
	g.owesRebalance = false
	clear(g.yetToSync)
	s.initRebalanceTimers(g)
	g.syncTimer.Stop()

	isInitial := g.state == empty
	if isInitial {
		// More members are likely to join a new group, so wait briefly for them (KIP-134).
		delay := s.cfg.InitialRebalanceDelayMs
		remaining := max(g.rebalanceTimeoutMs()-delay, 0)
		g.joinTimer.Start(ms(delay), func() { s.onInitialDelayExpired(g, delay, remaining) })
	}
	g.transition(preparingRebalance, s.nowMs())
	g.logger().Info("Rebalancing group", "generation", g.generation, "reason", reason)
	s.note(g.id, nil, event{isRebalance: true, reason: reason})
	if isInitial {
		return
	}
	if g.allJoined() {
		s.completeJoin(g)
		return
	}
	g.joinTimer.Start(ms(g.rebalanceTimeoutMs()), func() { s.completeJoin(g) })
}

// onInitialDelayExpired extends the delay while members keep joining, up to the rebalance timeout.
func (s *shard) onInitialDelayExpired(g *classicGroup, delayMs, remainingMs int32) {
	if !s.isCurrent(g) {
		return
	}
	if !g.newMemberAdded || remainingMs == 0 {
		s.completeJoin(g)
		return
	}
	g.newMemberAdded = false
	nextDelayMs := min(s.cfg.InitialRebalanceDelayMs, remainingMs)
	nextRemainingMs := max(remainingMs-delayMs, 0)
	g.joinTimer.Start(ms(nextDelayMs), func() { s.onInitialDelayExpired(g, nextDelayMs, nextRemainingMs) })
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
		g.logger().Info("Removed members that did not rejoin within the rebalance timeout", "members", logattr.List(absent))
	}
	if !g.electJoinedLeader() && len(g.members) > 0 {
		// Only static members remain, and none has rejoined. Wait for one to rejoin or for their
		// sessions to expire.
		g.logger().Warn("Rebalance is stalled, because no static member has rejoined; check that the consumers are running")
		g.joinTimer.Start(ms(g.rebalanceTimeoutMs()), func() { s.completeJoin(g) })
		return
	}
	g.nextGeneration(s.nowMs())
	if g.state == empty {
		g.logger().Info("Group has no members left", "generation", g.generation)
		// Do not wait for this record, because losing it is harmless: the next load restores the
		// previous generation, whose members then expire.
		if _, err := s.rt.Append([]coordinator.Record{groupRecord(g, nil)}); err != nil {
			g.logger().Warn("Cannot store that a group is empty", "error", err)
		}
		return
	}
	g.logger().Info("Started group generation", "generation", g.generation, "members", len(g.members))
	for _, m := range g.members {
		g.respondToJoin(m, s.joinResponse(g, m))
		m.sessionTimer.Reset(ms(m.sessionTimeoutMs))
		m.isNew = false
		g.yetToSync[m.id] = struct{}{}
	}
	generation := g.generation
	g.syncTimer.Start(ms(g.rebalanceTimeoutMs()), func() { s.expireSync(g, generation) })
}

// protocolError returns the protocol error that err wraps, or UNKNOWN_SERVER_ERROR.
func protocolError(err error) *kerr.Error {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e
	}
	return kerr.UnknownServerError
}
