package raft

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/rpc"
)

// leaderConnection tracks connection errors since the last successful fetch. A broken connection
// proves little, so the follower reconnects at once. If the leader's host refuses that connection,
// the process is dead, and waiting for the fetch timeout would gain nothing. A silent leader is
// still left to the fetch timeout.
type leaderConnection struct {
	broke   bool
	refused bool
	voteAt  time.Duration // when to start the pre-vote, on the monotonic clock
}

// earlyRound is a pre-vote that starts before the fetch timeout expires. If it fails, the node
// follows again with its old fetch deadline.
type earlyRound struct {
	fetchDeadline time.Duration
}

// fetchFailed schedules the retry of a failed fetch from the leader. It also searches the bootstrap
// servers meanwhile, because a frozen leader holds each request until it times out.
func (q *Quorum) fetchFailed(f *followerState, to destination, err error) {
	f.failures++
	if to.address == f.altAddress {
		f.altAddress = ""
	}
	q.discover(&f.discovery)
	wait := q.retryBackoff(f.failures)
	if q.cfg.EarlyPreVote {
		switch {
		case errors.Is(err, rpc.ErrDisconnected) && !f.conn.broke:
			f.conn.broke = true
			wait = 0
		case errors.Is(err, env.ErrRefused):
			q.scheduleEarlyPreVote(f)
		}
	}
	q.after(wait, retryFetch{q.generation})
}

// scheduleEarlyPreVote schedules at most one early round after each successful fetch. The voters
// take turns in id order; otherwise they would all start at once and split the vote.
func (q *Quorum) scheduleEarlyPreVote(f *followerState) {
	if f.conn.refused || !f.hasFetched || !f.timerArmed || f.leaderResigned {
		return
	}
	f.conn.refused = true
	others := slices.DeleteFunc(q.voters().IDs(), func(id int32) bool { return id == q.election.LeaderID })
	turn := time.Duration(max(slices.Index(others, q.cfg.NodeID), 0))
	wait := q.cfg.RetryBackoff + turn*q.earlyTurn()
	f.conn.voteAt = q.env.Monotonic() + wait
	q.after(wait, earlyPreVote{q.generation})
}

// earlyTurn is the delay between the early rounds of two voters.
func (q *Quorum) earlyTurn() time.Duration { return q.cfg.FetchTimeout / 20 }

// yieldTo reacts to another voter's pre-vote. If this node granted it, the node postpones its own
// round to let that election finish. If not, it starts its round at once.
func (q *Quorum) yieldTo(f *followerState, granted bool) {
	switch {
	case !f.conn.refused:
	case granted:
		f.conn.voteAt = q.env.Monotonic() + 5*q.earlyTurn()
	default:
		f.conn.voteAt = q.env.Monotonic()
		q.after(0, earlyPreVote{q.generation})
	}
}

type earlyPreVote struct{ generation uint64 }

func (earlyPreVote) event() string { return "early-pre-vote" }

func (q *Quorum) onEarlyPreVote(ev earlyPreVote) {
	f, ok := q.state.(*followerState)
	if !ok || ev.generation != q.generation || q.stopping != nil || !f.conn.refused || f.leaderResigned || !q.isVoter() {
		return
	}
	if left := f.conn.voteAt - q.env.Monotonic(); left > 0 {
		q.after(left, ev)
		return
	}
	s := &prospectiveState{epochElection: q.newEpochElection(), early: &earlyRound{f.fetchDeadline}}
	s.deadline = q.deadlineIn(min(max(f.fetchDeadline-q.env.Monotonic(), 0), 5*q.earlyTurn()))
	q.enterProspective(s)
}
