package raft

import (
	"cmp"
	"slices"
)

// resignedState is Kafka's ResignedState: the node led this epoch and has stepped down. That
// happens on request, when no majority fetches, and after a restart. The node appends nothing,
// grants only pre-votes, and sends EndQuorumEpoch to the voters.
type resignedState struct {
	timer               electionTimer
	preferredSuccessors []ReplicaKey   // longest log first
	unackedVoters       []int32        // voters that have not acknowledged EndQuorumEpoch
	inFlight            map[int32]bool // voters with an EndQuorumEpoch in flight
	down                map[int32]bool // voters whose hosts refused the connection
}

func (*resignedState) name() string { return "Resigned" }

func (q *Quorum) newResigned(preferred []ReplicaKey) *resignedState {
	s := &resignedState{
		timer: q.newElectionTimer(), preferredSuccessors: preferred,
		inFlight: map[int32]bool{}, down: map[int32]bool{},
	}
	s.unackedVoters = slices.DeleteFunc(q.voters().IDs(), func(id int32) bool { return id == q.cfg.NodeID })
	return s
}

func (q *Quorum) transitionToResigned(l *leaderState) {
	others := slices.DeleteFunc(slices.Clone(l.voterStates), func(r *replicaState) bool { return r.key.ID == q.cfg.NodeID })
	slices.SortStableFunc(others, func(a, b *replicaState) int { return cmp.Compare(b.endOffset, a.endOffset) })
	var preferred []ReplicaKey
	for _, r := range others {
		preferred = append(preferred, r.key)
	}
	q.enterResigned(q.newResigned(preferred), keepQuorumState)
}

// enterResigned announces the resignation to the voters. If durable is set, it first rewrites the
// quorum-state file.
func (q *Quorum) enterResigned(s *resignedState, durable bool) {
	q.transition(s, q.election, q.leaderEndpoints, durable)
	if q.stopped {
		return
	}
	q.armElectionTimeout(&s.timer)
	q.sendEndEpoch(s)
}

// resign is the event that ends this node's leadership of an epoch.
type resign struct{ epoch int32 }

func (resign) event() string { return "resign" }

func (q *Quorum) onResign(ev resign) {
	l, ok := q.state.(*leaderState)
	if !ok || ev.epoch != q.election.Epoch {
		q.logger.Debug("Ignored a stale resignation", "resignedEpoch", ev.epoch, "epoch", q.election.Epoch)
		return
	}
	q.transitionToResigned(l)
}
