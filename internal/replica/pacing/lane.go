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
	overdue        []overduePart // in the order of their timeouts
	bytes          int64

	movedAt time.Duration // of the latest admission or commit
	// overtakenTo is the latest time of admission among the committed writes.
	overtakenTo time.Duration

	waiting   []*Write // in the order of arrival
	isBlocked bool     // it is in Pacer.blocked
}

// overduePart has timed out, but is still on its way to the followers.
type overduePart struct {
	part
	timedOutAt time.Duration
}

func newLane(horizon time.Duration) *lane {
	return &lane{horizon: horizon, committed: budget.Recent{Period: horizon}}
}

// hasRoom reports whether the lane takes another write, of whatever size. A lane that stands still takes one after
// four horizons: its commit would show that only the earlier writes are stuck, and not the followers.
func (l *lane) hasRoom(now time.Duration) bool {
	l.discountOverdue(now)
	return l.bytes < max(l.committed.Sum(now), minWindow) || now-l.movedAt >= 4*l.horizon
}

func (l *lane) isIdle(now time.Duration) bool {
	l.discountOverdue(now)
	return !l.isBlocked && l.oldest == nil && l.bytes+l.committed.Sum(now) == 0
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
		for _, p := range w.parts {
			if p.log != nil {
				l.overdue, l.bytes = append(l.overdue, overduePart{p, now}), l.bytes+p.bytes
			}
		}
	}
	if outcome == Committed {
		l.committed.Add(now, w.bytes)
		l.movedAt, l.overtakenTo = now, max(l.overtakenTo, w.admittedAt)
	}
}

// discountOverdue stops counting the parts that were committed after their timeout. It gives a part up after
// four horizons, because its partition may be stuck or have another leader.
func (l *lane) discountOverdue(now time.Duration) {
	for len(l.overdue) > 0 {
		if p := &l.overdue[0]; now-p.timedOutAt < 4*l.horizon {
			if p.log.HighWatermark() < p.endOffset {
				return
			}
			l.committed.Add(now, p.bytes)
		}
		l.bytes -= l.overdue[0].bytes
		l.overdue[0], l.overdue = overduePart{}, l.overdue[1:]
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
