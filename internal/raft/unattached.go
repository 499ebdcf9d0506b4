package raft

import "github.com/ottla-io/ottla/internal/raft/quorumstate"

// unattachedState is Kafka's UnattachedState: the node knows the epoch but follows no leader. It
// looks for one among the bootstrap servers, and a voter starts a pre-vote when its election
// timeout expires. It may have voted in this epoch.
type unattachedState struct {
	deadline deadline
	discovery
}

func (*unattachedState) name() string { return "Unattached" }

// transitionToUnattached enters an epoch whose leader is unknown or has no known endpoint. A vote
// in the same epoch is kept.
func (q *Quorum) transitionToUnattached(epoch, leaderID int32) {
	d := q.deadlineIn(q.randomElectionTimeout())
	// If an election timeout is already running, keep its deadline. Otherwise a candidate that
	// cannot win could postpone this node's own election forever, by raising the epoch again and
	// again.
	switch s := q.state.(type) {
	case *unattachedState:
		if q.started {
			d = s.deadline
		}
	case *candidateState:
		d = s.deadline
	case *resignedState:
		d = s.deadline
	case *prospectiveState:
		// The deadline is kept unless the pre-vote is already lost, or began before the fetch
		// timeout had expired.
		if !s.lost() && s.early == nil {
			d = s.deadline
		}
	case *leaderState, *followerState:
	}
	e := quorumstate.Election{Epoch: epoch, LeaderID: leaderID, Voted: ReplicaKey{ID: NoNode}}
	if epoch == q.election.Epoch {
		e.Voted = q.election.Voted
	}
	q.enterUnattached(e, d)
}

func (q *Quorum) enterUnattached(e quorumstate.Election, d deadline) {
	q.transition(&unattachedState{deadline: d}, e, nil, writeQuorumState)
	s, ok := q.state.(*unattachedState)
	if !ok || q.stopped {
		return
	}
	if q.isVoter() {
		q.armElectionTimeout(d)
	}
	q.discover(&s.discovery)
}
