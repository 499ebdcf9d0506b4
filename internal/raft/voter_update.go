package raft

import (
	"strings"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// UpdateRaftVoter (key 82), KIP-853: a voter reports its endpoints and supported kraft.version
// range to the leader.
//
// The leader validates the request and appends the updated voter set. Under kraft.version 0 it only
// keeps the set in memory, for a later upgrade. It responds without waiting for a commit.
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, FENCED_LEADER_EPOCH,
// UNKNOWN_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER, BROKER_NOT_AVAILABLE, INVALID_REQUEST (key,
// endpoints, range), REQUEST_TIMED_OUT (another change is pending, the epoch has no commit yet, or
// the voter set is uncommitted), INVALID_REQUEST (the range excludes the current level),
// VOTER_NOT_FOUND.

type updateVoterRequest struct {
	req     *protocol.UpdateRaftVoterRequest
	respond func(*protocol.UpdateRaftVoterResponse)
}

func (updateVoterRequest) event() string { return "update-voter" }

// UpdateRaftVoter updates a voter's entry in the voter set.
func (q *Quorum) UpdateRaftVoter(
	_ *rpc.Context, req *protocol.UpdateRaftVoterRequest, respond func(*protocol.UpdateRaftVoterResponse),
) {
	q.post(updateVoterRequest{req, respond})
}

func (q *Quorum) onUpdateVoterRequest(ev updateVoterRequest) {
	code := q.updateVoter(ev.req)
	if q.stopped {
		ev.respond(updateVoterError(brokerNotAvailable))
		return
	}
	r := updateVoterError(code)
	r.CurrentLeader.LeaderId, r.CurrentLeader.LeaderEpoch = q.election.LeaderID, q.election.Epoch
	if e, ok := q.leaderEndpoint(); ok {
		r.CurrentLeader.Host, r.CurrentLeader.Port = e.Host, int32(e.Port)
	}
	ev.respond(r)
}

func updateVoterError(code int16) *protocol.UpdateRaftVoterResponse {
	r := protocol.NewUpdateRaftVoterResponse()
	r.ErrorCode = code
	return r
}

// updateVoter validates and applies the request, and returns the error code.
func (q *Quorum) updateVoter(req *protocol.UpdateRaftVoterRequest) int16 {
	if !q.sameCluster(req.ClusterId) {
		return kerr.InconsistentClusterId.Code
	}
	if code := q.checkLeaderRequest(req.CurrentLeaderEpoch); code != 0 {
		return code
	}
	l := q.state.(*leaderState)
	v := Voter{
		Key:      ReplicaKey{ID: req.VoterId, DirectoryID: req.VoterDirectoryId},
		MinKRaft: req.KRaftVersionFeature.MinSupportedVersion, MaxKRaft: req.KRaftVersionFeature.MaxSupportedVersion,
	}
	for _, e := range req.Listeners {
		v.Endpoints = append(v.Endpoints, Endpoint{Name: strings.ToUpper(e.Name), Host: e.Host, Port: e.Port})
	}
	if v.Key.ID < 0 || v.Key.DirectoryID == uuid.Zero || !voterset.HasListener(v.Endpoints, q.cfg.ListenerName) ||
		v.MinKRaft < 0 || v.MaxKRaft < v.MinKRaft {
		return kerr.InvalidRequest.Code
	}
	latest := q.history.Latest()
	kraftVersion, voters := latest.KRaftVersion, latest.Voters
	isVoter := voters.Contains(v.Key)
	if kraftVersion < 1 {
		// Static voters have no directory ids, so any directory is accepted, as it is for their
		// votes.
		voters, isVoter = l.reportedVoters, voters.Get(v.Key.ID) != nil
	}
	switch {
	case l.pendingChange != nil || !l.epochCommitted:
		return kerr.RequestTimedOut.Code
	case kraftVersion >= 1 && (!latest.VotersInLog || latest.Offset >= q.highWatermark):
		return kerr.RequestTimedOut.Code
	case kraftVersion < v.MinKRaft || kraftVersion > v.MaxKRaft:
		return kerr.InvalidRequest.Code
	case !isVoter:
		return kerr.VoterNotFound.Code
	}
	set := voters.With(v)
	if kraftVersion < 1 {
		q.logger.Debug("Updated static voter in memory", "voter", v.Key.String(), "endpoints", v.Endpoints)
		l.reportedVoters = set
	} else if !q.appendVoters(l, nil, set) {
		return kerr.NotLeaderOrFollower.Code
	}
	q.countFetchingVoter(l, v.Key.ID)
	return 0
}

// ownVoterEntryCheck is the periodic timer at which a following controller checks its own entry in
// the voter set.
type ownVoterEntryCheck struct{ generation uint64 }

func (ownVoterEntryCheck) event() string { return "voter-period" }

// onOwnVoterEntryCheck sends UpdateRaftVoter if this voter's entry is out of date. With auto-join,
// a controller outside the set asks to be added.
func (q *Quorum) onOwnVoterEntryCheck(ev ownVoterEntryCheck) {
	f, ok := q.state.(*followerState)
	if !ok || ev.generation != q.generation || q.stopping != nil {
		return
	}
	q.after(q.cfg.FetchTimeout, ev)
	to, ok := q.leaderDestination(f)
	if !ok {
		return
	}
	latest := q.history.Latest()
	kraftVersion, voters := latest.KRaftVersion, latest.Voters
	self := q.cfg.key()
	switch old := voters.Get(self.ID); {
	case q.isVoter():
		if _, changed := voters.Update(q.ownVoter()); kraftVersion >= 1 && changed || kraftVersion < 1 && !f.voterUpdateAcked {
			q.sendUpdateVoter(to)
		}
	case kraftVersion < 1 || !q.cfg.AutoJoin || q.wasRemoved(voters): // this node must not add itself
	case old != nil: // the set still lists this node's previous directory
		q.sendRemoveVoter(to, old.Key)
	default:
		q.sendAddVoter(to)
	}
}

// wasRemoved reports whether this replica was once a voter, according to the log or since this
// process started, and no longer is. Auto-join must not undo an operator's removal.
func (q *Quorum) wasRemoved(voters *VoterSet) bool {
	q.noteWasVoter(q.highWatermark)
	return q.wasVoter && !voters.Contains(q.cfg.key())
}

// noteWasVoter sets q.wasVoter if this replica is in any voter set below the given committed
// offset. It must be called before the history is pruned or reset, which discards old voter sets.
func (q *Quorum) noteWasVoter(committed int64) {
	q.wasVoter = q.wasVoter || q.history.WasVoter(q.cfg.key(), committed)
}

func (q *Quorum) sendUpdateVoter(to destination) {
	v := q.ownVoter()
	req := protocol.NewUpdateRaftVoterRequest()
	req.ClusterId, req.CurrentLeaderEpoch = &q.cfg.ClusterID, q.election.Epoch
	req.VoterId, req.VoterDirectoryId = v.Key.ID, v.Key.DirectoryID
	for _, e := range v.Endpoints {
		req.Listeners = append(req.Listeners, protocol.UpdateRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	req.KRaftVersionFeature.MinSupportedVersion, req.KRaftVersionFeature.MaxSupportedVersion = v.MinKRaft, v.MaxKRaft
	generation := q.generation
	q.send(to, req, updateRaftVoterVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.UpdateRaftVoterResponse)
		return updateVoterResponse{generation, r, err}
	})
}

type updateVoterResponse struct {
	generation uint64
	resp       *protocol.UpdateRaftVoterResponse
	err        error
}

func (updateVoterResponse) event() string { return "update-voter-response" }

func (q *Quorum) onUpdateVoterResponse(ev updateVoterResponse) {
	if ev.err != nil || ev.resp == nil {
		q.logger.Debug("UpdateRaftVoter request failed", "error", ev.err)
		return
	}
	reported := &ev.resp.CurrentLeader
	var endpoints []Endpoint
	if reported.LeaderId != NoNode && reported.Host != "" && reported.Port > 0 && reported.Port <= 65535 {
		endpoints = []Endpoint{{Name: q.cfg.ListenerName, Host: reported.Host, Port: uint16(reported.Port)}}
	}
	if q.handleCommonResponse(ev.resp.ErrorCode, reported.LeaderId, reported.LeaderEpoch, endpoints) ||
		ev.generation != q.generation {
		return
	}
	f, ok := q.state.(*followerState)
	switch code := ev.resp.ErrorCode; {
	case ok && (code == 0 || code == kerr.UnsupportedVersion.Code):
		f.voterUpdateAcked = true
		q.resetFetchTimeout(f)
	case code != 0:
		q.logger.Info("Quorum leader did not accept this voter's endpoints; retrying", "leader", q.election.LeaderID,
			"error", kerr.Name(code))
	}
}

func (q *Quorum) sendAddVoter(to destination) {
	req := protocol.NewAddRaftVoterRequest()
	req.ClusterId, req.TimeoutMs = &q.cfg.ClusterID, duration.Int32Millis(q.cfg.RequestTimeout)
	req.VoterId, req.VoterDirectoryId, req.AckWhenCommitted = q.cfg.NodeID, q.cfg.DirectoryID, false
	for _, e := range q.cfg.Listeners {
		req.Listeners = append(req.Listeners, protocol.AddRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	q.send(to, req, addRaftVoterVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.AddRaftVoterResponse)
		if r != nil && err == nil {
			err = kerr.FromCode(r.ErrorCode)
		}
		return joinResponse{"AddRaftVoter", err}
	})
}

func (q *Quorum) sendRemoveVoter(to destination, k ReplicaKey) {
	req := protocol.NewRemoveRaftVoterRequest()
	req.ClusterId, req.VoterId, req.VoterDirectoryId = &q.cfg.ClusterID, k.ID, k.DirectoryID
	q.send(to, req, removeRaftVoterVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.RemoveRaftVoterResponse)
		if r != nil && err == nil {
			err = kerr.FromCode(r.ErrorCode)
		}
		return joinResponse{"RemoveRaftVoter", err}
	})
}

// joinResponse is the response to an AddRaftVoter or RemoveRaftVoter request that auto-join sent. A
// failure is only logged, because the next ownVoterEntryCheck looks at the voter set and retries.
type joinResponse struct {
	api string
	err error
}

func (joinResponse) event() string { return "join-response" }

func (q *Quorum) onJoinResponse(ev joinResponse) {
	if ev.err != nil {
		q.logger.Info("Could not join the voter set yet; retrying", "request", ev.api, "error", ev.err)
	}
}
