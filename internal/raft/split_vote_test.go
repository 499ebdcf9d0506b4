package raft

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// unluckyEnv always draws the highest number.
type unluckyEnv struct{ env.Env }

type highestRand struct{ env.Rand }

func (e unluckyEnv) Rand() env.Rand { return highestRand{e.Env.Rand()} }
func (highestRand) IntN(n int) int  { return n - 1 }

func (s *scene) expectLongestTimeout(id int32, want time.Duration) {
	s.t.Helper()
	q := s.q(id)
	q.env = unluckyEnv{s.nodes[id]}
	if got := q.randomElectionTimeout() + time.Millisecond; got != want {
		s.t.Fatalf("the next election timeout of node %d is up to %v, want %v", id, got, want)
	}
	q.env = s.nodes[id]
}

func TestRandomRangeDoublesUntilALeaderWorks(t *testing.T) {
	s := newLedScene(t, 3, 0)
	for _, seconds := range []time.Duration{2, 3, 5, 9, 9} {
		s.expectLongestTimeout(2, seconds*time.Second)
		s.expectLongestTimeout(3, seconds*time.Second)
		s.stand(2, 3)
		s.serve(3, s.pending(2, 3).request) // the response is lost
	}
	s.elect(2, 3)
	s.announce(3, LeaderAndEpoch{2, s.q(2).election.Epoch})
	s.expectLongestTimeout(2, 9*time.Second) // the leader may still be deposed before it commits
	s.expectLongestTimeout(3, 9*time.Second)
	s.catchUp(2, 3)
	s.expectLongestTimeout(2, 2*time.Second)
	s.expectLongestTimeout(3, 2*time.Second)
}

// None of these says that the disks are slow.
func TestRandomRangeStaysWithoutAFailedElection(t *testing.T) {
	s := newLedScene(t, 3, 0)
	for epoch := int32(50); epoch < 55; epoch++ { // a node returns with high epochs and an old log
		s.expectVote(3, ballot{candidate: 2, epoch: epoch}, false)
	}
	s.expectLongestTimeout(3, 2*time.Second)
	for range 6 { // the node is cut off, and loses its pre-votes
		s.timeOut(3)
	}
	s.expectLongestTimeout(3, 2*time.Second)
	s.do(3, restarts)
	s.expectLongestTimeout(3, 2*time.Second)
}

// A vote restarts the voter's timeout. A refusal or a repeated vote does not, or a candidate that
// cannot win could keep the voter from standing.
func TestOnlyANewVoteRestartsTheTimeout(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.raiseEpoch(3, 2)
	for _, step := range []struct {
		b           ballot
		isRestarted bool
	}{
		{ballot{2, 2, logEnd(3, 1), false}, true},
		{ballot{2, 2, logEnd(3, 1), false}, false},
		{ballot{2, 3, logEnd(0, 0), false}, false},
		{ballot{2, 4, logEnd(3, 1), false}, true},
	} {
		before := s.q(3).state.(*unattachedState).timer.deadline
		s.nodes[3].clock += 100 * time.Millisecond
		s.ask(3, step.b)
		if after := s.q(3).state.(*unattachedState).timer.deadline; (after > before) != step.isRestarted {
			t.Errorf("%+v moves the voter's deadline from %v to %v", step.b, before, after)
		}
	}
}

// slowDiskEnv is a machine on which each durable change of the directory takes a minute.
type slowDiskEnv struct{ *machine }

type slowDirectory struct {
	env.FS
	clock *time.Duration
}

func (e slowDiskEnv) FS() env.FS { return slowDirectory{e.disk, &e.clock} }

func (d slowDirectory) SyncDir(name string) error {
	*d.clock += time.Minute
	return d.FS.SyncDir(name)
}

// A candidate asks for votes only after it has stored its own, so that write must use up none of its timeout.
func TestCandidatesTimeoutBeginsAfterItsWrite(t *testing.T) {
	s := newScene(t, 3, 0)
	s.timeOut(1)
	candidate := s.nodes[1]
	candidate.q.env = slowDiskEnv{candidate}
	before := candidate.clock
	s.carry(1, 2)
	s.expectRole(1, "Candidate")
	if candidate.clock == before {
		t.Fatal("inconclusive: the write took no time")
	}
	if left := candidate.q.state.(*candidateState).timer.deadline - candidate.clock; left < candidate.cfg.ElectionTimeout {
		t.Errorf("the voters have %v to respond, want at least %v", left, candidate.cfg.ElectionTimeout)
	}
}

func TestVoterStandsByItsSecondCandidate(t *testing.T) {
	rival := ballot{candidate: 2, epoch: 2, isPreVote: true}
	afterSecondVote := func() *scene {
		s := newScene(t, 3, 0)
		s.expectVote(3, ballot{candidate: 1, epoch: 1}, true)
		s.expectVote(3, ballot{candidate: 2, epoch: 1, isPreVote: true}, true) // the first candidate may have died
		s.expectVote(3, ballot{candidate: 1, epoch: 2}, true)
		s.expectVote(3, rival, false)
		return s
	}

	s := afterSecondVote()
	s.expectVote(3, ballot{candidate: 1, epoch: 2, isPreVote: true}, true)
	s.expectVote(3, ballot{candidate: 2, epoch: 3}, true) // a majority has granted that pre-vote

	s = afterSecondVote()
	s.outwait(3)
	s.expectVote(3, rival, true)

	// Voters that stood by again after each lost pre-vote could refuse each other for ever.
	s = afterSecondVote()
	s.timeOut(3)
	s.q(3).state.(*prospectiveState).rejected = []int32{1, 2}
	s.q(3).countVotes()
	s.expectRole(3, "Unattached")
	s.expectVote(3, rival, true)
}
