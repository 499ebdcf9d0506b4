package raft

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
)

type start struct{}

func (start) event() string { return "start" }

// onStart resumes the role that the quorum-state file implies. A sole voter then elects itself at
// once.
func (q *Quorum) onStart() {
	if q.started {
		return
	}
	e, voters := q.election, q.voters()
	self := q.cfg.key()
	listensFirst := q.cfg.AutoJoin && q.isAboutToFound() && e.Epoch == 0
	switch lastLogEpoch := q.raftLog.LastEpoch(); {
	case q.openedWithLoss:
		q.listenForOtherVoters()
	case listensFirst:
		q.listenBeforeFounding()
	case e.Epoch < lastLogEpoch:
		q.logger.Warn("The quorum-state file is behind the metadata log; check whether it was lost or restored",
			"dir", q.raftLog.Dir(), "storedEpoch", e.Epoch, "logEpoch", lastLogEpoch)
		e = quorumstate.Election{Epoch: lastLogEpoch, LeaderID: NoNode, Voted: ReplicaKey{ID: NoNode}}
		q.enterUnattached(e, q.newElectionTimer())
	case e.LeaderID == q.cfg.NodeID:
		// The node led this epoch before the restart and must not append in it again, so it
		// resigns. With EarlyPreVote it names the other voters as its successors, which lets them
		// start an election without waiting for the full backoff.
		var successors []ReplicaKey
		for _, v := range voters.Except(q.cfg.NodeID) {
			if q.cfg.EarlyPreVote {
				successors = append(successors, v.Key)
			}
		}
		q.enterResigned(q.newResigned(successors), writeQuorumState)
	case e.VotedFor(self) && e.LeaderID == NoNode && q.isVoter():
		// A candidate that has lost must not stand again: the winner may have made it the only voter.
		q.enterCandidate(e)
	case e.LeaderID != NoNode && len(q.endpointsOf(e.LeaderID)) > 0:
		q.enterFollower(e, q.endpointsOf(e.LeaderID))
	default:
		if e.LeaderID != NoNode {
			q.logger.Debug("Starting unattached because the last leader is not in the voter set",
				"leader", e.LeaderID, "voters", voters.IDs())
		}
		q.enterUnattached(e, q.newElectionTimer())
	}
	if q.stopped {
		return
	}
	if q.cfg.Voter && voters.IsOnlyVoter(self) && !listensFirst && !q.openedWithLoss {
		switch q.state.(type) {
		case *unattachedState, *followerState, *resignedState:
			q.transitionToProspective()
		case *prospectiveState, *candidateState, *leaderState:
		}
	}
	if !q.stopped {
		q.applyRetention()
	}
}

// shutdown is the event of Quorum.Shutdown.
type shutdown struct {
	done func()
}

func (shutdown) event() string { return "shutdown" }

type shutdownTimeout struct{}

func (shutdownTimeout) event() string { return "shutdown-timeout" }

// shutdownWait is how long a stopping leader waits for its successor.
const shutdownWait = 5 * time.Second

// Shutdown leaves the quorum. A leader first resigns and waits briefly for a successor. done is
// called once the files are closed.
func (q *Quorum) Shutdown(done func()) { q.post(shutdown{done}) }

func (q *Quorum) onShutdown(ev shutdown) {
	q.logger.Debug("Leaving the quorum")
	q.stopping = &ev
	l, isLeader := q.state.(*leaderState)
	if isLeader {
		q.onAppendScheduled() // write the records that are still in the accumulator
	}
	if !isLeader || len(l.voterStates) <= 1 {
		q.completeShutdown()
		return
	}
	q.queue.After(shutdownWait, "shutdown-timeout", func() { q.Handle(shutdownTimeout{}) })
	q.transitionToResigned(l)
}

// maybeCompleteShutdown ends a resigned leader's wait once it follows its successor.
func (q *Quorum) maybeCompleteShutdown() {
	if _, follows := q.state.(*followerState); follows && q.stopping != nil {
		q.completeShutdown()
	}
}

// completeShutdown fails the waiting requests, closes the log and the connections, and calls
// Shutdown's callback.
func (q *Quorum) completeShutdown() {
	if q.stopping == nil || q.stopped {
		return
	}
	done := q.stopping.done
	q.stopped = true
	q.accumulator.close()
	q.failParkedFetches()
	q.abandonChange()
	q.stopTimers()
	if q.retentionTimer != nil {
		q.retentionTimer.Stop()
	}
	if err := errors.Join(q.raftLog.Flush(), q.raftLog.Close(), q.highWatermarkFile.Close()); err != nil {
		q.logger.Error("Cannot close the metadata log", "dir", q.raftLog.Dir(), "error", err)
	}
	if q.net != nil {
		q.net.close()
	}
	q.logger.Debug("Left the quorum")
	q.queue.Close(done)
}

// fault stops the quorum after an error that it cannot recover from, usually a disk error, and
// reports the error to Config.OnFault.
func (q *Quorum) fault(err error) {
	if q.stopped {
		return
	}
	q.stopped = true
	q.accumulator.close()
	q.stopTimers()
	q.abandonChange()
	q.logger.Error("Stopped the quorum after a metadata log failure", "dir", q.raftLog.Dir(), "error", err)
	if q.cfg.OnFault == nil {
		panic(fmt.Sprintf("raft: %v", err))
	}
	q.cfg.OnFault(err)
}
