package raft

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Vote (key 52). Version 0 is from KIP-595, version 1 adds directory ids and endpoints (KIP-853),
// and version 2 adds the pre-vote (KIP-996).
//
// The node validates the request, adopts the candidate's epoch if it is later, and decides. It
// writes that epoch and a granted vote to the quorum-state file, in one write, before it responds.
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, INVALID_REQUEST (wrong topic, at
// the top level), INVALID_REQUEST (epochs), FENCED_LEADER_EPOCH, INVALID_VOTER_KEY.

type voteRequest struct {
	version int16
	req     *protocol.VoteRequest
	respond func(*protocol.VoteResponse)
}

func (voteRequest) event() string { return "vote" }

// Vote handles a vote or pre-vote request.
func (q *Quorum) Vote(ctx *rpc.Context, req *protocol.VoteRequest, respond func(*protocol.VoteResponse)) {
	q.post(voteRequest{ctx.APIVersion, req, respond})
}

func voteError(code int16) *protocol.VoteResponse {
	r := protocol.NewVoteResponse()
	r.ErrorCode = code
	return r
}

func (q *Quorum) onVoteRequest(ev voteRequest) {
	ev.respond(q.handleVote(ev.version, ev.req))
}

func (q *Quorum) handleVote(version int16, req *protocol.VoteRequest) *protocol.VoteResponse {
	if !q.sameCluster(req.ClusterId) {
		return voteError(kerr.InconsistentClusterId.Code)
	}
	if len(req.Topics) != 1 || req.Topics[0].TopicName != Topic ||
		len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].PartitionIndex != 0 {
		return voteError(kerr.InvalidRequest.Code)
	}
	p := &req.Topics[0].Partitions[0]
	admitted := q.admitSender(req.VoterId, p.VoterDirectoryId)
	if !admitted {
		return voteError(kerr.InconsistentClusterId.Code)
	}
	// A candidate has raised its epoch, so its last record must be from an earlier epoch. The
	// sender of a pre-vote has not, so its last record may also be from the same epoch.
	invalidEpochs := p.LastOffsetEpoch >= p.ReplicaEpoch
	if p.PreVote {
		invalidEpochs = p.LastOffsetEpoch > p.ReplicaEpoch
	}
	if p.LastOffset < 0 || p.LastOffsetEpoch < 0 || invalidEpochs {
		return q.voteReply(version, kerr.InvalidRequest.Code, false)
	}
	if code := q.checkVoterRequest(p.ReplicaId, p.ReplicaEpoch); code != 0 {
		return q.voteReply(version, code, false)
	}
	candidate := ReplicaKey{ID: p.ReplicaId, DirectoryID: p.ReplicaDirectoryId}
	candidateEnd := raftlog.OffsetAndEpoch{Epoch: p.LastOffsetEpoch, Offset: p.LastOffset}
	upToDate := candidateEnd.AtLeast(q.raftLog.End())
	isAddressee := q.isAddressedToSelf(req.VoterId, p.VoterDirectoryId)
	hadVoted := p.ReplicaEpoch == q.election.Epoch && q.election.HasVoted()
	if p.ReplicaEpoch > q.election.Epoch {
		q.adoptEpoch(p.ReplicaEpoch, candidate, isAddressee && upToDate && !p.PreVote)
	}
	if q.stopped {
		return voteError(brokerNotAvailable)
	}
	if !isAddressee {
		return q.voteReply(version, kerr.InvalidVoterKey.Code, false)
	}
	granted := q.canGrant(candidate, upToDate, p.PreVote)
	q.recordBallot(Ballot{candidate.ID, p.PreVote, granted}, upToDate)
	if f, ok := q.state.(*followerState); ok && p.PreVote {
		q.rescheduleEarlyPreVote(f, granted)
	}
	if granted && !p.PreVote && !q.election.HasVoted() {
		q.addVote(candidate)
	}
	if q.stopped {
		return voteError(brokerNotAvailable)
	}
	if granted && !p.PreVote && !hadVoted {
		q.logger.Info("Voted in quorum election", "candidate", candidate.ID, "epoch", p.ReplicaEpoch)
	}
	q.logger.Debug("Handled vote request", "candidate", candidate.ID, "epoch", p.ReplicaEpoch,
		"lastEpoch", p.LastOffsetEpoch, "logEndOffset", p.LastOffset, "preVote", p.PreVote, "granted", granted)
	return q.voteReply(version, 0, granted)
}

// adoptEpoch enters a candidate's later epoch. The node has no vote and no leader in that epoch yet,
// so it can store its vote in the same write, while the candidate's timeout runs.
func (q *Quorum) adoptEpoch(epoch int32, candidate ReplicaKey, grantsVote bool) {
	e := quorumstate.Election{Epoch: epoch, LeaderID: NoNode, Voted: ReplicaKey{ID: NoNode}}
	if grantsVote {
		e.Voted = candidate
		q.awaitCandidate(e)
		return
	}
	q.enterUnattached(e, q.unattachedTimer())
}

// canGrant decides on a vote in the current epoch. upToDate says that the candidate's log ends in a
// later epoch than this node's, or in the same epoch and is at least as long. Granting a pre-vote
// commits the node to nothing.
func (q *Quorum) canGrant(k ReplicaKey, upToDate, preVote bool) bool {
	switch s := q.state.(type) {
	case *unattachedState, *prospectiveState:
		switch {
		case preVote:
			return upToDate && !q.standsByAnother(k)
		case q.election.HasVoted():
			return q.election.VotedFor(k)
		}
		return q.election.LeaderID == NoNode && upToDate
	case *followerState:
		// A follower grants a pre-vote only if it has no working leader. An expired fetch deadline
		// counts as no leader even though the node is still a follower. That matters for a node
		// that believes it is an observer: it never leaves this state on a timeout, but a newer
		// voter set that it has not received may need its vote.
		return preVote && upToDate && (!s.hasFetched || s.conn.refused || q.env.Monotonic() >= s.fetchDeadline)
	case *candidateState, *resignedState:
		return preVote && upToDate
	case *leaderState:
		return false
	}
	return false
}

// addVote makes a vote durable without changing the node's role.
func (q *Quorum) addVote(k ReplicaKey) {
	e := q.election
	e.Voted = k
	switch s := q.state.(type) {
	case *unattachedState:
		q.awaitCandidate(e)
	case *prospectiveState:
		// The node has voted for another candidate in this epoch. Its own pre-vote is about the
		// next epoch, so it continues with the same tally.
		next := &prospectiveState{epochElection: s.epochElection}
		next.inFlight = map[int32]bool{}
		q.votesSinceLeader++
		q.transition(next, e, q.leaderEndpoints, writeQuorumState)
		q.armElectionTimeout(&next.timer)
		q.sendVotes(&next.epochElection, asPreVote)
	case *candidateState, *leaderState, *followerState, *resignedState:
		panic(fmt.Sprintf("raft: vote for %s in %s", k, q.state.name()))
	}
}

// voteReply builds a response that also names the leader and epoch that this node knows.
func (q *Quorum) voteReply(version, code int16, granted bool) *protocol.VoteResponse {
	r := protocol.NewVoteResponse()
	r.Topics = []protocol.VoteResponseTopicData{{
		TopicName: Topic,
		Partitions: []protocol.VoteResponsePartitionData{{
			ErrorCode: code, LeaderId: q.election.LeaderID, LeaderEpoch: q.election.Epoch, VoteGranted: granted,
		}},
	}}
	if e, ok := q.leaderEndpoint(); ok && version >= 1 {
		r.NodeEndpoints = []protocol.VoteResponseNodeEndpoint{{NodeId: q.election.LeaderID, Host: e.Host, Port: e.Port}}
	}
	return r
}

// retryRequests is the timer that resends failed Vote and EndQuorumEpoch requests.
type retryRequests struct{ generation uint64 }

func (retryRequests) event() string { return "send-again" }

func (q *Quorum) onRetryRequests(ev retryRequests) {
	if ev.generation != q.generation {
		return
	}
	switch s := q.state.(type) {
	case *prospectiveState:
		q.sendVotes(&s.epochElection, asPreVote)
	case *candidateState:
		q.sendVotes(&s.epochElection, asBindingVote)
	case *resignedState:
		q.sendEndEpoch(s)
	case *unattachedState, *leaderState, *followerState:
	}
}

// The values of sendVotes' preVote parameter.
const (
	asPreVote     = true
	asBindingVote = false
)

// sendVotes asks each voter that has not responded yet, unless a request to it is in flight.
func (q *Quorum) sendVotes(election *epochElection, preVote bool) {
	end := q.raftLog.End()
	for _, id := range election.undecidedVoters() {
		voter := election.voters.Get(id)
		if election.inFlight[id] {
			continue
		}
		to, ok := q.destination(id, voter.Endpoints)
		if !ok {
			continue
		}
		election.inFlight[id] = true
		req := protocol.NewVoteRequest()
		req.ClusterId, req.VoterId = &q.cfg.ClusterID, id
		req.Topics = []protocol.VoteRequestTopicData{{
			TopicName: Topic,
			Partitions: []protocol.VoteRequestPartitionData{{
				ReplicaEpoch: q.election.Epoch, ReplicaId: q.cfg.NodeID, ReplicaDirectoryId: q.cfg.DirectoryID,
				VoterDirectoryId: voter.Key.DirectoryID, LastOffsetEpoch: end.Epoch, LastOffset: end.Offset, PreVote: preVote,
			}},
		}}
		generation := q.generation
		q.send(to, req, voteVersion, func(resp protocol.Response, err error) Event {
			r, _ := resp.(*protocol.VoteResponse)
			return voteResponse{generation, id, to, r, err}
		})
	}
}

type voteResponse struct {
	generation uint64
	from       int32
	to         destination
	resp       *protocol.VoteResponse
	err        error
}

func (voteResponse) event() string { return "vote-response" }

func (q *Quorum) onVoteResponse(ev voteResponse) {
	var election *epochElection
	if ev.generation == q.generation {
		switch s := q.state.(type) {
		case *prospectiveState:
			election = &s.epochElection
		case *candidateState:
			election = &s.epochElection
		case *unattachedState, *leaderState, *followerState, *resignedState:
		}
	}
	if election != nil {
		delete(election.inFlight, ev.from)
	}
	if s, ok := q.state.(*prospectiveState); ok && election != nil && errors.Is(ev.err, rpc.ErrUnsupportedVersion) {
		// A voter older than Kafka 4.0 does not support pre-votes. Count it as granting, so that
		// the node can go on to a real election. An early round (one that began before the fetch
		// timeout expired) is not reason enough for an election, so there it counts as rejecting.
		election.recordVote(ev.from, s.early == nil)
		q.countVotes()
		return
	}
	ok := ev.err == nil && ev.resp != nil && ev.resp.ErrorCode == 0 &&
		len(ev.resp.Topics) == 1 && len(ev.resp.Topics[0].Partitions) == 1
	if ok {
		p := &ev.resp.Topics[0].Partitions[0]
		var endpoints []Endpoint
		for _, e := range ev.resp.NodeEndpoints {
			if e.NodeId == p.LeaderId {
				endpoints = append(endpoints, Endpoint{Name: q.cfg.ListenerName, Host: e.Host, Port: e.Port})
			}
		}
		generation := q.generation
		ignoreBody := q.handleCommonResponse(p.ErrorCode, p.LeaderId, p.LeaderEpoch, endpoints)
		if generation != q.generation || election == nil {
			return // the election that sent the request is over
		}
		ok = !ignoreBody && p.ErrorCode == 0
		if ok {
			election.recordVote(ev.from, p.VoteGranted)
			if s, ok := q.state.(*prospectiveState); ok && s.early != nil && ev.from == q.election.LeaderID && !p.VoteGranted {
				q.afterLostPreVote(s) // the leader is alive after all
				return
			}
			q.countVotes()
			return
		}
	} else if ev.err != nil {
		q.logger.Debug("Vote request failed", "voter", ev.from, "error", ev.err)
		q.reportUnreachable(ev.to, ev.err)
	} else if ev.resp != nil {
		q.logger.Debug("Vote request was rejected", "voter", ev.from, "error", kerr.FromCode(ev.resp.ErrorCode))
		q.reportUnreachable(ev.to, kerr.FromCode(ev.resp.ErrorCode))
	}
	if election != nil {
		q.after(q.cfg.RetryBackoff, retryRequests{q.generation})
	}
}

// countVotes makes the next transition once the election is decided. A candidate that has lost
// waits for its election timeout.
func (q *Quorum) countVotes() {
	switch s := q.state.(type) {
	case *prospectiveState:
		switch {
		case s.won():
			q.transitionToCandidate()
		case s.lost():
			q.logger.Debug("Lost pre-vote", "epoch", q.election.Epoch, "rejected", s.rejected)
			q.afterLostPreVote(s)
		}
	case *candidateState:
		switch {
		case s.won():
			q.transitionToLeader(s)
		case s.lost():
			q.logger.Debug("Lost election", "epoch", q.election.Epoch, "rejected", s.rejected)
		}
	case *unattachedState, *leaderState, *followerState, *resignedState:
	}
}
