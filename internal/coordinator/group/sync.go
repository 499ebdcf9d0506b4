package group

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// syncRequest is a validated SyncGroup. Its byte slices are copies, so it may outlive the request.
type syncRequest struct {
	requester              budget.Requester
	groupID, memberID      string
	instanceID             *string
	generation             int32
	protocolType, protocol *string
	assignments            map[string][]byte // from the leader, by member id
}

// sync handles SyncGroup. The leader's request carries the assignment. Every member's response
// waits until the record with that assignment is committed.
func (s *shard) sync(r *syncRequest, respond func(*protocol.SyncGroupResponse)) {
	g, ok := s.groups[r.groupID].(*classicGroup)
	if !ok || g.isEmpty() {
		respond(syncError(kerr.UnknownMemberId))
		return
	}
	if err := s.validateSync(g, r); err != nil {
		respond(syncError(protocolError(err)))
		return
	}
	m := g.byID[r.memberID]
	switch g.state {
	case preparingRebalance:
		respond(syncError(kerr.RebalanceInProgress))
	case completingRebalance:
		if s.admitAssignment(g, r) != nil {
			// The memory budget has no room for the assignment. Java clients back off and retry
			// after COORDINATOR_NOT_AVAILABLE, whereas the budget's usual error,
			// COORDINATOR_LOAD_IN_PROGRESS, is fatal to them in SyncGroup.
			respond(syncError(kerr.CoordinatorNotAvailable))
			return
		}
		// If an earlier SyncGroup of the member is still waiting, the client has abandoned it. Fail
		// it.
		g.respondToSync(m, syncError(kerr.RebalanceInProgress))
		m.pendingSyncResponse = respond
		s.markSynced(g, m)
		if g.isLeader(m.id) {
			s.storeAssignment(g, r)
		}
	case stable:
		s.markSynced(g, m)
		respond(syncResponse(g, m))
	default: // unreachable: a group in any other state has no members
		respond(syncError(kerr.UnknownMemberId))
	}
}

func (s *shard) validateSync(g *classicGroup, r *syncRequest) error {
	if err := g.validateMember(r.memberID, r.instanceID, "sync-group"); err != nil {
		return err
	}
	if r.generation != g.generation {
		return kerr.IllegalGeneration
	}
	differs := func(a, b *string) bool { return a != nil && b != nil && *a != *b }
	if differs(r.protocolType, g.protocolType) || differs(r.protocol, g.protocol) {
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

// markSynced notes that a member has sent its SyncGroup, and stops the timer after the last member.
func (s *shard) markSynced(g *classicGroup, m *member) {
	delete(g.yetToSync, m.id)
	if len(g.yetToSync) == 0 {
		g.syncTimer.Stop()
	}
}

func syncResponse(g *classicGroup, m *member) *protocol.SyncGroupResponse {
	resp := protocol.NewSyncGroupResponse()
	resp.ProtocolType, resp.ProtocolName, resp.Assignment = g.protocolType, g.protocol, m.assignment
	return resp
}

// storeAssignment writes the leader's assignment, which takes effect when its record is committed.
func (s *shard) storeAssignment(g *classicGroup, r *syncRequest) {
	g.logger().Debug("Storing the leader's assignment", "leader", r.memberID, "generation", g.generation,
		"members", len(g.members), "static", len(g.staticMembers))
	assignments := make(map[string][]byte, len(g.members))
	var missing []string
	for _, m := range g.members {
		a, ok := r.assignments[m.id]
		if !ok {
			missing = append(missing, m.id)
		}
		assignments[m.id] = a
	}
	if len(missing) > 0 {
		g.logger().Warn("The group leader's assignment omits members, which get no partitions; check the client's assignor",
			"members", logattr.List(missing), "generation", g.generation)
	}
	onStored := func(err error) {
		// If a member has joined or left during the write, this generation has ended and its
		// waiting requests have already failed. There is nothing left to do then.
		if !s.isCurrent(g) || g.state != completingRebalance || g.generation != r.generation {
			return
		}
		if err != nil {
			e := protocolError(err)
			if ctx, ok := r.requester.(*rpc.Context); ok && ctx != nil {
				ctx.Explain(fmt.Errorf("the coordinator cannot store the group's assignment: %w", err))
			}
			s.respondToSyncs(g, e)
			s.rebalanceOrCompleteJoin(g, "the assignment could not be stored: "+e.Name)
			return
		}
		for _, m := range g.members {
			m.assignment = assignments[m.id]
		}
		s.respondToSyncs(g, nil)
		g.transition(stable, s.nowMs())
	}
	_, err := s.rt.Append([]coordinator.Record{groupRecord(g, assignments)})
	s.rt.Finish(err, onStored)
}

// respondToSyncs answers all waiting SyncGroup requests, with the member's assignment or, if e is
// set, with that error. It restarts the sessions of those members, because they sent no heartbeats
// while they waited.
func (s *shard) respondToSyncs(g *classicGroup, e *kerr.Error) {
	for _, m := range g.members {
		resp := syncResponse(g, m)
		if e != nil {
			resp = syncError(e)
		}
		if g.respondToSync(m, resp) {
			m.sessionTimer.Reset(ms(m.sessionTimeoutMs))
		}
	}
}

// expireSync removes the members that joined a generation but never sent SyncGroup.
func (s *shard) expireSync(g *classicGroup, generation int32) {
	if !s.isCurrent(g) || g.generation != generation || len(g.yetToSync) == 0 ||
		g.state != completingRebalance && g.state != stable {
		return
	}
	var unsynced []string
	for _, m := range slices.Clone(g.members) {
		if _, pending := g.yetToSync[m.id]; pending {
			unsynced = append(unsynced, m.id)
			g.remove(m.id)
		}
	}
	g.logger().Info("Removed members that did not send SyncGroup within the rebalance timeout", "members", logattr.List(unsynced))
	s.prepareRebalance(g, "members did not send SyncGroup in time")
}
