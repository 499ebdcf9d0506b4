package mirror

import (
	"time"

	"github.com/ottla-io/ottla/internal/env/task"
)

// groupCopier is what a mirror keeps between its rounds of copying groups. It lets one round run at a time, so that an
// older offset cannot overwrite a newer one. Only the mirror's queue uses it, and its times are monotonic.
type groupCopier struct {
	rounds     activity
	waiters    []func() // the rounds that wait for the running one
	committing int      // offset commits in flight

	copied      map[string]copiedOffsets // by group
	copiedAt    time.Duration            // when the last complete copy of the offsets began, or when none was needed
	rewrittenAt time.Duration            // when all copied offsets were last committed again
	inUse       []string                 // the groups that have members here

	settings    map[string]map[string]string // the source's, by group, as this broker has last copied them
	settingsDue time.Duration

	hasSourceCoordinators bool // the source has shown a group or __consumer_offsets
}

func newGroupCopier(now time.Duration) *groupCopier {
	return &groupCopier{copied: map[string]copiedOffsets{}, copiedAt: now, settings: map[string]map[string]string{}}
}

// awaitRound returns when the earlier rounds have ended, and marks a round as running.
func (g *groupCopier) awaitRound(tk *task.Task) {
	if g.rounds.isRunning {
		tk.Wait(func(done func()) { g.waiters = append(g.waiters, done) })
	}
	g.rounds.isRunning = true
}

// endRound starts the round that has waited longest, if there is one.
func (g *groupCopier) endRound() {
	if len(g.waiters) == 0 {
		g.rounds.isRunning = false
		return
	}
	next := g.waiters[0]
	g.waiters = g.waiters[1:]
	next()
}

// noteComplete records a periodic round that has copied every group.
func (g *groupCopier) noteComplete(began time.Duration, hasRewritten bool) {
	g.copiedAt = began
	if hasRewritten {
		g.rewrittenAt = began
	}
}
