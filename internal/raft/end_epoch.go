package raft

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// EndQuorumEpoch (key 54) tells the voters that the leader has resigned, and names its preferred
// successors. Version 0 is from KIP-595, and version 1 adds directory ids and endpoints (KIP-853).
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, INVALID_REQUEST (wrong topic, at
// the top level), FENCED_LEADER_EPOCH, INVALID_REQUEST (an invalid or contradictory leader).

type endEpochRequest struct {
	version int16
	req     *protocol.EndQuorumEpochRequest
	respond func(*protocol.EndQuorumEpochResponse)
}

func (endEpochRequest) event() string { return "end-epoch" }

// EndQuorumEpoch handles a leader's resignation.
func (q *Quorum) EndQuorumEpoch(
	ctx *rpc.Context, req *protocol.EndQuorumEpochRequest, respond func(*protocol.EndQuorumEpochResponse),
) {
	q.post(endEpochRequest{ctx.APIVersion, req, respond})
}

func endEpochError(code int16) *protocol.EndQuorumEpochResponse {
	r := protocol.NewEndQuorumEpochResponse()
	r.ErrorCode = code
	return r
}

func (q *Quorum) onEndEpochRequest(ev endEpochRequest) {
	ev.respond(q.handleEndEpoch(ev.version, ev.req))
}

func (q *Quorum) handleEndEpoch(version int16, req *protocol.EndQuorumEpochRequest) *protocol.EndQuorumEpochResponse {
	if !q.sameCluster(req.ClusterId) {
		return endEpochError(kerr.InconsistentClusterId.Code)
	}
	if len(req.Topics) != 1 || req.Topics[0].TopicName != Topic ||
		len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].PartitionIndex != 0 {
		return endEpochError(kerr.InvalidRequest.Code)
	}
	p := &req.Topics[0].Partitions[0]
	for _, c := range p.PreferredCandidates {
		admitted := q.admitSender(c.CandidateId, c.CandidateDirectoryId)
		if !admitted {
			return endEpochError(kerr.InconsistentClusterId.Code)
		}
	}
	code := q.checkVoterRequest(p.LeaderId, p.LeaderEpoch)
	if code == 0 {
		endpoints := q.endpointsOf(p.LeaderId)
		if len(req.LeaderEndpoints) > 0 {
			endpoints = nil
			for _, e := range req.LeaderEndpoints {
				endpoints = append(endpoints, Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
			}
		}
		if !q.maybeTransition(p.LeaderId, p.LeaderEpoch, endpoints) {
			code = kerr.InvalidRequest.Code
		} else if f, ok := q.state.(*followerState); ok && q.election.LeaderID == p.LeaderId && q.isVoter() {
			q.shortenFetchTimeout(f, p)
		}
	}
	if q.stopped {
		return endEpochError(brokerNotAvailable)
	}
	r := protocol.NewEndQuorumEpochResponse()
	r.Topics = []protocol.EndQuorumEpochResponseTopicData{{
		TopicName: Topic,
		Partitions: []protocol.EndQuorumEpochResponsePartitionData{{
			ErrorCode: code, LeaderId: q.election.LeaderID, LeaderEpoch: q.election.Epoch,
		}},
	}}
	if e, ok := q.leaderEndpoint(); ok && version >= 1 {
		r.NodeEndpoints = []protocol.EndQuorumEpochResponseNodeEndpoint{{NodeId: q.election.LeaderID, Host: e.Host, Port: e.Port}}
	}
	return r
}

// shortenFetchTimeout makes a follower start its pre-vote sooner, because the leader has resigned.
// The first of the leader's preferred successors starts at once. The other voters wait longer the
// further down the list they are.
func (q *Quorum) shortenFetchTimeout(f *followerState, p *protocol.EndQuorumEpochRequestPartitionData) {
	var successors []int32
	for _, c := range p.PreferredCandidates {
		successors = append(successors, c.CandidateId)
	}
	if len(successors) == 0 {
		successors = p.PreferredSuccessors
	}
	wait := q.cfg.ElectionBackoffMax
	if i := slices.Index(successors, q.cfg.NodeID); i == 0 {
		wait = 0
	} else if i > 0 {
		// The backoff doubles with each rank, and jitter keeps two voters from starting together.
		backoffMs := min(int64(q.cfg.ElectionBackoffMax/time.Millisecond), int64(q.cfg.RetryBackoff/time.Millisecond)<<min(i, 20))
		if backoffMs > 1 {
			backoffMs = backoffMs/2 + int64(q.env.Rand().IntN(int(backoffMs/2+1)))
		}
		wait = duration.Millis(backoffMs)
	}
	q.logger.Debug("Quorum leader resigned", "leader", p.LeaderId, "epoch", p.LeaderEpoch, "electionBackoff", wait)
	f.fetchDeadline = q.env.Monotonic() + wait
	f.leaderResigned = true
	q.after(wait, fetchTimeout{q.generation})
}

// sendEndEpoch announces the resignation to the voters that have not acknowledged it.
func (q *Quorum) sendEndEpoch(s *resignedState) {
	for _, id := range s.unackedVoters {
		voter := q.voters().Get(id)
		if voter == nil || s.inFlight[id] {
			continue
		}
		to, ok := q.destination(id, voter.Endpoints)
		if !ok {
			continue
		}
		s.inFlight[id] = true
		req := protocol.NewEndQuorumEpochRequest()
		req.ClusterId = &q.cfg.ClusterID
		p := protocol.EndQuorumEpochRequestPartitionData{LeaderId: q.cfg.NodeID, LeaderEpoch: q.election.Epoch}
		for _, k := range s.preferredSuccessors {
			p.PreferredCandidates = append(p.PreferredCandidates, protocol.EndQuorumEpochRequestReplicaInfo{
				CandidateId: k.ID, CandidateDirectoryId: k.DirectoryID,
			})
		}
		req.Topics = []protocol.EndQuorumEpochRequestTopicData{{
			TopicName: Topic, Partitions: []protocol.EndQuorumEpochRequestPartitionData{p},
		}}
		for _, e := range q.cfg.Listeners {
			req.LeaderEndpoints = append(req.LeaderEndpoints, protocol.EndQuorumEpochRequestLeaderEndpoint{
				Name: e.Name, Host: e.Host, Port: e.Port,
			})
		}
		generation := q.generation
		q.send(to, req, endQuorumEpochVersion, func(resp protocol.Response, err error) Event {
			r, _ := resp.(*protocol.EndQuorumEpochResponse)
			return endEpochResponse{generation, id, r, err}
		})
	}
}

type endEpochResponse struct {
	generation uint64
	from       int32
	resp       *protocol.EndQuorumEpochResponse
	err        error
}

func (endEpochResponse) event() string { return "end-epoch-response" }

// onEndEpochResponse notes a voter's acknowledgement, or schedules a retry. A node that is shutting
// down stops waiting for a successor once too few voters are running to elect one.
func (q *Quorum) onEndEpochResponse(ev endEpochResponse) {
	s, stillResigned := q.state.(*resignedState)
	stillResigned = stillResigned && ev.generation == q.generation
	if stillResigned {
		delete(s.inFlight, ev.from)
	}
	if ev.err == nil && ev.resp != nil && ev.resp.ErrorCode == 0 &&
		len(ev.resp.Topics) == 1 && len(ev.resp.Topics[0].Partitions) == 1 {
		p := &ev.resp.Topics[0].Partitions[0]
		q.handleCommonResponse(p.ErrorCode, p.LeaderId, p.LeaderEpoch, nil)
		// handleCommonResponse may have caused a transition, so the generation is checked again.
		if stillResigned && ev.generation == q.generation && p.ErrorCode == 0 {
			s.unackedVoters = slices.DeleteFunc(s.unackedVoters, func(id int32) bool { return id == ev.from })
			return
		}
	}
	if !stillResigned || ev.generation != q.generation {
		return
	}
	if errors.Is(ev.err, env.ErrRefused) {
		s.down[ev.from] = true
	}
	running := slices.DeleteFunc(q.voters().IDs(), func(id int32) bool {
		return s.down[id] || (id == q.cfg.NodeID && !q.voters().Contains(q.cfg.key()))
	})
	if q.stopping != nil && len(running) <= q.voters().Len()/2 {
		q.logger.Info("Stopping without a successor as quorum leader", "reason", "no majority of the voters is running",
			"runningVoters", running)
		q.completeShutdown()
		return
	}
	q.after(q.cfg.RetryBackoff, retryRequests{q.generation})
}
