package raft

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/rpc"
)

// leaderConnection tracks a follower's connection errors since its last successful fetch.
//
// A broken connection does not show that the leader is down, so the follower reconnects at once. If
// the leader's host refuses the new connection, the leader's process has exited, and the follower
// starts a pre-vote without waiting for the fetch timeout. A leader that merely does not respond is
// given the full fetch timeout.
type leaderConnection struct {
	broke     bool          // an established connection was closed
	refused   bool          // the leader's host refused a new connection
	preVoteAt time.Duration // when to start the pre-vote, on the monotonic clock
}

// earlyRound is a pre-vote that starts before the fetch timeout expires. If it fails, the node
// follows again with its old fetch deadline.
type earlyRound struct {
	fetchDeadline time.Duration // the deadline that the node had as a follower, on the monotonic clock
}

// fetchFailed schedules the retry of a failed fetch from the leader. It also asks the bootstrap
// servers for a newer leader in the meantime, because each retry to a hung leader takes a full
// request timeout.
func (q *Quorum) fetchFailed(f *followerState, to destination, err error) {
	f.failures++
	f.failedAddress = to.address
	if to.address == f.altAddress {
		f.altAddress = "" // the alternative address has failed too, so return to the leader's own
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

// scheduleEarlyPreVote schedules a pre-vote after the leader has refused a connection, at most once
// between two successful fetches. The voters start one after another, in id order; otherwise they
// would all start at once and split the vote.
func (q *Quorum) scheduleEarlyPreVote(f *followerState) {
	if f.conn.refused || !f.hasFetched || !f.timerArmed || f.leaderResigned {
		return
	}
	f.conn.refused = true
	others := slices.DeleteFunc(q.voters().IDs(), func(id int32) bool { return id == q.election.LeaderID })
	turn := time.Duration(max(slices.Index(others, q.cfg.NodeID), 0))
	wait := q.cfg.RetryBackoff + turn*q.earlyRoundStagger()
	f.conn.preVoteAt = q.env.Monotonic() + wait
	q.after(wait, earlyPreVote{q.generation})
}

// earlyRoundStagger is the delay between the early rounds of two consecutive voters.
func (q *Quorum) earlyRoundStagger() time.Duration { return q.cfg.FetchTimeout / 20 }

// earlyRoundTimeout is how long an early round may take.
func (q *Quorum) earlyRoundTimeout() time.Duration { return 5 * q.earlyRoundStagger() }

// rescheduleEarlyPreVote moves this node's own early round after it has responded to another
// voter's pre-vote. If it granted that pre-vote, it postpones its round to let the other voter's
// election finish. If it rejected the pre-vote, it starts its round at once.
func (q *Quorum) rescheduleEarlyPreVote(f *followerState, granted bool) {
	switch {
	case !f.conn.refused: // no early round is scheduled
	case granted:
		f.conn.preVoteAt = q.env.Monotonic() + q.earlyRoundTimeout()
	default:
		f.conn.preVoteAt = q.env.Monotonic()
		q.after(0, earlyPreVote{q.generation})
	}
}

// earlyPreVote is the timer event that starts an early round.
type earlyPreVote struct{ generation uint64 }

func (earlyPreVote) event() string { return "early-pre-vote" }

func (q *Quorum) onEarlyPreVote(ev earlyPreVote) {
	f, ok := q.state.(*followerState)
	if !ok || ev.generation != q.generation || q.stopping != nil || !f.conn.refused || f.leaderResigned || !q.isVoter() {
		return
	}
	if remaining := f.conn.preVoteAt - q.env.Monotonic(); remaining > 0 {
		q.after(remaining, ev)
		return
	}
	s := &prospectiveState{epochElection: q.newEpochElection(), early: &earlyRound{f.fetchDeadline}}
	s.timer.length = min(max(f.fetchDeadline-q.env.Monotonic(), 0), q.earlyRoundTimeout())
	q.enterProspective(s)
}
