package raft

import (
	"time"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
)

// unattachedState is Kafka's UnattachedState: the node knows the epoch but follows no leader. It
// looks for one among the bootstrap servers, and a voter starts a pre-vote when its election
// timeout expires. It may have voted in this epoch.
type unattachedState struct {
	timer electionTimer
	// Before standsByUntil, on the monotonic clock, the node grants a pre-vote only to the candidate
	// that it has voted for.
	standsByUntil time.Duration
	discovery
}

func (*unattachedState) name() string { return "Unattached" }

// transitionToUnattached enters an epoch whose leader is unknown or has no known endpoint. A vote
// in the same epoch is kept.
func (q *Quorum) transitionToUnattached(epoch, leaderID int32) {
	e := quorumstate.Election{Epoch: epoch, LeaderID: leaderID, Voted: ReplicaKey{ID: NoNode}}
	if epoch == q.election.Epoch {
		e.Voted = q.election.Voted
	}
	q.enterUnattached(e, q.unattachedTimer())
}

// awaitCandidate stores the vote in e, and gives the candidate a whole election timeout to win.
//
// If an earlier election has failed, the node also stands by the candidate for that time. The
// candidate may be storing its victory on a slow disk, and a rival's next epoch would undo that.
// In a first election the node does not, so a candidate that has died costs only one ordinary timeout.
func (q *Quorum) awaitCandidate(e quorumstate.Election) {
	q.enterUnattached(e, q.newElectionTimer())
	if s, ok := q.state.(*unattachedState); ok && q.votesSinceLeader > 0 {
		s.standsByUntil = s.timer.deadline
	}
	q.votesSinceLeader++
}

// standsByAnother reports whether this node still waits for another candidate than k to win.
func (q *Quorum) standsByAnother(k ReplicaKey) bool {
	s, ok := q.state.(*unattachedState)
	return ok && q.env.Monotonic() < s.standsByUntil && !q.election.VotedFor(k)
}

// unattachedTimer returns the timer with which a node becomes unattached without casting a vote. A
// running one is kept. Otherwise a candidate that cannot win could postpone this node's own
// election forever, by raising the epoch again and again.
func (q *Quorum) unattachedTimer() electionTimer {
	t := q.newElectionTimer()
	switch s := q.state.(type) {
	case *unattachedState:
		if q.started {
			t = s.timer
		}
	case *candidateState:
		t = s.timer
	case *resignedState:
		t = s.timer
	case *prospectiveState:
		// The deadline is kept unless the pre-vote is already lost, or began before the fetch
		// timeout had expired.
		if !s.lost() && s.early == nil {
			t = s.timer
		}
	case *leaderState, *followerState:
	}
	return t
}

func (q *Quorum) enterUnattached(e quorumstate.Election, t electionTimer) {
	s := &unattachedState{timer: t}
	q.transition(s, e, nil, writeQuorumState)
	if q.stopped {
		return
	}
	s.timer.start(q.env.Monotonic()) // an observer keeps it too, and may become a voter
	if q.isVoter() {
		q.armElectionTimeout(&s.timer)
	}
	q.discover(&s.discovery)
}
