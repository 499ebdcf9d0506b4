package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// shard is all groups of one partition. Its methods are events on the partition's queue.
type shard struct {
	cfg     *Config
	host    Host
	rt      shardRuntime
	groups  map[string]anyGroup
	offsets offsets
	cleanup *coordinator.Timer
	// unknown holds, by group id, the keys of live records whose type this release does not know.
	unknown map[string]map[string]struct{}
}

func newShard(cfg *Config, host Host, rt shardRuntime) *shard {
	s := &shard{cfg: cfg, host: host, rt: rt, groups: make(map[string]anyGroup), offsets: newOffsets()}
	s.unknown = make(map[string]map[string]struct{})
	s.cleanup = rt.NewTimer("expire group metadata", s.expireOffsets)
	return s
}

func (s *shard) nowMs() int64 { return s.rt.Now().UnixMilli() }

// Replay, ReplayEndTxn, Loaded, Unloaded: coordinator.State.

func (s *shard) Replay(offset, producerID int64, _ int16, key, value []byte) error {
	return s.replay(offset, producerID, key, value)
}

func (s *shard) ReplayEndTxn(producerID int64, _ int16, commit bool) error {
	s.offsets.replayEnd(producerID, commit)
	return nil
}

// Loaded gives every member of the loaded groups one session timeout to be heard of.
func (s *shard) Loaded() {
	for _, g := range s.withMembers() {
		switch g := g.(type) {
		case *classicGroup:
			s.rt.Logger().Info("Loaded classic group", "group", g.id, "members", len(g.members))
			for _, m := range g.members {
				m.heartbeat.Reset(ms(m.sessionTimeoutMs))
			}
			if len(g.members) > int(s.cfg.MaxSize) {
				s.prepareRebalance(g, fmt.Sprintf("Freshly-loaded group %s (size %d) is over capacity %d. "+
					"Rebalancing in order to give a chance for consumers to commit offsets", g.id, len(g.members), s.cfg.MaxSize))
			}
		case *assignedGroup:
			g.Loaded()
		}
	}
	s.cleanup.Reset(s.cfg.RetentionCheckInterval)
}

// Unloaded tells everybody who waits for a rebalance to look for the new coordinator.
func (s *shard) Unloaded() {
	for _, g := range s.withMembers() {
		g, ok := g.(*classicGroup)
		if !ok {
			continue
		}
		g.log().Info("Unloading group metadata", "generation", g.generation)
		s.dissolve(g, kerr.NotCoordinator)
	}
	s.cleanup.Stop()
}

// sorted is all groups by id.
func (s *shard) sorted() []anyGroup {
	all := make([]anyGroup, 0, len(s.groups))
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		all = append(all, s.groups[id])
	}
	return all
}

// withMembers is sorted without the classic groups that have had no member since they were loaded.
func (s *shard) withMembers() (busy []anyGroup) {
	for _, g := range s.groups {
		if c, classic := g.(*classicGroup); !classic || c.byID != nil {
			busy = append(busy, g)
		}
	}
	slices.SortFunc(busy, func(a, b anyGroup) int { return strings.Compare(a.groupID(), b.groupID()) })
	return busy
}

// newClassic makes an empty group that is not known yet.
func (s *shard) newClassic(id string) *classicGroup { return newClassicGroup(id, s.rt.Logger()) }

// expectRebalance makes the timers, which the many groups that only hold offsets do without.
func (s *shard) expectRebalance(g *classicGroup) {
	if g.joinTimer == nil {
		g.joinTimer, g.syncTimer = s.rt.NewTimer("group join", nil), s.rt.NewTimer("group sync", nil)
	}
}

// current says whether g still is the group of its id.
func (s *shard) current(g *classicGroup) bool { return s.groups[g.id] == anyGroup(g) }

func (s *shard) stopTimers(g *classicGroup) {
	g.joinTimer.Stop()
	g.syncTimer.Stop()
	for _, m := range g.members {
		m.heartbeat.Stop()
	}
	for _, t := range g.pendingJoin {
		t.Stop()
	}
}

// dissolve ends a classic group in memory, and fails the requests that wait for it.
func (s *shard) dissolve(g *classicGroup, err *kerr.Error) {
	s.stopTimers(g)
	g.transition(dead, s.nowMs())
	for _, m := range g.members {
		g.answerJoin(m, joinError(m.id, err))
		g.answerSync(m, syncError(err))
	}
}

func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }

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
