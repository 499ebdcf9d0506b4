package pacing

import (
	"time"

	"github.com/ottla-io/ottla/internal/budget"
)

// minWindow is the window of a lane that has committed less than that recently. A request of the clients'
// default maximum size fills it.
const minWindow = 768 << 10

// A lane has the writes that wait for the same followers, so a slow follower holds back only its own
// partitions. Small writes have their own lane, and thus never queue behind large ones.
type laneKey struct {
	followers Followers
	isLarge   bool
}

// lane is guarded by Pacer.mu.
type lane struct {
	horizon   time.Duration
	committed budget.Recent // the window

	// The admitted writes that count against the window, and their bytes.
	oldest, newest *Write
	bytes          int64
	timedOut       budget.Recent // these have ended, but are still on their way to the followers

	movedAt time.Duration // of the latest admission or commit
	// overtakenTo is the latest time of admission among the committed writes.
	overtakenTo time.Duration

	waiting   []*Write // in the order of arrival
	isBlocked bool     // it is in Pacer.blocked
}

func newLane(horizon time.Duration) *lane {
	return &lane{horizon: horizon, committed: budget.Recent{Period: horizon}, timedOut: budget.Recent{Period: 2 * horizon}}
}

// hasRoom reports whether the lane takes another write, of whatever size. A lane that stands still takes one after
// four horizons: its commit would show that only the earlier writes are stuck, and not the followers.
func (l *lane) hasRoom(now time.Duration) bool {
	return l.bytes+l.timedOut.Sum(now) < max(l.committed.Sum(now), minWindow) || now-l.movedAt >= 4*l.horizon
}

func (l *lane) isIdle(now time.Duration) bool {
	return !l.isBlocked && l.oldest == nil && l.committed.Sum(now)+l.timedOut.Sum(now) == 0
}

func (l *lane) count(w *Write) {
	w.isCounted, w.older = true, l.newest
	if l.newest == nil {
		l.oldest = w
	} else {
		l.newest.newer = w
	}
	l.newest, l.bytes, l.movedAt = w, l.bytes+w.bytes, w.admittedAt
}

func (l *lane) discount(w *Write) {
	if w.older == nil {
		l.oldest = w.newer
	} else {
		w.older.newer = w.newer
	}
	if w.newer == nil {
		l.newest = w.older
	} else {
		w.newer.older = w.older
	}
	w.isCounted, w.older, w.newer = false, nil, nil
	l.bytes -= w.bytes
}

func (l *lane) finish(w *Write, outcome Outcome, now time.Duration) {
	if w.isCounted {
		l.discount(w)
		if outcome == TimedOut {
			l.timedOut.Add(now, w.bytes)
		}
	}
	if outcome == Committed {
		l.committed.Add(now, w.bytes)
		l.movedAt, l.overtakenTo = now, max(l.overtakenTo, w.admittedAt)
	}
}

// discountStuck stops counting the writes to stuck partitions that later writes have overtaken. They are not in
// the followers' queue, and must not hold back the partitions that work.
func (l *lane) discountStuck(now time.Duration) {
	for w := l.oldest; w != nil && w.admittedAt < l.overtakenTo; {
		next := w.newer
		if w.isStuck(now, l.horizon) {
			l.discount(w)
		}
		w = next
	}
}
