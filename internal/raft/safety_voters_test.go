package raft

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/recovery"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

func (s *scene) remove(leader int32, voter int8) {
	s.apply(leader, input{verb: removesVoter, peer: voter})
}

func TestVotersChangeOneAtATime(t *testing.T) {
	s := newLedScene(t, 4, 0)
	s.remove(1, 4)
	s.remove(1, 3)
	s.expectVoters(1, "[1 2 3]")
	s.catchUp(1, 2)
	s.remove(1, 3)
	s.expectVoters(1, "[1 2]")
}

// The earlier leader may have appended a change that the new one lacks. Two changes from the same
// four voters leave majorities that need not overlap. The explorer's bound four-voters has that history.
func TestANewLeaderChangesNoVoterBeforeItsFirstCommit(t *testing.T) {
	s := newLedScene(t, 4, 0)
	s.elect(2, 3, 4)
	s.fetch(3, 2)
	s.fetch(4, 2)
	s.remove(2, 1)
	s.expectVoters(2, "[1 2 3 4]")
	s.catchUp(2, 3, 4)
	s.remove(2, 1)
	s.expectVoters(2, "[2 3 4]")
}

func TestTruncatedVoterSetIsUndone(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.remove(1, 3)
	s.expectVoters(1, "[1 2]")
	s.elect(2, 3)
	s.fetch(1, 2)
	s.expectVoters(1, "[1 2 3]")
}

func TestNewVoterCatchesUpFirst(t *testing.T) {
	s := newScene(t, 2, 1)
	s.elect(1, 2)
	s.catchUp(1, 2)
	s.apply(1, input{verb: addsVoter, peer: 3})
	s.expectVoters(1, "[1 2]")
	s.catchUp(1, 3)
	s.apply(1, input{verb: addsVoter, peer: 3})
	s.expectVoters(1, "[1 2 3]")
}

func TestRemovedLeaderLeadsUntilTheOthersCommit(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.remove(1, 1)
	s.catchUp(1, 2)
	s.expectLog(1, "111|1")
	s.expectRole(1, "Leader")
	s.fetch(3, 1)
	s.fetch(3, 1)
	s.expectLog(1, "1111|")
	s.expectRole(1, "Resigned")
}

// Voter 2 lacks the removal, so it needs the vote of node 1, which refuses its shorter log.
func TestUncommittedRemovalLetsTheNodeStand(t *testing.T) {
	s := newLedScene(t, 2, 0)
	s.remove(1, 1)
	s.do(1, restarts)
	s.elect(1, 2)
}

// survivorOfFive returns one of five voters, with a log that ends at end.
func survivorOfFive(id int32, end raftlog.OffsetAndEpoch) *recovery.Survivor {
	return &recovery.Survivor{
		Dir: fmt.Sprint("n", id), Key: ReplicaKey{ID: id, DirectoryID: directoryOf(id)}, LastEpoch: end.Epoch, EndOffset: end.Offset,
		KRaftVersion: 1, Voters: new(cluster).voterSet(5),
	}
}

func TestRecoveryKeepsTheMostUpToDateLog(t *testing.T) {
	best := survivorOfFive(1, logEnd(6, 3))
	for _, end := range []raftlog.OffsetAndEpoch{logEnd(5, 3), logEnd(8, 1)} {
		other := survivorOfFive(2, end)
		for _, all := range [][]*recovery.Survivor{{best, other}, {other, best}} {
			if plan := orPanic(recovery.NewPlan(all[0], all[1:], nil)); plan.LogSource != best {
				t.Errorf("a recovery of node %d prefers a log that ends at %+v to one that ends at 6@3", all[0].Key.ID, end)
			}
		}
	}
}

// The lost voters may have gone on electing without the survivor.
func TestRecoverySkipsTheEpochsOfLostVoters(t *testing.T) {
	if plan := orPanic(recovery.NewPlan(survivorOfFive(1, logEnd(6, 3)), nil, nil)); plan.Epoch != 1_000_003 {
		t.Errorf("a recovery from epoch 3 takes epoch %d", plan.Epoch)
	}
}

func TestRecoveryRefusesAMajority(t *testing.T) {
	end := logEnd(6, 3)
	_, err := recovery.NewPlan(survivorOfFive(1, end), []*recovery.Survivor{survivorOfFive(2, end), survivorOfFive(3, end)}, nil)
	if _, isRefused := errors.AsType[*recovery.MajorityError](err); !isRefused {
		t.Errorf("a recovery with three of five voters ends with the error %v", err)
	}
}

// Node 1 has lost its disk, and was formatted as the only voter again.
func TestFounderKeepsItsHistoryApart(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.stand(2, 3)
	founder := s.nodes[1]
	founder.cfg.DirectoryID[1]++
	founder.format(voterset.New(Voter{Key: founder.cfg.key(), Endpoints: founder.cfg.Listeners}))
	founder.runPosted()
	s.expectRole(1, "Leader")
	s.carry(2, 1)
	s.expectRole(1, "Leader")
	s.expectRole(2, "Candidate")
}
