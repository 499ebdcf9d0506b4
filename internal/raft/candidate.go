package raft

import (
	"slices"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
)

// epochElection is Kafka's EpochElection: the tally of a pre-vote or a vote.
type epochElection struct {
	voters   *VoterSet      // as of the start of the election
	granted  []int32        // ids of the voters that granted the vote, sorted
	rejected []int32        // ids of the voters that rejected it, sorted
	inFlight map[int32]bool // voters with a request in flight
	timer    electionTimer
}

func (n *epochElection) majority() int { return n.voters.Len()/2 + 1 }

func (n *epochElection) won() bool { return len(n.granted) >= n.majority() }

// lost reports whether too many voters have rejected the node for it to win.
func (n *epochElection) lost() bool { return n.voters.Len()-len(n.rejected) < n.majority() }

// recordVote counts a voter's response. Later responses from the same voter are ignored.
func (n *epochElection) recordVote(id int32, granted bool) {
	if n.voters.Get(id) == nil || slices.Contains(n.granted, id) || slices.Contains(n.rejected, id) {
		return
	}
	list := &n.rejected
	if granted {
		list = &n.granted
	}
	*list = append(*list, id)
	slices.Sort(*list)
}

// undecidedVoters returns the voters whose responses have not been counted yet.
func (n *epochElection) undecidedVoters() []int32 {
	return slices.DeleteFunc(n.voters.IDs(), func(id int32) bool {
		return slices.Contains(n.granted, id) || slices.Contains(n.rejected, id)
	})
}

// newEpochElection starts a tally that already holds this node's vote for itself. If the voter with its
// node id has another directory, that voter's vote is not this node's to give.
func (q *Quorum) newEpochElection() epochElection {
	n := epochElection{voters: q.voters(), inFlight: map[int32]bool{}, timer: q.newElectionTimer()}
	n.recordVote(q.cfg.NodeID, n.voters.Contains(q.cfg.key()))
	return n
}

// candidateState is Kafka's CandidateState: the node has raised the epoch, has voted for itself,
// and asks for the other votes.
type candidateState struct{ epochElection }

func (*candidateState) name() string { return "Candidate" }

func (q *Quorum) transitionToCandidate() {
	e := quorumstate.Election{Epoch: q.election.Epoch + 1, LeaderID: NoNode, Voted: q.cfg.key()}
	q.enterCandidate(e)
}

// enterCandidate makes e durable and asks the other voters for their votes. A sole voter becomes
// leader at once.
func (q *Quorum) enterCandidate(e quorumstate.Election) {
	s := &candidateState{q.newEpochElection()}
	q.votesSinceLeader++
	q.transition(s, e, nil, writeQuorumState)
	if q.stopped {
		return
	}
	if s.won() {
		q.transitionToLeader(s)
		return
	}
	q.armElectionTimeout(&s.timer)
	q.sendVotes(&s.epochElection, asBindingVote)
}
