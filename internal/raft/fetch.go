package raft

import (
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Fetch (key 1) of the metadata partition. Version 12 adds the diverging epoch and the snapshot id
// (KIP-595, KIP-630), version 13 topic ids, version 15 the replica state, version 17 the directory
// id and endpoints (KIP-853), and version 18 the high watermark (KIP-1166).
//
// The leader validates the request, compares the replica's log with its own, and counts the fetch
// offset towards the high watermark. It then responds, or parks the request if there is nothing
// new.
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, INVALID_REQUEST (wrong topic, at
// the top level), INVALID_REQUEST (offsets), FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH,
// NOT_LEADER_OR_FOLLOWER, BROKER_NOT_AVAILABLE.

type fetchRequest struct {
	version int16
	req     *protocol.FetchRequest
	respond func(*rpc.FetchReply)
}

func (fetchRequest) event() string { return "fetch" }

// parkedFetch is a fetch whose response is delayed until there are new records or a new high
// watermark, or until its MaxWaitMs has passed.
type parkedFetch struct {
	request fetchRequest
	timer   env.Timer
}

// Fetch returns the records that a replica lacks. The fetch offset acknowledges all records below
// it.
func (q *Quorum) Fetch(ctx *rpc.Context, req *protocol.FetchRequest, respond func(*rpc.FetchReply)) {
	q.post(fetchRequest{ctx.APIVersion, req, respond})
}

func fetchError(code int16) *rpc.FetchReply {
	r := protocol.NewFetchResponse()
	r.ErrorCode = code
	return &rpc.FetchReply{Response: r, Release: func() {}}
}

func (q *Quorum) onFetchRequest(ev fetchRequest) {
	admitted := q.sameCluster(ev.req.ClusterId) && q.admitSender(q.cfg.NodeID, ev.req.KnownDirectory(q.cfg.NodeID))
	if !admitted {
		ev.respond(fetchError(kerr.InconsistentClusterId.Code))
		return
	}
	p := metadataPartition(ev.version, ev.req)
	if p == nil {
		ev.respond(fetchError(kerr.InvalidRequest.Code))
		return
	}
	if ev.req.MaxWaitMs < 0 || p.FetchOffset < 0 || p.LastFetchedEpoch < 0 || p.LastFetchedEpoch > p.CurrentLeaderEpoch {
		ev.respond(q.fetchReply(ev, kerr.InvalidRequest.Code))
		return
	}
	if q.followsEarlierQuorum(ev.req, p) {
		q.reportEarlierFollower(ev.req.ReplicaState.ReplicaId)
		ev.respond(fetchError(kerr.InconsistentClusterId.Code))
		return
	}
	reply, ready := q.tryFetch(ev, p)
	if ready || ev.req.MaxWaitMs == 0 {
		ev.respond(reply)
		return
	}
	reply.Release()
	parked := &parkedFetch{request: ev}
	maxWait := duration.Millis(ev.req.MaxWaitMs)
	parked.timer = q.queue.After(maxWait, "fetch-expired", func() { q.Handle(fetchExpired{parked}) })
	q.parkedFetches = append(q.parkedFetches, parked)
}

// metadataPartition returns the request's entry for the metadata partition. It returns nil if the
// request names any other partition, or none.
func metadataPartition(version int16, req *protocol.FetchRequest) *protocol.FetchRequestFetchPartition {
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].Partition != 0 {
		return nil
	}
	t := &req.Topics[0]
	if version >= 13 && t.TopicId != uuid.Metadata || version < 13 && t.Topic != Topic {
		return nil
	}
	return &t.Partitions[0]
}

// tryFetch records the replica's progress and builds a response. ready is true if the response
// carries an error, records or other news, and false if the request may be parked.
func (q *Quorum) tryFetch(ev fetchRequest, p *protocol.FetchRequestFetchPartition) (reply *rpc.FetchReply, ready bool) {
	if code := q.checkLeaderRequest(p.CurrentLeaderEpoch); code != 0 {
		return q.fetchReply(ev, code), true
	}
	l := q.state.(*leaderState)
	validity, target := q.raftLog.Validate(p.FetchOffset, p.LastFetchedEpoch)
	if id, ok := q.raftLog.LatestSnapshot(); ok && id != snapshot.BootstrapID && p.FetchOffset == 0 {
		// A replica with an empty log is sent to the snapshot, which is cheaper than replaying the
		// whole log. The log may also no longer start at offset 0.
		validity, target = raftlog.NeedsSnapshot, raftlog.OffsetAndEpoch{Epoch: id.Epoch, Offset: id.EndOffset}
	}
	reply = q.fetchReply(ev, 0)
	out := &reply.Response.Responses[0].Partitions[0]
	switch validity {
	case raftlog.Diverging:
		out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = target.Epoch, target.Offset
		return reply, true
	case raftlog.NeedsSnapshot:
		out.SnapshotId.Epoch, out.SnapshotId.EndOffset = target.Epoch, target.Offset
		return reply, true
	case raftlog.Valid:
	}
	replicaID := ev.req.ReplicaState.ReplicaId
	if ev.version < 15 {
		replicaID = ev.req.ReplicaId
	}
	q.updateReplicaState(l, ReplicaKey{ID: replicaID, DirectoryID: p.ReplicaDirectoryId}, p.FetchOffset)
	if l.epochCommitted {
		out.HighWatermark = q.highWatermark
	}
	ready = p.HighWatermark < out.HighWatermark
	if p.FetchOffset < l.syncedOffset {
		region, err := q.raftLog.Read(p.FetchOffset, fetchBytes(ev.req))
		if err != nil {
			q.logger.Error("Cannot read the metadata log for a fetch", "offset", p.FetchOffset, "error", err)
			return q.fetchReply(ev, kerr.UnknownServerError.Code), true
		}
		if region.Part.Size() > 0 {
			out.Records = nil
			reply.External = []env.Part{region.Part}
			reply.Release = region.Release
			return reply, true
		}
		region.Release()
	}
	return reply, ready
}

// fetchBytes returns the maximum size of the records in a response. It ignores the request's
// PartitionMaxBytes, because Kafka's nodes send 0 there.
func fetchBytes(req *protocol.FetchRequest) int {
	return int(max(min(req.MaxBytes, int32(codec.MaxBatchBytes)), 1))
}

// checkLeaderRequest returns an error code unless this node is the leader of the given epoch and is
// not shutting down.
func (q *Quorum) checkLeaderRequest(epoch int32) int16 {
	_, isLeader := q.state.(*leaderState)
	switch {
	case epoch < q.election.Epoch:
		return kerr.FencedLeaderEpoch.Code
	case epoch > q.election.Epoch:
		return kerr.UnknownLeaderEpoch.Code
	case !isLeader:
		return kerr.NotLeaderOrFollower.Code
	case q.stopping != nil:
		return kerr.BrokerNotAvailable.Code
	}
	return 0
}

// fetchReply builds a response without records.
func (q *Quorum) fetchReply(ev fetchRequest, code int16) *rpc.FetchReply {
	p := protocol.NewFetchResponsePartitionData()
	p.ErrorCode, p.HighWatermark = code, -1
	if code == 0 {
		p.LogStartOffset = q.raftLog.StartOffset()
	}
	p.CurrentLeader.LeaderId, p.CurrentLeader.LeaderEpoch = q.election.LeaderID, q.election.Epoch
	p.Records = []byte{}
	topic := protocol.NewFetchResponseFetchableTopicResponse()
	topic.Topic, topic.TopicId = Topic, uuid.Metadata
	topic.Partitions = append(topic.Partitions, p)
	r := protocol.NewFetchResponse()
	r.Responses = append(r.Responses, topic)
	if e, ok := q.leaderEndpoint(); ok && ev.version >= 17 {
		r.NodeEndpoints = append(r.NodeEndpoints, protocol.FetchResponseNodeEndpoint{
			NodeId: q.election.LeaderID, Host: e.Host, Port: int32(e.Port),
		})
	}
	return &rpc.FetchReply{Response: r, Release: func() {}}
}

// failParkedFetches responds to all parked fetches with NOT_LEADER_OR_FOLLOWER.
func (q *Quorum) failParkedFetches() {
	parked := q.parkedFetches
	q.parkedFetches = nil
	for _, w := range parked {
		w.timer.Stop()
		w.request.respond(q.fetchReply(w.request, kerr.NotLeaderOrFollower.Code))
	}
}

// completeReadyFetches responds to the parked fetches that now have something to return.
func (q *Quorum) completeReadyFetches() {
	parked := q.parkedFetches
	q.parkedFetches = nil
	for _, w := range parked {
		p := metadataPartition(w.request.version, w.request.req)
		l, ok := q.state.(*leaderState)
		if !ok || p.FetchOffset < l.syncedOffset || l.epochCommitted && p.HighWatermark < q.highWatermark {
			w.timer.Stop()
			reply, _ := q.tryFetch(w.request, p)
			w.request.respond(reply)
			continue
		}
		q.parkedFetches = append(q.parkedFetches, w)
	}
}

// fetchExpired is the timer event for a parked fetch whose MaxWaitMs has passed.
type fetchExpired struct{ fetch *parkedFetch }

func (fetchExpired) event() string { return "fetch-expired" }

func (q *Quorum) onFetchExpired(ev fetchExpired) {
	for i, w := range q.parkedFetches {
		if w == ev.fetch {
			q.parkedFetches = append(q.parkedFetches[:i], q.parkedFetches[i+1:]...)
			reply, _ := q.tryFetch(w.request, metadataPartition(w.request.version, w.request.req))
			w.request.respond(reply)
			return
		}
	}
}
