package raft

import (
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
)

// Each test of the files safety_*_test.go shows one rule of the quorum, and
// test/support/planted/testdata/quorum.txt has the bugs that break that rule.

func TestVoteNeedsAnUpToDateLog(t *testing.T) {
	const epoch = 9
	for name, c := range map[string]struct {
		prepare   func(*scene)
		isPreVote bool
	}{
		"vote in a later epoch":     {func(*scene) {}, false},
		"vote in the voter's epoch": {func(s *scene) { s.raiseEpoch(3, epoch) }, false},
		"pre-vote, unattached":      {func(s *scene) { s.raiseEpoch(3, epoch) }, true},
		"pre-vote, follower":        {func(s *scene) { s.announce(3, LeaderAndEpoch{2, epoch}) }, true},
		"pre-vote, candidate": {func(s *scene) {
			s.raiseEpoch(3, epoch-1)
			s.stand(3, 2)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, candidate := range []struct {
				end        raftlog.OffsetAndEpoch
				isUpToDate bool
			}{{logEnd(8, 1), false}, {logEnd(4, 2), false}, {logEnd(5, 2), true}, {logEnd(6, 2), true}, {logEnd(4, 3), true}} {
				s := newLedScene(t, 3, 0)
				s.elect(2, 3)
				s.do(2, appends)
				s.catchUp(2, 3)
				s.expectLog(3, "11122|")
				c.prepare(s)
				s.expectVote(3, ballot{1, epoch, candidate.end, c.isPreVote}, candidate.isUpToDate)
			}
		})
	}
}

func TestVoterVotesOnceInAnEpoch(t *testing.T) {
	for name, between := range map[string][]verb{
		"at once": nil, "after a power cut": {restarts}, "as prospective": {timesOut}, "after a lost pre-vote": {timesOut, timesOut},
	} {
		t.Run(name, func(t *testing.T) {
			for _, knowsEpoch := range []bool{false, true} {
				s := newScene(t, 3, 0)
				if knowsEpoch {
					s.raiseEpoch(3, 1)
				}
				s.expectVote(3, ballot{candidate: 1, epoch: 1}, true)
				for _, what := range between {
					s.do(3, what)
				}
				s.expectVote(3, ballot{candidate: 2, epoch: 1}, false)
				s.expectVote(3, ballot{candidate: 1, epoch: 1}, true)
				s.expectVote(3, ballot{candidate: 2, epoch: 2}, true)
			}
		})
	}
}

func TestCandidateVotesForNobodyElse(t *testing.T) {
	s := newScene(t, 3, 0)
	s.stand(1, 3)
	s.expectVote(1, ballot{candidate: 2, epoch: 1}, false)
	s.do(1, restarts)
	s.expectVote(1, ballot{candidate: 2, epoch: 1}, false)
}

func TestVoterThatKnowsTheLeaderVotesForNobody(t *testing.T) {
	s := newScene(t, 3, 0)
	s.announce(3, LeaderAndEpoch{1, 1})
	s.expectVote(3, ballot{candidate: 2, epoch: 1}, false)
	s.timeOut(3)
	s.expectRole(3, "Prospective")
	s.expectVote(3, ballot{candidate: 2, epoch: 1}, false)
}

func TestEarlierEpochIsFenced(t *testing.T) {
	s := newScene(t, 3, 0)
	s.raiseEpoch(3, 5)
	if r := s.ask(3, ballot{candidate: 1, epoch: 4}); r.VoteGranted || r.ErrorCode != kerr.FencedLeaderEpoch.Code {
		t.Errorf("a voter of epoch 5 responds to a candidate of epoch 4 with %+v", r)
	}
	if code := s.announce(3, LeaderAndEpoch{1, 4}); code != kerr.FencedLeaderEpoch.Code {
		t.Errorf("a voter of epoch 5 responds to a leader of epoch 4 with %s", kerr.Name(code))
	}
	s.expectRole(3, "Unattached")
}

func TestLeaderStepsDownForALaterEpoch(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.raiseEpoch(2, 5)
	s.carry(1, 2) // BeginQuorumEpoch
	s.expectRole(1, "Unattached")
}

func TestElectionNeedsAMajorityOfDistinctVoters(t *testing.T) {
	s := newScene(t, 4, 0)
	s.stand(1, 2, 3)
	c := s.pending(1, 2)
	for range 2 {
		s.respond(1, 2, c, s.serve(2, c.request))
		s.expectRole(1, "Candidate")
	}
	s.carry(1, 3)
	s.expectRole(1, "Leader")
}

func TestLatePreVoteIsNoVote(t *testing.T) {
	s := newScene(t, 3, 0)
	s.timeOut(1)
	c := s.pending(1, 3)
	granted := s.serve(3, c.request)
	s.carry(1, 2)
	s.respond(1, 3, c, granted)
	s.expectRole(1, "Candidate")
}

// A node on a new disk has forgotten the votes and the records of the voter with its id.
func TestNewDiskHasNoVote(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.do(3, losesDisk)
	s.timeOut(2)
	s.carry(2, 3)
	s.expectRole(2, "Prospective")
	s.catchUp(1, 3)
	if tally := s.q(3).newEpochElection(); len(tally.granted) > 0 {
		t.Errorf("node 3 would count the votes %v for itself, although that voter has another directory", tally.granted)
	}
}

// The power cut may have taken records that a follower has, and new ones would get their offsets.
func TestRestartedLeaderResigns(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.do(1, restarts)
	s.expectRole(1, "Resigned")
}

func TestRestartedLoserDoesNotStandAgain(t *testing.T) {
	s := newScene(t, 3, 0)
	s.stand(2, 3)
	s.elect(1, 3)
	s.announce(2, LeaderAndEpoch{1, 1})
	s.do(2, restarts)
	s.expectRole(2, "Follower")
}

func TestPreVoteIsRefusedWhileTheLeaderWorks(t *testing.T) {
	s := newLedScene(t, 3, 0)
	preVote := ballot{3, 1, logEnd(3, 1), true}
	s.expectVote(1, preVote, false)
	s.expectVote(2, preVote, false)
	s.outwait(2)
	s.expectVote(2, preVote, true)
}

func TestLeaderWithoutAMajorityResigns(t *testing.T) {
	for want, fetching := range map[string][]int32{"Leader": {2, 3}, "Resigned": {2}} {
		s := newLedScene(t, 4, 0)
		s.outwait(1)
		clear(s.q(1).state.(*leaderState).fetchedVoters)
		for _, id := range fetching {
			s.fetch(id, 1)
		}
		s.do(1, timesOut)
		s.expectRole(1, want)
	}
}
