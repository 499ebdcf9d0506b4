package raft

import (
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Fetch (key 1) of the metadata partition. v12 diverging epoch and snapshot id, KIP-595 and
// KIP-630; v13 topic ids; v15 replica state; v17 directory id and endpoints, KIP-853; v18 high
// watermark, KIP-1166.
// Path: validate → compare the logs → count the acknowledgement → respond, or park.
// Errors in Kafka's order: INCONSISTENT_CLUSTER_ID, INVALID_REQUEST (wrong topic, top level),
// INVALID_REQUEST (offsets), FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER,
// BROKER_NOT_AVAILABLE.

type fetchRequest struct {
	version int16
	req     *protocol.FetchRequest
	respond func(*rpc.FetchReply)
}

func (fetchRequest) event() string { return "fetch" }

// parkedFetch waits for new records or a new high watermark.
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
	if !q.sameCluster(ev.req.ClusterId) {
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
	reply, ready := q.tryFetch(ev, p)
	if ready || ev.req.MaxWaitMs == 0 {
		ev.respond(reply)
		return
	}
	reply.Release()
	w := &parkedFetch{request: ev}
	maxWait := time.Duration(ev.req.MaxWaitMs) * time.Millisecond
	w.timer = q.queue.After(maxWait, "fetch-expired", func() { q.Handle(fetchExpired{w}) })
	q.parkedFetches = append(q.parkedFetches, w)
}

// metadataPartition returns the request's partition, or nil unless that is exactly the metadata
// partition.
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

// tryFetch builds the current response, and reports whether it is worth sending without a wait.
func (q *Quorum) tryFetch(ev fetchRequest, p *protocol.FetchRequestFetchPartition) (*rpc.FetchReply, bool) {
	if code := q.checkLeaderRequest(p.CurrentLeaderEpoch); code != 0 {
		return q.fetchReply(ev, code), true
	}
	l := q.state.(*leaderState)
	validity, target := q.raftLog.Validate(p.FetchOffset, p.LastFetchedEpoch)
	if id, ok := q.raftLog.LatestSnapshot(); ok && id != snapshot.BootstrapID && p.FetchOffset == 0 {
		// For a replica with an empty log the snapshot is cheaper, and offset 0 may be deleted
		// anyway.
		validity, target = raftlog.NeedsSnapshot, raftlog.OffsetAndEpoch{Epoch: id.Epoch, Offset: id.EndOffset}
	}
	reply := q.fetchReply(ev, 0)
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
	ready := p.HighWatermark < out.HighWatermark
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

// fetchBytes bounds the records in a response. PartitionMaxBytes plays no part: Kafka's nodes leave
// it 0.
func fetchBytes(req *protocol.FetchRequest) int {
	return int(max(min(req.MaxBytes, int32(codec.MaxBatchBytes)), 1))
}

// checkLeaderRequest makes the checks that all requests to the leader share.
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

// completeFetches responds to the parked fetches that now have something to return. With abort set,
// it fails all of them with NOT_LEADER_OR_FOLLOWER.
func (q *Quorum) completeFetches(abort bool) {
	parked := q.parkedFetches
	q.parkedFetches = nil
	for _, w := range parked {
		p := metadataPartition(w.request.version, w.request.req)
		if abort {
			w.timer.Stop()
			w.request.respond(q.fetchReply(w.request, kerr.NotLeaderOrFollower.Code))
			continue
		}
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

type fetchExpired struct{ w *parkedFetch }

func (fetchExpired) event() string { return "fetch-expired" }

func (q *Quorum) onFetchExpired(ev fetchExpired) {
	for i, w := range q.parkedFetches {
		if w == ev.w {
			q.parkedFetches = append(q.parkedFetches[:i], q.parkedFetches[i+1:]...)
			reply, _ := q.tryFetch(w.request, metadataPartition(w.request.version, w.request.req))
			w.request.respond(reply)
			return
		}
	}
}
