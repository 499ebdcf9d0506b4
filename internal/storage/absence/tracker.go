package absence

import (
	"math"
	"slices"
	"sync"
	"time"
)

// NoHold is the result of HoldFrom if no replica needs anything to be kept.
const NoHold int64 = math.MaxInt64

// Tracker holds the state for one log. The zero value holds nothing back. In this file, a "removal"
// is the removal of a tombstone or a transaction marker by compaction.
type Tracker struct {
	mu       sync.Mutex
	holdTime time.Duration
	onHeld   func()
	absent   []absentReplica
	copies   []continuousCopy
	// removingTo is the offset after the highest removal that is being swapped in now, or 0.
	removingTo int64
	// removalStamp changes with each removal. It starts from the time, so that it also differs from the
	// stamps of a log that this one has replaced.
	removalStamp int64
	// compactedTo holds, for each follower, how far the log was compacted before its first read.
	compactedTo map[int32]int64
	// doubts holds the last fetch of each follower for which MayContinue was false.
	doubts map[int32]doubt
	// clearedStamp is the leader's stamp at which this follower has last proved that it has missed nothing.
	clearedStamp int64
}

// absentReplica is an assigned replica that is outside the ISR.
type absentReplica struct {
	id int32
	// offset is its last fetch offset. It is 0 until it fetches from this broker.
	offset int64
	// progressAt is the monotonic time at which it left the ISR, or at which offset last changed.
	progressAt time.Duration
}

// continuousCopy is a follower that has fetched only from this log since its own log was empty.
// Removals from before that moment cannot harm it: the records that they made obsolete were gone
// too, so the follower never got them.
type continuousCopy struct {
	id int32
	// removedTo is the offset after the highest removal since the follower's log was empty.
	removedTo int64
}

// doubt is a fetch by a follower that may have missed a removal. A follower gets past that offset only
// by proving that it has not, so it is a continuous copy from then on.
type doubt struct{ offset, removalStamp int64 }

// SetAbsent sets the assigned replicas that are outside the ISR. Each holds back removals until it
// has made no progress for holdTime. onHeld is called whenever the cleaner has kept something for
// one of them.
func (t *Tracker) SetAbsent(ids []int32, now, holdTime time.Duration, onHeld func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.holdTime, t.onHeld = holdTime, onHeld
	if t.removalStamp == 0 {
		t.removalStamp = int64(now) + 1
	}
	t.absent = slices.DeleteFunc(t.absent, func(r absentReplica) bool { return !slices.Contains(ids, r.id) })
	for _, id := range ids {
		if !slices.ContainsFunc(t.absent, func(r absentReplica) bool { return r.id == id }) {
			t.absent = append(t.absent, absentReplica{id: id, progressAt: now})
		}
	}
}

// HoldFrom returns the offset from which the cleaner must keep tombstones and markers, or NoHold.
func (t *Tracker) HoldFrom(now time.Duration) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	from := NoHold
	for _, r := range t.absent {
		if now-r.progressAt < t.holdTime {
			from = min(from, r.offset)
		}
	}
	return from
}

// NoteHeld tells the log's owner that the cleaner has kept something because of HoldFrom.
func (t *Tracker) NoteHeld() {
	t.mu.Lock()
	onHeld := t.onHeld
	t.mu.Unlock()
	if onHeld != nil {
		onHeld()
	}
}

// OnFetch notes that a follower fetches at offset. logIsEmpty says that the follower has no records,
// so that a continuous copy begins. Call it before reading the log for that fetch.
func (t *Tracker) OnFetch(id int32, offset int64, logIsEmpty bool, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.absent {
		if r := &t.absent[i]; r.id == id && r.offset != offset {
			r.offset, r.progressAt = offset, now
		}
	}
	d, isDoubted := t.doubts[id]
	if logIsEmpty || isDoubted && offset > d.offset && d.removalStamp == t.removalStamp {
		delete(t.doubts, id)
		// A removal that is being swapped in counts as a later one, because this fetch may still
		// read the old segments.
		t.copies = slices.DeleteFunc(t.copies, func(c continuousCopy) bool { return c.id == id })
		t.copies = append(t.copies, continuousCopy{id: id, removedTo: t.removingTo})
	}
}

// MayContinue reports whether a follower that fetches at offset has missed no removal. removedTo is
// the offset after the highest removal in the whole history of the log. Call it after reading the
// log for that fetch.
func (t *Tracker) MayContinue(id int32, offset, removedTo int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.copies {
		if c.id == id {
			removedTo = c.removedTo
		}
	}
	if offset < removedTo {
		if t.doubts == nil {
			t.doubts = map[int32]doubt{}
		}
		t.doubts[id] = doubt{offset, t.removalStamp}
	}
	return offset >= removedTo
}

// NoteCompactedTo notes how far the log is compacted. Call it before reading the log for a follower. Only
// the first call counts until the follower's log is empty again, since earlier reads may be in flight.
func (t *Tracker) NoteCompactedTo(id int32, offset int64, logIsEmpty bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.compactedTo == nil {
		t.compactedTo = map[int32]int64{}
	}
	if _, known := t.compactedTo[id]; logIsEmpty || !known {
		t.compactedTo[id] = max(offset, 0)
	}
}

// Evidence returns what a follower needs to see for itself that it has missed nothing: how far the records
// that were read for it are compacted, and a stamp that changes with each removal.
func (t *Tracker) Evidence(id int32) (compactedTo, removalStamp int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.compactedTo[id], t.removalStamp
}

// Clear notes on a follower that it has missed none of its leader's removals up to a stamp.
func (t *Tracker) Clear(removalStamp int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clearedStamp = removalStamp
}

// IsCleared reports whether Clear was called with this stamp in the current leader epoch.
func (t *Tracker) IsCleared(removalStamp int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return removalStamp != 0 && t.clearedStamp == removalStamp
}

// ForgetCopy is called when a follower has restarted. Its log may no longer be the continuous copy.
func (t *Tracker) ForgetCopy(id int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.copies = slices.DeleteFunc(t.copies, func(c continuousCopy) bool { return c.id == id })
	delete(t.doubts, id)
}

// ForgetCopies is called in each new leader epoch. A follower may have fetched from another broker, or
// have gone back to its old log, so its copy is no longer known to be continuous.
func (t *Tracker) ForgetCopies() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.copies, t.compactedTo, t.doubts, t.clearedStamp = nil, nil, nil, 0
}

// BeginRemoval is called before the cleaner swaps in a segment. removedTo is the offset after the
// highest tombstone or marker that the new segment lacks, or 0. EndRemoval must follow the swap.
func (t *Tracker) BeginRemoval(removedTo int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removingTo = removedTo
	if removedTo > 0 {
		t.removalStamp++
	}
	for i := range t.copies {
		t.copies[i].removedTo = max(t.copies[i].removedTo, removedTo)
	}
}

// EndRemoval is called once readers can no longer get the old segments.
func (t *Tracker) EndRemoval() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removingTo = 0
}
