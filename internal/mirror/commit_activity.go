package mirror

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/mirror/source"
)

// commitWindow is how long a change of offsets counts as recent. Clients commit every 5 s by default.
const commitWindow = 15 * time.Second

// commitActivity finds consumers at the source that assign partitions to themselves. They are no
// members of their group, so only their commits show them. A nil value has seen none.
type commitActivity struct {
	last      map[source.Partition]source.Commit // nil if the group had members
	changedMs int64
}

func (a *commitActivity) note(g *groupPair, nowMs int64) {
	if a == nil || g.unreadable != nil {
		return
	}
	if g.IsShare || slices.ContainsFunc(g.listings, source.Group.IsListedWithMembers) {
		*a = commitActivity{}
		return
	}
	for p, commit := range g.theirs {
		if last, isKnown := a.last[p]; isKnown && commit.Offset > last.Offset {
			a.changedMs = nowMs
		}
	}
	a.last = g.theirs
}

func (a *commitActivity) isCommitting(nowMs int64) bool {
	return a != nil && a.changedMs > 0 && nowMs-a.changedMs < commitWindow.Milliseconds()
}
