package raft

import (
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
)

// state is a node's role, with the volatile data of that role; Kafka's EpochState. Each role has a
// file: unattached.go, prospective.go, candidate.go, leader.go, follower.go and resigned.go.
type state interface {
	name() string
}

// The values of transition's durable parameter.
const (
	writeQuorumState = true
	keepQuorumState  = false
)

// transition enters the next state. If durable is set, it first writes e to the quorum-state file,
// so that no other node can observe a vote or an epoch that a crash would undo. A transition to
// Prospective or Resigned changes neither, and so does not need the write. Nor does one that keeps
// what this process has already written, as after a lost pre-vote.
//
// The write takes two fsyncs. A caller starts a new timeout only afterwards, so that a slow disk
// does not use up the time that the other nodes have to respond.
func (q *Quorum) transition(next state, e quorumstate.Election, endpoints []Endpoint, durable bool) {
	if q.stopped {
		return
	}
	isStored := q.started && e == q.election
	if durable && !isStored {
		latest := q.history.Latest()
		if err := quorumstate.Write(q.env.FS(), q.raftLog.Dir(), e, latest.KRaftVersion, latest.Voters); err != nil {
			q.fault(err)
			return
		}
	}
	previous := q.state
	q.leaveState()
	q.stopTimers()
	q.generation++
	q.election, q.leaderEndpoints, q.state, q.started = e, endpoints, next, true
	q.logTransition(previous, q.recordTransition())
	q.fireLeaderChange()
}

// leaveState releases the resources of the current state.
func (q *Quorum) leaveState() {
	switch s := q.state.(type) {
	case *leaderState:
		q.accumulator.close()
		q.uncommitted, q.diagnostics = nil, diagnostics{}
		q.endChange(s, kerr.NotLeaderOrFollower, "")
		q.failParkedFetches()
	case *followerState:
		q.abortDownload(s)
	case *unattachedState, *prospectiveState, *candidateState, *resignedState:
	}
}

// maxDoublings limits the random part of an election timeout to eight times the setting.
const maxDoublings = 3

// randomElectionTimeout returns between one and two election timeouts, which makes split votes
// rare. On a slow disk, candidates collide within that range again and again, so the random part
// doubles with each election that has brought no working leader.
func (q *Quorum) randomElectionTimeout() time.Duration {
	ms := int(q.cfg.ElectionTimeout / time.Millisecond)
	if ms <= 0 {
		return 0
	}
	randomRangeMs := ms << min(q.votesSinceLeader, maxDoublings)
	return duration.Millis(ms + q.env.Rand().IntN(randomRangeMs))
}

// electionTimer is an election timeout. A new one starts once the node has entered its state, and a
// running one keeps its deadline when it passes to the next state.
type electionTimer struct {
	length    time.Duration
	isRunning bool
	deadline  time.Duration // on the monotonic clock
}

func (q *Quorum) newElectionTimer() electionTimer {
	return electionTimer{length: q.randomElectionTimeout()}
}

func (t *electionTimer) start(now time.Duration) {
	if !t.isRunning {
		t.isRunning, t.deadline = true, now+t.length
	}
}

type electionTimeout struct{ generation uint64 }

func (electionTimeout) event() string { return "election-timeout" }

func (q *Quorum) armElectionTimeout(t *electionTimer) {
	now := q.env.Monotonic()
	t.start(now)
	q.after(max(t.deadline-now, 0), electionTimeout{q.generation})
}

// onElectionTimeout leaves a state that has not produced a leader in time.
func (q *Quorum) onElectionTimeout(ev electionTimeout) {
	if ev.generation != q.generation || q.stopping != nil {
		return
	}
	switch s := q.state.(type) {
	case *unattachedState:
		if q.isVoter() {
			q.transitionToProspective()
		}
	case *prospectiveState:
		q.logger.Debug("Pre-vote timed out", "epoch", q.election.Epoch, "granted", s.granted, "rejected", s.rejected)
		q.afterLostPreVote(s)
	case *candidateState:
		q.logger.Info("Quorum election ended without a majority", "epoch", q.election.Epoch,
			"granted", s.granted, "rejected", s.rejected)
		q.transitionToProspective()
	case *resignedState:
		q.transitionToUnattached(q.election.Epoch+1, NoNode)
	case *leaderState, *followerState:
	}
}

// maybeTransition adopts the leader and epoch that another node reports, if the epoch is later or
// the report tells this node more about the current leader. It returns false and changes nothing if
// the report contradicts this node's state: it names a second leader for one epoch, or names this
// node as leader of an epoch that it never won.
func (q *Quorum) maybeTransition(leaderID, epoch int32, endpoints []Endpoint) bool {
	if !q.isConsistentLeader(leaderID, epoch) {
		q.reportInconsistentLeader(leaderID, epoch)
		return false
	}
	switch {
	case epoch > q.election.Epoch && leaderID != NoNode:
		q.transitionToFollower(epoch, leaderID, endpoints)
	case epoch > q.election.Epoch:
		q.transitionToUnattached(epoch, NoNode)
	case leaderID != NoNode && leaderID != q.cfg.NodeID && epoch == q.election.Epoch && q.isNewLeaderInfo(endpoints):
		q.transitionToFollower(epoch, leaderID, endpoints)
	}
	return true
}

// isNewLeaderInfo reports whether a message adds to what this node knows of the current epoch's
// leader: its id, or more endpoints. A prospective voter therefore ignores responses that name the
// leader it has just timed out on.
func (q *Quorum) isNewLeaderInfo(endpoints []Endpoint) bool {
	return q.election.LeaderID == NoNode || len(endpoints) > len(q.leaderEndpoints)
}

// isConsistentLeader reports whether the given leader and epoch agree with this node's state.
func (q *Quorum) isConsistentLeader(leaderID, epoch int32) bool {
	if leaderID == q.cfg.NodeID {
		// Others may still name this node as leader of a past epoch, but it cannot have won an
		// epoch without knowing.
		return epoch <= q.election.Epoch && (epoch < q.election.Epoch || q.election.LeaderID == leaderID)
	}
	return epoch != q.election.Epoch || leaderID == NoNode ||
		q.election.LeaderID == NoNode || q.election.LeaderID == leaderID
}

// handleCommonResponse applies the leader and epoch that every response carries. It returns true if
// the caller should ignore the rest of the response.
func (q *Quorum) handleCommonResponse(code int16, leaderID, epoch int32, endpoints []Endpoint) (ignoreBody bool) {
	if len(endpoints) == 0 && leaderID != NoNode {
		endpoints = q.endpointsOf(leaderID)
	}
	switch {
	case epoch < q.election.Epoch || code == kerr.UnknownLeaderEpoch.Code:
		return true
	case epoch > q.election.Epoch || code == kerr.FencedLeaderEpoch.Code || code == kerr.NotLeaderOrFollower.Code:
		q.maybeTransition(leaderID, epoch, endpoints)
		return true
	case leaderID != NoNode && leaderID != q.cfg.NodeID && q.isNewLeaderInfo(endpoints):
		q.maybeTransition(leaderID, epoch, endpoints)
		return code != 0
	case code == kerr.BrokerNotAvailable.Code:
		return true
	}
	return false
}
