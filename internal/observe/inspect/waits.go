package inspect

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// This file relates what a group waits for to the partitions in which it stands still.

// maxWaits bounds the waits that are reported for one group.
const maxWaits = 5

// unhindered returns for how much of the time in which a backlog has waited its owner was free to read it.
//
// A short wait for an owner that may have crashed excuses nothing. In a crash loop, each rebalance waits for the member that
// the record has just ended, until its session times out.
func unhindered(g condition.GroupProgress, b condition.Backlog, waited time.Duration) time.Duration {
	isForOwner := func(w condition.Wait) bool { return w.Member.Member != "" && w.Member.Member == b.Owner.Member }
	isOwnerGone := slices.ContainsFunc(g.Waits, func(w condition.Wait) bool { return isForOwner(w) && w.MayHaveCrashed })
	free := waited
	for _, w := range g.Waits {
		switch {
		case !w.HoldsAll && !isForOwner(w) && b.Owner.Member != "":
		case w.Since >= condition.BehindAfter:
			return 0
		case !isOwnerGone:
			free = min(free, waited-w.Since)
		}
	}
	if g.ResumedAgo != nil {
		free = min(free, *g.ResumedAgo)
	}
	return free
}

// reportedWaits returns the longest waits of a group whose backlogs are final, and counts the others. It leaves out a silent
// member unless records wait for it.
func reportedWaits(g condition.GroupProgress, transactions map[int64]*condition.Transaction, mayDescribe func(topic string) bool) (all []condition.Wait, more int) {
	areMembersHidden := slices.ContainsFunc(g.GuardingTopics, func(topic string) bool { return !mayDescribe(topic) })
	for _, w := range g.Waits {
		w.Member = clipOwner(w.Member)
		hasBacklog := slices.ContainsFunc(g.Backlogs, func(b condition.Backlog) bool { return b.Owner == w.Member })
		if w.For == condition.AwaitsHeartbeat && !hasBacklog {
			continue
		}
		if w.For == condition.AwaitsTransaction {
			w.Transaction = transactions[w.Producer]
		}
		if areMembersHidden {
			w.Member = condition.Owner{}
		}
		all = append(all, w)
	}
	return all[:min(len(all), maxWaits)], max(len(all)-maxWaits, 0)
}

func clipOwner(o condition.Owner) condition.Owner {
	return condition.Owner{Member: Clip(o.Member), Client: Clip(o.Client), Host: o.Host}
}
