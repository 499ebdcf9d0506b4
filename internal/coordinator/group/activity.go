package group

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/rpc"
)

// This file remembers who has joined and left a shard's groups, so that `ottla health` can say why a group keeps
// rebalancing. No record holds any of it, so the next coordinator starts without.

const (
	// maxEvents is how many events a shard keeps, for all its groups together.
	maxEvents = 512
	// recentMs is how far a summary looks back, unless the members' max.poll.interval.ms calls for longer.
	recentMs = 5 * 60_000
	// minDropouts is how often members must have dropped out for that to be a pattern.
	minDropouts = 2
	// dropoutMs is how long such a pattern lasts after its last join, unless the members' max.poll.interval.ms calls for longer.
	dropoutMs = 60_000
	// maxDropouts bounds the clients that are listed for one group.
	maxDropouts = 8
)

// event is a change of a group's membership, the start of a rebalance, or the end of a wait.
type event struct {
	atMs  int64
	group uint64 // see hashOfName

	isJoin, isLeave, isRebalance bool
	isStart                      bool // a join that found the group empty
	isResume                     bool // the end of a transaction that has long held the group's offsets

	member, connection uint64 // member is a hash too
	client, address    string
	rebalanceTimeoutMs int32
	reason             string
}

// activity is a ring of a shard's latest events.
type activity struct {
	events []event
	oldest int
}

func (a *activity) add(e event) {
	if len(a.events) < maxEvents {
		a.events = append(a.events, e)
		return
	}
	a.events[a.oldest] = e
	a.oldest = (a.oldest + 1) % maxEvents
}

// byGroup returns each group's events, the oldest first.
func (a *activity) byGroup() map[uint64][]event {
	all := map[uint64][]event{}
	for i := range a.events {
		e := a.events[(a.oldest+i)%len(a.events)]
		all[e.group] = append(all[e.group], e)
	}
	return all
}

// note adds an event of a group. from is the request that has caused it, or nil.
func (s *shard) note(groupID string, from budget.Requester, e event) {
	e.atMs, e.group = s.nowMs(), hashOfName(groupID)
	e.reason = fmt.Sprintf("%.200s", e.reason)
	if ctx, ok := from.(*rpc.Context); ok && ctx != nil {
		e.connection = ctx.ConnID
		e.client, e.address = fmt.Sprintf("%.100s", ctx.ClientID), ctx.Client().Address
	}
	s.activity.add(e)
}

// noteHeartbeat runs a heartbeat of a consumer or streams group, and notes it if it joins or leaves. In these groups each
// join and each leave starts a rebalance.
func (s *shard) noteHeartbeat(ctx *rpc.Context, groupID, memberID string, epoch, rebalanceTimeoutMs int32, heartbeat func() error) error {
	wasEmpty := s.groups[groupID] == nil || s.groups[groupID].isEmpty()
	err := heartbeat()
	if isJoin := epoch == membership.JoinEpoch; err == nil && epoch <= membership.JoinEpoch {
		s.note(groupID, ctx, event{
			isJoin: isJoin, isLeave: !isJoin, isRebalance: true, isStart: isJoin && wasEmpty, member: hashOfName(memberID), rebalanceTimeoutMs: rebalanceTimeoutMs,
		})
	}
	return err
}

// summarize describes the recent rebalances of a group from its events.
func summarize(id string, events []event, nowMs int64) (p condition.GroupProgress) {
	p.ID = id
	var longestPollMs int64
	for _, e := range events {
		longestPollMs = max(longestPollMs, int64(e.rebalanceTimeoutMs))
	}
	dropouts, last := findDropouts(events, nowMs-max(recentMs, 4*longestPollMs))
	if nowMs-last.atMs <= max(dropoutMs, 2*int64(last.rebalanceTimeoutMs)) {
		p.Dropouts = dropouts
	}
	for _, e := range events {
		if e.isStart && nowMs-e.atMs <= latelyMs {
			p.StartsAgo = append(p.StartsAgo, duration.Millis(nowMs-e.atMs))
		}
		if e.isResume {
			p.ResumedAgo = new(duration.Millis(nowMs - e.atMs))
		}
		if nowMs-e.atMs > recentMs && p.Dropouts == nil {
			continue
		}
		if e.isRebalance {
			p.Rebalances++
			p.Period = max(p.Period, duration.Millis(nowMs-e.atMs))
			p.LastReason = e.reason
		}
		if e.isStart {
			p.Starts++
			p.IsStarting = nowMs-e.atMs < condition.BehindAfter.Milliseconds()
		}
	}
	return p
}

// findDropouts looks for connections that have joined as a new member twice. A deployment starts new processes with new
// connections, so it has none. A client that unsubscribes and subscribes again does not count either, if it has left
// before its max.poll.interval.ms could run out. findDropouts also returns the last such join.
func findDropouts(events []event, sinceMs int64) (all []condition.Dropout, last event) {
	joins, leaves := map[uint64]event{}, map[uint64]event{} // the latest of each connection
	joinedOver := map[uint64]uint64{}                       // by member; franz-go leaves over another connection than it joins
	total := 0
	for _, e := range events {
		if e.isLeave {
			leaves[cmp.Or(joinedOver[e.member], e.connection)] = e
		}
		if !e.isJoin || e.connection == 0 {
			continue
		}
		before, hasJoined := joins[e.connection]
		leave, hasLeft := leaves[e.connection]
		joins[e.connection] = e
		joinedOver[e.member] = e.connection
		delete(leaves, e.connection)
		isEarly := hasLeft && hasJoined && leave.atMs-before.atMs < int64(e.rebalanceTimeoutMs)
		if (!hasJoined && !hasLeft) || isEarly || e.atMs < sinceMs {
			continue
		}
		all = countDropout(all, condition.Dropout{
			Client: e.client, Address: e.address, HasLeft: hasLeft, Reason: leave.reason, MaxPoll: ms(e.rebalanceTimeoutMs),
		})
		total++
		last = e
	}
	if total < minDropouts {
		return nil, event{}
	}
	slices.SortStableFunc(all, func(a, b condition.Dropout) int { return b.Count - a.Count })
	return all[:min(len(all), maxDropouts)], last
}

func countDropout(all []condition.Dropout, d condition.Dropout) []condition.Dropout {
	at := slices.IndexFunc(all, func(known condition.Dropout) bool {
		return known.Client == d.Client && known.Address == d.Address && known.HasLeft == d.HasLeft
	})
	if at < 0 {
		at = len(all)
		all = append(all, d)
	}
	all[at].Count++
	return all
}
