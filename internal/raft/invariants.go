package raft

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
)

// checkedState is the state after the previous event, for the invariants that compare two states.
type checkedState struct {
	election      quorumstate.Election
	highWatermark int64
	valid         bool // false before the first check
}

// checkInvariants runs after every event. A violation is a bug, and the node must not continue.
func (q *Quorum) checkInvariants(ev Event) {
	if q.stopped || !q.started {
		return
	}
	violated := func(format string, args ...any) {
		panic(fmt.Sprintf("raft: after %T in %s %+v: ", ev, q.state.name(), q.election) + fmt.Sprintf(format, args...))
	}
	previous, current := q.lastChecked, q.election
	if previous.valid {
		// Election safety: the epoch never decreases, and within an epoch the leader and the vote
		// are each set only once. The exception is the winner of the election, which clears its
		// vote when it stores itself as the leader.
		switch {
		case current.Epoch < previous.election.Epoch:
			violated("epoch went back from %d", previous.election.Epoch)
		case current.Epoch > previous.election.Epoch: // a new epoch may have any leader and vote
		case previous.election.LeaderID != NoNode && current.LeaderID != previous.election.LeaderID:
			violated("leader changed from %d within the epoch", previous.election.LeaderID)
		case previous.election.HasVoted() && current.Voted != previous.election.Voted && current.LeaderID != q.cfg.NodeID:
			violated("vote changed from %s within the epoch", previous.election.Voted)
		}
		if q.highWatermark < previous.highWatermark {
			violated("high watermark went back from %d", previous.highWatermark)
		}
	}
	startOffset, end := q.raftLog.StartOffset(), q.raftLog.EndOffset()
	if q.highWatermark >= 0 && (q.highWatermark > end || startOffset > q.highWatermark) {
		violated("log start %d <= high watermark %d <= log end %d does not hold", startOffset, q.highWatermark, end)
	}
	highWatermarkChanged := !previous.valid || q.highWatermark != previous.highWatermark
	if startOffset > 0 && highWatermarkChanged && !q.raftLog.HasSnapshotAt(startOffset) {
		violated("no snapshot at the log start %d", startOffset)
	}
	if l, ok := q.state.(*leaderState); ok {
		if current.LeaderID != q.cfg.NodeID {
			violated("leads, but the leader of the epoch is %d", current.LeaderID)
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
	q.lastChecked = checkedState{election: current, highWatermark: q.highWatermark, valid: true}
}
