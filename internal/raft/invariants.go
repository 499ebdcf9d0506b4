package raft

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
)

// checkedState is the state after the previous event, for the invariants that compare two states.
type checkedState struct {
	election      quorumstate.Election
	highWatermark int64
	set           bool
}

// checkInvariants runs after every event. A violation is a bug, and the node must not continue.
func (q *Quorum) checkInvariants(ev Event) {
	if q.stopped || !q.started {
		return
	}
	violated := func(format string, args ...any) {
		panic(fmt.Sprintf("raft: after %T in %s %+v: ", ev, q.state.name(), q.election) + fmt.Sprintf(format, args...))
	}
	last, now := q.lastChecked, q.election
	if last.set {
		// Election safety: the epoch never decreases, and within it the leader and the vote are set
		// once. Only the winner drops its vote, when it records itself as leader.
		switch {
		case now.Epoch < last.election.Epoch:
			violated("epoch went back from %d", last.election.Epoch)
		case now.Epoch > last.election.Epoch:
		case last.election.LeaderID != NoNode && now.LeaderID != last.election.LeaderID:
			violated("leader changed from %d within the epoch", last.election.LeaderID)
		case last.election.HasVoted() && now.Voted != last.election.Voted && now.LeaderID != q.cfg.NodeID:
			violated("vote changed from %s within the epoch", last.election.Voted)
		}
		if q.highWatermark < last.highWatermark {
			violated("high watermark went back from %d", last.highWatermark)
		}
	}
	startOffset, end := q.raftLog.StartOffset(), q.raftLog.EndOffset()
	if q.highWatermark >= 0 && (q.highWatermark > end || startOffset > q.highWatermark) {
		violated("log start %d <= high watermark %d <= log end %d does not hold", startOffset, q.highWatermark, end)
	}
	if startOffset > 0 && (!last.set || q.highWatermark != last.highWatermark) && !q.raftLog.HasSnapshotAt(startOffset) {
		violated("no snapshot at the log start %d", startOffset)
	}
	if l, ok := q.state.(*leaderState); ok {
		if now.LeaderID != q.cfg.NodeID {
			violated("leads, but the leader of the epoch is %d", now.LeaderID)
		}
		if l.syncedOffset != end {
			violated("%d offsets are not synced", end-l.syncedOffset)
		}
		if l.epochCommitted && q.highWatermark <= l.epochStartOffset {
			violated("high watermark %d is not past the epoch start %d", q.highWatermark, l.epochStartOffset)
		}
		if n := q.history.UncommittedChanges(q.highWatermark); l.epochCommitted && n > 1 {
			violated("%d changes of the voters are not committed", n)
		}
	}
	q.lastChecked = checkedState{now, q.highWatermark, true}
}
