package pacing

import (
	"slices"
	"sort"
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
	// guest is the counted write that was admitted beyond the window, or nil. It is for quiet partitions, which get
	// their turn in a stream or a Fetch whatever the backlog of the others.
	guest *Write
	// Until this time minWindow does not apply, because the lane has refused a write. Its writes then wait for most of
	// their clients' timeouts, and must be committed in the rest.
	overloadedUntil time.Duration

	waiting   []*Write // in the order of their turns
	turn      int64    // of the latest write that has waited and was admitted
	isBlocked bool     // it is in Pacer.blocked
}

// overduePart has timed out, but is still on its way to the followers.
type overduePart struct {
	part
	admittedAt, timedOutAt time.Duration
}

func newLane(horizon time.Duration) *lane {
	return &lane{horizon: horizon, committed: budget.Recent{Period: horizon}}
}

// hasRoom reports whether the lane takes another write, of whatever size. A lane that stands still takes one after
// four horizons: its commit would show that only the earlier writes are stuck, and not the followers.
func (l *lane) hasRoom(now time.Duration) bool {
	l.discountOverdue(now)
	window := max(l.committed.Sum(now), 1)
	if now >= l.overloadedUntil {
		window = max(window, minWindow)
	}
	return l.bytes < window || now-l.movedAt >= 4*l.horizon
}

// enqueue lets partitions take turns: a write waits for one round for each write that waits for the same partition.
func (l *lane) enqueue(w *Write) {
	w.turn = l.turn + int64(w.countWaiting(+1))
	l.waiting = slices.Insert(l.waiting, sort.Search(len(l.waiting), func(i int) bool { return l.waiting[i].turn > w.turn }), w)
}

// dequeue removes the waiting writes for which leaves is true, and appends them to removed.
func (l *lane) dequeue(removed []*Write, leaves func(*Write) bool) []*Write {
	l.waiting = slices.DeleteFunc(l.waiting, func(w *Write) bool {
		if !leaves(w) {
			return false
		}
		w.countWaiting(-1)
		removed = append(removed, w)
		return true
	})
	return removed
}

// tryAdmit admits a write if there is room for it.
func (l *lane) tryAdmit(w *Write, now time.Duration) bool {
	hasRoom := l.hasRoom(now)
	if !hasRoom && !(w.findsNoBacklog && l.guest == nil && w.isQuiet()) || w.isStuck(now, l.horizon) {
		return false
	}
	if w.admit(now, l); hasRoom {
		l.turn = max(l.turn, w.turn)
	} else {
		l.guest = w
	}
	return true
}

// admitWaiting admits the first writes that there is room for, and appends them to ready.
func (l *lane) admitWaiting(now time.Duration, ready []*Write) []*Write {
	if len(l.waiting) == 0 || !l.hasRoom(now) && l.guest != nil {
		return ready
	}
	return l.dequeue(ready, func(w *Write) bool { return now < w.deadline && l.tryAdmit(w, now) })
}

// refuseLate removes the waiting writes whose deadline has passed, and appends them to ready.
func (l *lane) refuseLate(now time.Duration, ready []*Write) []*Write {
	return l.dequeue(ready, func(w *Write) bool {
		if now >= w.deadline {
			l.overloadedUntil = now + horizonsPerLag*l.horizon
		}
		return now >= w.deadline
	})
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
	if l.bytes -= w.bytes; l.guest == w {
		l.guest = nil
	}
}

func (l *lane) finish(w *Write, outcome Outcome, now time.Duration) {
	if w.isCounted {
		l.discount(w)
		for _, p := range w.parts {
			if p.log != nil {
				l.overdue, l.bytes = append(l.overdue, overduePart{p, w.admittedAt, now}), l.bytes+p.bytes
			}
		}
	}
	if outcome == Committed {
		l.credit(w.bytes-w.skippedBytes, w.admittedAt, now)
		l.movedAt, l.overtakenTo = now, max(l.overtakenTo, w.admittedAt)
	}
}

// credit adds a commit to the window. One push commits many writes at once, however long it took, so a write that took more
// than three horizons counts only in part.
func (l *lane) credit(bytes int64, admittedAt, now time.Duration) {
	if took := now - admittedAt; took > 3*l.horizon {
		bytes = int64(float64(bytes) * float64(2*l.horizon) / float64(took))
	}
	l.committed.Add(now, bytes)
}

// discountOverdue stops counting the parts that were committed after their timeout. It gives a part up after
// four horizons, because its partition may be stuck or have another leader.
func (l *lane) discountOverdue(now time.Duration) {
	for len(l.overdue) > 0 {
		if p := &l.overdue[0]; now-p.timedOutAt < 4*l.horizon {
			if p.log.HighWatermark() < p.endOffset {
				return
			}
			l.credit(p.bytes, p.admittedAt, now)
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
