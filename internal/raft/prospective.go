package raft

// prospectiveState is Kafka's ProspectiveState: the node asks the voters whether they would vote
// for it, without raising the epoch. This pre-vote keeps a partitioned node from deposing a healthy
// leader (KIP-996). The node may know the epoch's leader, and may have voted in it.
type prospectiveState struct {
	epochElection
	early *earlyRound // set if the pre-vote began before the fetch timeout expired
}

func (*prospectiveState) name() string { return "Prospective" }

func (q *Quorum) transitionToProspective() {
	q.enterProspective(&prospectiveState{epochElection: q.newEpochElection()})
}

// enterProspective asks the other voters for their pre-votes. A sole voter becomes candidate at
// once, unless it has lost committed records.
func (q *Quorum) enterProspective(s *prospectiveState) {
	if q.hasLostLastCopy() {
		q.refuseLostRecords()
		return
	}
	q.transition(s, q.election, q.leaderEndpoints, keepQuorumState)
	if q.stopped {
		return
	}
	if s.won() {
		q.transitionToCandidate()
		return
	}
	q.armElectionTimeout(&s.timer)
	q.sendVotes(&s.epochElection, asPreVote)
}

// afterLostPreVote follows the known leader again, or becomes unattached if there is none. As a
// follower the node also asks the bootstrap servers for a newer leader, because the known leader
// has been silent and this node's voter set may be outdated.
func (q *Quorum) afterLostPreVote(s *prospectiveState) {
	e := q.election
	switch {
	case s.early != nil:
		q.enterFollowerWithTimeout(e, q.leaderEndpoints, max(s.early.fetchDeadline-q.env.Monotonic(), 0))
	case e.LeaderID != NoNode && len(q.leaderEndpoints) > 0 && e.LeaderID != q.cfg.NodeID:
		q.transitionToFollower(e.Epoch, e.LeaderID, q.leaderEndpoints)
	default:
		q.transitionToUnattached(e.Epoch, e.LeaderID)
	}
	if f, ok := q.state.(*followerState); ok {
		f.failures = 1 // the search goes on only while fetches from the leader count as failing
		f.failedAddress = q.leaderAddress()
		q.discover(&f.discovery)
	}
}
