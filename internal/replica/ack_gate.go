package replica

import (
	"sync"
	"sync/atomic"
)

// ackGate decides whether a leader may acknowledge records before they are committed, as it does for
// acks=1. A leader change loses those that the successor lacks. So before a leader change that is not
// forced on it, the leader closes the gate, and acks=1 writes then wait for the high watermark.
//
// A hung append holds Partition.mu, and the handover must work then. The gate therefore has a lock of
// its own, which is taken last and never held during I/O.
type ackGate struct {
	committedTo atomic.Int64 // the high watermark while this broker leads

	mu sync.Mutex
	// This broker has led without a break from firstEpoch to epoch, if leading is set.
	leading           bool
	firstEpoch, epoch int32
	// acknowledgedTo is the end of the records that have passed the gate. inheritedTo is the log end
	// offset at firstEpoch: an earlier leader may have acknowledged any record below it.
	acknowledgedTo, inheritedTo int64
	// recoveredTo is the end of the records that this process has found after a crash. Its predecessor may
	// have acknowledged any of them.
	recoveredTo int64
	// released closes the gate until the leader epoch ends.
	released    bool
	drain       drainState
	drains      uint32 // counts the drains, so that a late timer is ignored
	lastAskedAt int64  // committedTo at the previous call of release, or -1
}

// drainState says whether the gate is closed for a limited time, in which the followers can catch up.
type drainState int8

const (
	notDraining drainState = iota
	draining
	drainPaused // a drain has timed out, and the gate stays open for a while
)

// passage is the gate's decision about one append.
type passage int8

const (
	mayAcknowledge passage = iota
	mustAwaitCommit
	lostLeadership
)

// pass decides about records that were appended in leaderEpoch and end before end.
func (g *ackGate) pass(leaderEpoch int32, end int64) passage {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case !g.leading || leaderEpoch < g.firstEpoch:
		return lostLeadership
	case g.released || g.drain == draining:
		return mustAwaitCommit
	}
	g.acknowledgedTo = max(g.acknowledgedTo, end)
	return mayAcknowledge
}

// lead opens the gate for a new leader epoch of this broker.
func (g *ackGate) lead(epoch int32, highWatermark, logEnd int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.leading || epoch != g.epoch+1 {
		g.firstEpoch, g.inheritedTo = epoch, logEnd
	}
	g.committedTo.Store(highWatermark)
	g.leading, g.epoch, g.released, g.drain, g.lastAskedAt = true, epoch, false, notDraining, -1
}

// follow ends the leadership.
func (g *ackGate) follow() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leading, g.released, g.drain = false, false, notDraining
}

// needed returns the offset up to which a successor must have the log.
func (g *ackGate) needed() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return max(g.acknowledgedTo, g.inheritedTo)
}

// release closes the gate for the rest of a leader epoch, if everything acknowledged is committed.
// Otherwise worthDraining reports whether the high watermark has moved since the previous call.
func (g *ackGate) release(epoch int32) (released, worthDraining bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.leading || g.epoch != epoch {
		return false, false
	}
	committedTo := g.committedTo.Load()
	g.released = g.released || max(g.acknowledgedTo, g.inheritedTo) <= committedTo
	worthDraining = !g.released && g.lastAskedAt >= 0 && committedTo > g.lastAskedAt
	g.lastAskedAt = committedTo
	return g.released, worthDraining
}

// withdraw undoes release.
func (g *ackGate) withdraw(epoch int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.released = g.released && g.epoch != epoch
}

// startDrain closes the gate unless drains are paused, and returns the state before the call. id
// identifies the drain for changeDrain.
func (g *ackGate) startDrain() (before drainState, id uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if before = g.drain; before == notDraining {
		g.drain = draining
		g.drains++
	}
	return before, g.drains
}

// changeDrain moves the drain id from one state to the next, and reports whether it was in that state.
func (g *ackGate) changeDrain(id uint32, from, to drainState) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.drains != id || g.drain != from {
		return false
	}
	g.drain = to
	return true
}

func (g *ackGate) setRecovered(logEnd int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.recoveredTo = logEnd
}

// truncated returns how many offsets at or above a new log end offset have passed the gate, and how many
// were found after a crash.
func (g *ackGate) truncated(logEnd int64) (acknowledged, recovered int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	acknowledged, recovered = max(g.acknowledgedTo-logEnd, 0), max(g.recoveredTo-logEnd, 0)
	g.acknowledgedTo -= acknowledged
	g.recoveredTo -= recovered
	return acknowledged, recovered
}

// isUnconfirmed reports whether this broker has acknowledged records above a high watermark.
func (g *ackGate) isUnconfirmed(highWatermark int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.acknowledgedTo > highWatermark
}
