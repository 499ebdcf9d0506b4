package raft

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// BeginQuorumEpoch (key 53) announces a new leader to the voters. Version 0 is from KIP-595, and
// version 1 adds directory ids and endpoints (KIP-853).
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, INVALID_REQUEST (wrong topic, at
// the top level), FENCED_LEADER_EPOCH, INVALID_REQUEST (an invalid or contradictory leader),
// INVALID_VOTER_KEY.

type beginEpochRequest struct {
	version int16
	req     *protocol.BeginQuorumEpochRequest
	respond func(*protocol.BeginQuorumEpochResponse)
}

func (beginEpochRequest) event() string { return "begin-epoch" }

// BeginQuorumEpoch handles a leader's announcement of its epoch.
func (q *Quorum) BeginQuorumEpoch(
	ctx *rpc.Context, req *protocol.BeginQuorumEpochRequest, respond func(*protocol.BeginQuorumEpochResponse),
) {
	q.post(beginEpochRequest{ctx.APIVersion, req, respond})
}

func beginEpochError(code int16) *protocol.BeginQuorumEpochResponse {
	r := protocol.NewBeginQuorumEpochResponse()
	r.ErrorCode = code
	return r
}

func (q *Quorum) onBeginEpochRequest(ev beginEpochRequest) {
	ev.respond(q.handleBeginEpoch(ev.version, ev.req))
}

func (q *Quorum) handleBeginEpoch(version int16, req *protocol.BeginQuorumEpochRequest) *protocol.BeginQuorumEpochResponse {
	if !q.sameCluster(req.ClusterId) {
		return beginEpochError(kerr.InconsistentClusterId.Code)
	}
	if len(req.Topics) != 1 || req.Topics[0].TopicName != Topic ||
		len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].PartitionIndex != 0 {
		return beginEpochError(kerr.InvalidRequest.Code)
	}
	p := &req.Topics[0].Partitions[0]
	admitted := q.admitSender(req.VoterId, p.VoterDirectoryId)
	if !admitted {
		q.stopSecondQuorum()
		return beginEpochError(kerr.InconsistentClusterId.Code)
	}
	code := q.checkVoterRequest(p.LeaderId, p.LeaderEpoch)
	if code == 0 {
		var endpoints []Endpoint
		for _, e := range req.LeaderEndpoints {
			endpoints = append(endpoints, Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		if len(endpoints) == 0 {
			endpoints = q.endpointsOf(p.LeaderId)
		}
		if !q.maybeTransition(p.LeaderId, p.LeaderEpoch, endpoints) {
			code = kerr.InvalidRequest.Code
		} else if !q.isAddressedToSelf(req.VoterId, p.VoterDirectoryId) {
			code = kerr.InvalidVoterKey.Code
		}
		q.updateLeaderEndpoints(p.LeaderId, p.LeaderEpoch, endpoints)
	}
	if q.stopped {
		return beginEpochError(brokerNotAvailable)
	}
	r := protocol.NewBeginQuorumEpochResponse()
	r.Topics = []protocol.BeginQuorumEpochResponseTopicData{{
		TopicName: Topic,
		Partitions: []protocol.BeginQuorumEpochResponsePartitionData{{
			ErrorCode: code, LeaderId: q.election.LeaderID, LeaderEpoch: q.election.Epoch,
		}},
	}}
	if e, ok := q.leaderEndpoint(); ok && version >= 1 {
		r.NodeEndpoints = []protocol.BeginQuorumEpochResponseNodeEndpoint{{
			NodeId: q.election.LeaderID,
			Host:   e.Host, Port: e.Port,
		}}
	}
	return r
}

// sendBeginEpoch announces this leader to one voter. If the request fails, onBeginEpochTimer sends
// it again.
func (q *Quorum) sendBeginEpoch(l *leaderState, id int32) {
	voter := q.voters().Get(id)
	if id == q.cfg.NodeID || voter == nil || l.beginInFlight[id] {
		return
	}
	to, ok := q.destination(id, voter.Endpoints)
	if !ok {
		return
	}
	l.beginInFlight[id] = true
	req := protocol.NewBeginQuorumEpochRequest()
	req.ClusterId, req.VoterId = &q.cfg.ClusterID, id
	req.Topics = []protocol.BeginQuorumEpochRequestTopicData{{
		TopicName: Topic,
		Partitions: []protocol.BeginQuorumEpochRequestPartitionData{{
			VoterDirectoryId: voter.Key.DirectoryID, LeaderId: q.cfg.NodeID, LeaderEpoch: q.election.Epoch,
		}},
	}}
	for _, e := range q.cfg.Listeners {
		req.LeaderEndpoints = append(req.LeaderEndpoints, protocol.BeginQuorumEpochRequestLeaderEndpoint{
			Name: e.Name, Host: e.Host, Port: e.Port,
		})
	}
	generation := q.generation
	q.send(to, req, beginQuorumEpochVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.BeginQuorumEpochResponse)
		return beginEpochResponse{generation, id, r, err}
	})
}

type beginEpochResponse struct {
	generation uint64
	from       int32
	resp       *protocol.BeginQuorumEpochResponse
	err        error
}

func (beginEpochResponse) event() string { return "begin-epoch-response" }

// onBeginEpochResponse adopts a later epoch if the voter reports one. Otherwise it notes that the
// voter has acknowledged this leader.
func (q *Quorum) onBeginEpochResponse(ev beginEpochResponse) {
	l, stillLeading := q.state.(*leaderState)
	stillLeading = stillLeading && ev.generation == q.generation
	if stillLeading {
		delete(l.beginInFlight, ev.from)
	}
	if ev.err == nil && ev.resp != nil && ev.resp.ErrorCode == 0 &&
		len(ev.resp.Topics) == 1 && len(ev.resp.Topics[0].Partitions) == 1 {
		p := &ev.resp.Topics[0].Partitions[0]
		q.handleCommonResponse(p.ErrorCode, p.LeaderId, p.LeaderEpoch, nil)
		// handleCommonResponse may have caused a transition, so the generation is checked again.
		if stillLeading && ev.generation == q.generation && p.ErrorCode == 0 {
			for _, r := range l.voterStates {
				r.acknowledged = r.acknowledged || r.key.ID == ev.from
			}
		}
	}
}
