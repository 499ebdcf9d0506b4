package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/duration"
)

// This file says which members and transactions a group waits for, so that `ottla health` does not have to guess that from
// offsets that stand still.

// minWait is the length from which a wait is reported. A sound group has shorter ones all the time.
const minWait = 5 * time.Second

func (s *shard) addWaits(p *condition.GroupProgress, g anyGroup, nowMs int64) {
	p.Waits = s.waitsOf(g, nowMs)
	p.KnowsWaits = true
	if p.Waits != nil && g.groupType() != classicType { // as in their describe APIs
		p.GuardingTopics = g.subscriptions()
	}
	ago := duration.Millis(nowMs - g.resumedMs())
	if g.resumedMs() != 0 && (p.ResumedAgo == nil || ago < *p.ResumedAgo) {
		p.ResumedAgo = &ago
	}
}

// waitsOf lists what a group waits for, the longest wait first. A heartbeat is overdue only after condition.BehindAfter.
func (s *shard) waitsOf(g anyGroup, nowMs int64) (all []condition.Wait) {
	s.eachWait(g, nowMs, func(w condition.Wait) {
		if w.Since >= condition.BehindAfter || (w.Since >= minWait && w.For != condition.AwaitsHeartbeat) {
			all = append(all, w)
		}
	})
	slices.SortFunc(all, func(a, b condition.Wait) int {
		return cmp.Or(cmp.Compare(b.Since, a.Since), cmp.Compare(a.Member.Member, b.Member.Member), cmp.Compare(a.Producer, b.Producer))
	})
	return all
}

// hasLongWait reports whether a group is worth a look even without lag. A silent member is no reason, because the
// coordinator does not know a classic member's heartbeat interval.
func (s *shard) hasLongWait(g anyGroup, nowMs int64) bool {
	if g.isEmpty() && s.offsets.openProducers[g.groupID()] == nil {
		return false
	}
	found := false
	s.eachWait(g, nowMs, func(w condition.Wait) {
		found = found || (w.Since >= condition.BehindAfter && w.For != condition.AwaitsHeartbeat)
	})
	return found
}

func (s *shard) eachWait(g anyGroup, nowMs int64, visit func(condition.Wait)) {
	g.eachWait(nowMs, visit)
	for producer := range s.offsets.openProducers[g.groupID()] {
		// A consumer asks for the offsets of all its new partitions at once, and asks again while one of them is pending.
		visit(condition.Wait{For: condition.AwaitsTransaction, Since: s.pendingFor(producer, g.groupID(), nowMs), Producer: producer, HoldsAll: true})
	}
}

// pendingFor returns the age of the oldest offset that a producer's open transaction has for a group.
func (s *shard) pendingFor(producer int64, group string, nowMs int64) (age time.Duration) {
	for _, v := range s.offsets.pending[producer][group].all() {
		age = max(age, duration.Millis(nowMs-v.commitTimeMs))
	}
	return age
}

// noteTransactionEnd precedes the marker of a producer.
func (s *shard) noteTransactionEnd(producer int64) {
	for group := range s.offsets.pending[producer] {
		if s.pendingFor(producer, group, s.nowMs()) >= condition.BehindAfter {
			s.note(group, nil, event{isResume: true})
		}
	}
}

func (g *serverAssignedGroup) eachWait(nowMs int64, visit func(condition.Wait)) {
	if committing, ok := g.protocolGroup.(committingGroup); ok {
		committing.EachWait(visit)
	}
	if g.kind == streamsType && g.StateName() == "NotReady" {
		visit(condition.Wait{For: condition.AwaitsTopics, Since: duration.Millis(nowMs - g.changedMs), HoldsAll: true})
	}
}

func (g *serverAssignedGroup) resumedMs() int64 {
	if committing, ok := g.protocolGroup.(committingGroup); ok {
		return committing.ResumedMs()
	}
	return 0
}

func (g *classicGroup) eachWait(nowMs int64, visit func(condition.Wait)) {
	since := duration.Millis(nowMs - g.stateTimeMs)
	for _, m := range g.members {
		_, hasToSync := g.yetToSync[m.id]
		switch {
		case m.pendingJoinResponse != nil, m.pendingSyncResponse != nil: // the member waits for the group
		case g.state == preparingRebalance:
			visit(condition.Wait{
				For: condition.AwaitsJoin, Since: since, Left: g.joinTimer.Left(), Member: m.owner(), HoldsAll: true,
				MayHaveCrashed: m.sessionTimer.Elapsed() >= since,
			})
		case hasToSync && g.isLeader(m.id):
			visit(condition.Wait{For: condition.AwaitsAssignment, Since: since, Left: g.syncTimer.Left(), Member: m.owner(), HoldsAll: true})
		case hasToSync:
			visit(condition.Wait{For: condition.AwaitsSync, Since: since, Left: g.syncTimer.Left(), Member: m.owner()})
		default:
			visit(condition.Wait{For: condition.AwaitsHeartbeat, Since: m.sessionTimer.Elapsed(), Left: m.sessionTimer.Left(), Member: m.owner()})
		}
	}
	if g.state != preparingRebalance {
		return
	}
	for id, timer := range g.pendingMembers {
		visit(condition.Wait{For: condition.AwaitsJoin, Since: min(since, timer.Elapsed()), Left: timer.Left(), Member: condition.Owner{Member: id}, HoldsAll: true})
	}
}

// noteWaitEnd is called when a wait of some length ends.
func (g *classicGroup) noteWaitEnd(length time.Duration, nowMs int64) {
	if length >= condition.BehindAfter {
		g.longWaitEndMs = nowMs
	}
}

func (g *classicGroup) resumedMs() int64 { return g.longWaitEndMs }
