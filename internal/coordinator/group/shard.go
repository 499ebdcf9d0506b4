package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// shard holds all groups of one partition of __consumer_offsets (Kafka's GroupCoordinatorShard).
// Its methods run one at a time, on the partition's event queue.
type shard struct {
	cfg             *Config
	host            Host
	rt              shardRuntime // writes records and runs timers
	groups          map[string]anyGroup
	offsets         offsets
	expirationTimer *coordinator.Timer
	// unknownRecords holds, by group id, the keys of the records whose type this release does not
	// know. A tombstone removes its key.
	unknownRecords map[string]map[string]struct{}

	activity activity
}

func newShard(cfg *Config, host Host, rt shardRuntime) *shard {
	s := &shard{cfg: cfg, host: host, rt: rt, groups: make(map[string]anyGroup), offsets: newOffsets()}
	s.unknownRecords = make(map[string]map[string]struct{})
	s.expirationTimer = rt.NewTimer("expire group metadata", s.expireOffsets)
	return s
}

func (s *shard) nowMs() int64 { return s.rt.Now().UnixMilli() }

// Replay (in records.go), ReplayEndTxn, Loaded and Unloaded implement coordinator.State.

func (s *shard) ReplayEndTxn(producerID int64, _ int16, commit bool) error {
	if s.expirationTimer.Running() { // it starts after the load, whose transactions all look old
		s.noteTransactionEnd(producerID)
	}
	s.offsets.replayEnd(producerID, commit)
	return nil
}

// Loaded starts the session timer of every loaded member.
func (s *shard) Loaded() {
	for _, g := range s.groupsWithMembers() {
		switch g := g.(type) {
		case *classicGroup:
			s.rt.Logger().Debug("Loaded classic group", "group", g.id, "members", len(g.members))
			for _, m := range g.members {
				m.sessionTimer.Reset(ms(m.sessionTimeoutMs))
			}
			if len(g.members) > int(s.cfg.MaxSize) {
				s.prepareRebalance(g, fmt.Sprintf("the group has %d members, and group.max.size is %d", len(g.members), s.cfg.MaxSize))
			}
		case *serverAssignedGroup:
			g.Loaded()
		}
	}
	s.expirationTimer.Reset(s.cfg.RetentionCheckInterval)
}

// Unloaded fails all pending JoinGroup and SyncGroup requests with NOT_COORDINATOR.
func (s *shard) Unloaded() {
	for _, g := range s.groupsWithMembers() {
		g, ok := g.(*classicGroup)
		if !ok {
			continue
		}
		g.logger().Debug("Unloaded classic group", "generation", g.generation)
		s.unloadClassic(g, kerr.NotCoordinator)
	}
	s.expirationTimer.Stop()
}

// sortedGroups returns all groups, sorted by id.
func (s *shard) sortedGroups() []anyGroup {
	groups := make([]anyGroup, 0, len(s.groups))
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		groups = append(groups, s.groups[id])
	}
	return groups
}

// groupsWithMembers is like sortedGroups, but omits the classic groups that have never had a member
// since the shard was loaded. Such groups only hold offsets, and have no timers or waiting
// requests.
func (s *shard) groupsWithMembers() (groups []anyGroup) {
	for _, g := range s.groups {
		if c, classic := g.(*classicGroup); !classic || c.byID != nil {
			groups = append(groups, g)
		}
	}
	slices.SortFunc(groups, func(a, b anyGroup) int { return strings.Compare(a.groupID(), b.groupID()) })
	return groups
}

// newClassicGroup creates an empty group without adding it to the shard.
func (s *shard) newClassicGroup(id string) *classicGroup { return newClassicGroup(id, s.rt.Logger()) }

// initRebalanceTimers creates the timers on first use, because many groups only hold offsets.
func (s *shard) initRebalanceTimers(g *classicGroup) {
	if g.joinTimer == nil {
		g.joinTimer, g.syncTimer = s.rt.NewTimer("group join", nil), s.rt.NewTimer("group sync", nil)
	}
}

// isCurrent reports whether g has been neither deleted nor replaced.
func (s *shard) isCurrent(g *classicGroup) bool { return s.groups[g.id] == anyGroup(g) }

func (s *shard) stopTimers(g *classicGroup) {
	g.joinTimer.Stop()
	g.syncTimer.Stop()
	for _, m := range g.members {
		m.sessionTimer.Stop()
	}
	for _, t := range g.pendingMembers {
		t.Stop()
	}
}

// unloadClassic marks a classic group as Dead and fails its pending requests.
func (s *shard) unloadClassic(g *classicGroup, err *kerr.Error) {
	s.stopTimers(g)
	g.transition(dead, s.nowMs())
	for _, m := range g.members {
		g.respondToJoin(m, joinError(m.id, err))
		g.respondToSync(m, syncError(err))
	}
}

func ms(n int32) time.Duration { return duration.Millis(n) }

func joinError(memberID string, e *kerr.Error) *protocol.JoinGroupResponse {
	resp := protocol.NewJoinGroupResponse()
	resp.MemberId, resp.ErrorCode, resp.ProtocolName = memberID, e.Code, nil
	return resp
}

func syncError(e *kerr.Error) *protocol.SyncGroupResponse {
	resp := protocol.NewSyncGroupResponse()
	resp.ErrorCode = e.Code
	return resp
}
