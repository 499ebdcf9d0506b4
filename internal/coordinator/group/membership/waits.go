package membership

import (
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// This file says which members a group waits for. It reads that from the timers that would remove them.

// wait returns the step that the member has to take, or else its next heartbeat.
func (m *Member[M]) wait() condition.Wait {
	switch {
	case m.deadline == nil || !m.deadline.Running():
		return condition.Wait{For: condition.AwaitsHeartbeat, Since: m.session.Elapsed(), Left: m.session.Left()}
	case m.State == Unrevoked:
		return condition.Wait{For: condition.AwaitsRevocation, Since: m.deadline.Elapsed(), Left: m.deadline.Left()}
	default: // a member with the classic protocol
		return condition.Wait{For: condition.AwaitsJoin, Since: m.deadline.Elapsed(), Left: m.deadline.Left()}
	}
}

// EachWait visits what the group expects next of each member. owner names a member.
func (g *Group[M]) EachWait(owner func(*Member[M]) condition.Owner, visit func(condition.Wait)) {
	for _, m := range g.Members {
		w := m.wait()
		w.Member = owner(m)
		visit(w)
	}
}

// noteWaitEnd is called when a wait of some length may have ended.
func (g *Group[M]) noteWaitEnd(length time.Duration) {
	if length >= condition.BehindAfter {
		g.resumedMs = g.Shard.Now().UnixMilli()
	}
}

// ResumedMs returns when a wait of at least condition.BehindAfter has last ended, or 0.
func (g *Group[M]) ResumedMs() int64 { return g.resumedMs }
