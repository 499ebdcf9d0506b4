package raft

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/rpc"
)

// FetchSnapshot (key 59). Version 0 is from KIP-630, and version 1 adds the directory id and
// endpoints (KIP-853).
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, UNKNOWN_TOPIC_OR_PARTITION,
// FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER, BROKER_NOT_AVAILABLE,
// SNAPSHOT_NOT_FOUND, POSITION_OUT_OF_RANGE.

type fetchSnapshotRequest struct {
	version int16
	req     *protocol.FetchSnapshotRequest
	respond func(*protocol.FetchSnapshotResponse)
}

func (fetchSnapshotRequest) event() string { return "fetch-snapshot" }

// FetchSnapshot returns a chunk of a snapshot's file.
func (q *Quorum) FetchSnapshot(
	ctx *rpc.Context, req *protocol.FetchSnapshotRequest, respond func(*protocol.FetchSnapshotResponse),
) {
	q.post(fetchSnapshotRequest{ctx.APIVersion, req, respond})
}

func fetchSnapshotError(code int16) *protocol.FetchSnapshotResponse {
	r := protocol.NewFetchSnapshotResponse()
	r.ErrorCode = code
	return r
}

func (q *Quorum) onFetchSnapshotRequest(ev fetchSnapshotRequest) {
	ev.respond(q.handleFetchSnapshot(ev.version, ev.req))
}

func (q *Quorum) handleFetchSnapshot(version int16, req *protocol.FetchSnapshotRequest) *protocol.FetchSnapshotResponse {
	if !q.sameCluster(req.ClusterId) {
		return fetchSnapshotError(kerr.InconsistentClusterId.Code)
	}
	r := protocol.NewFetchSnapshotResponse()
	if len(req.Topics) != 1 || req.Topics[0].Name != Topic ||
		len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].Partition != 0 {
		for _, t := range req.Topics {
			out := protocol.FetchSnapshotResponseTopicSnapshot{Name: t.Name}
			for _, p := range t.Partitions {
				unknown := protocol.NewFetchSnapshotResponsePartitionSnapshot()
				unknown.Index, unknown.ErrorCode = p.Partition, kerr.UnknownTopicOrPartition.Code
				out.Partitions = append(out.Partitions, unknown)
			}
			r.Topics = append(r.Topics, out)
		}
		return r
	}
	p := &req.Topics[0].Partitions[0]
	out := protocol.NewFetchSnapshotResponsePartitionSnapshot()
	out.SnapshotId.EndOffset, out.SnapshotId.Epoch = p.SnapshotId.EndOffset, p.SnapshotId.Epoch
	out.CurrentLeader.LeaderId, out.CurrentLeader.LeaderEpoch = q.election.LeaderID, q.election.Epoch
	out.ErrorCode = q.checkLeaderRequest(p.CurrentLeaderEpoch)
	if out.ErrorCode == 0 {
		l := q.state.(*leaderState)
		if l.voterState(ReplicaKey{ID: req.ReplicaId, DirectoryID: p.ReplicaDirectoryId}, q.voters()) != nil {
			q.countFetchingVoter(l, req.ReplicaId)
		}
		id := SnapshotID{EndOffset: p.SnapshotId.EndOffset, Epoch: p.SnapshotId.Epoch}
		out.ErrorCode = q.readSnapshot(id, p.Position, req.MaxBytes, &out)
	}
	r.Topics = []protocol.FetchSnapshotResponseTopicSnapshot{{
		Name: Topic, Partitions: []protocol.FetchSnapshotResponsePartitionSnapshot{out},
	}}
	if e, ok := q.leaderEndpoint(); ok && version >= 1 {
		r.NodeEndpoints = []protocol.FetchSnapshotResponseNodeEndpoint{{NodeId: q.election.LeaderID, Host: e.Host, Port: e.Port}}
	}
	return r
}

// readSnapshot copies a chunk of the snapshot's file into out and returns the error code.
func (q *Quorum) readSnapshot(
	id SnapshotID, pos int64, maxBytes int32, out *protocol.FetchSnapshotResponsePartitionSnapshot,
) int16 {
	if id == snapshot.BootstrapID || !q.raftLog.HasSnapshot(id) {
		return kerr.SnapshotNotFound.Code
	}
	f, err := q.env.FS().Open(snapshot.Path(q.raftLog.Dir(), id), os.O_RDONLY, 0)
	if err != nil {
		return kerr.SnapshotNotFound.Code
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return kerr.UnknownServerError.Code
	}
	if pos < 0 || pos >= size {
		return kerr.PositionOutOfRange.Code
	}
	b := make([]byte, min(size-pos, int64(max(maxBytes, 1)), int64(q.cfg.FetchSnapshotMaxBytes)))
	if n, err := f.ReadAt(b, pos); err != nil && !(errors.Is(err, io.EOF) && n == len(b)) {
		q.logger.Error("Cannot read a metadata snapshot for a fetch", "snapshot", id.String(), "error", err)
		return kerr.UnknownServerError.Code
	}
	out.Size, out.Position, out.UnalignedRecords = size, pos, b
	return 0
}

// snapshotDownload is a snapshot that a follower is fetching from the leader.
type snapshotDownload struct {
	id       SnapshotID
	partPath string // the file's temporary name
	file     env.File
	pos      int64 // bytes received so far
}

// startDownload creates the file for a snapshot that the leader has told this follower to fetch. If
// the follower already has that snapshot, it installs it at once. An error means that the leader's
// response is invalid; a disk error stops the quorum instead.
func (q *Quorum) startDownload(f *followerState, id SnapshotID) error {
	if err := q.releaseIdleTail(id.EndOffset); err != nil {
		q.fault(fmt.Errorf("lower the stored high watermark to offset %d: %w", id.EndOffset, err))
		return nil
	}
	if floor := q.committedOffset(); id.EndOffset < floor {
		return fmt.Errorf("snapshot %s ends below the high watermark %d", id, floor)
	}
	if q.raftLog.HasSnapshot(id) && id != snapshot.BootstrapID {
		return q.installSnapshot(id)
	}
	var random [8]byte
	q.env.Rand().Read(random[:])
	name := snapshot.PartPath(q.raftLog.Dir(), id, hex.EncodeToString(random[:]))
	file, err := q.env.FS().Open(name, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o400)
	if err != nil {
		q.fault(fmt.Errorf("create file for snapshot download: %w", err))
		return nil
	}
	q.logger.Info("Downloading metadata snapshot", "snapshot", id.String(), "leader", q.election.LeaderID,
		"logEndOffset", q.raftLog.EndOffset())
	f.download = &snapshotDownload{id: id, partPath: name, file: file}
	return nil
}

func (q *Quorum) sendFetchSnapshot(f *followerState, to destination) {
	req := protocol.NewFetchSnapshotRequest()
	req.ClusterId, req.ReplicaId, req.MaxBytes = &q.cfg.ClusterID, q.cfg.NodeID, int32(q.cfg.FetchSnapshotMaxBytes)
	p := protocol.NewFetchSnapshotRequestPartitionSnapshot()
	p.CurrentLeaderEpoch, p.Position, p.ReplicaDirectoryId = q.election.Epoch, f.download.pos, q.cfg.DirectoryID
	p.SnapshotId.EndOffset, p.SnapshotId.Epoch = f.download.id.EndOffset, f.download.id.Epoch
	req.Topics = []protocol.FetchSnapshotRequestTopicSnapshot{{
		Name: Topic, Partitions: []protocol.FetchSnapshotRequestPartitionSnapshot{p},
	}}
	generation := q.generation
	q.send(to, req, fetchSnapshotVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.FetchSnapshotResponse)
		return fetchSnapshotResponse{generation, to, r, err}
	})
}

type fetchSnapshotResponse struct {
	generation uint64
	to         destination
	resp       *protocol.FetchSnapshotResponse
	err        error
}

func (fetchSnapshotResponse) event() string { return "fetch-snapshot-response" }

// onFetchSnapshotResponse stores a chunk and requests the next one. An error from the leader or an
// invalid chunk abandons the download, while a network error only causes a retry.
func (q *Quorum) onFetchSnapshotResponse(ev fetchSnapshotResponse) {
	f, stillDownloading := q.state.(*followerState)
	stillDownloading = stillDownloading && ev.generation == q.generation && f.download != nil
	if stillDownloading {
		f.fetching = false
	}
	err := ev.err
	if err == nil && (ev.resp == nil || len(ev.resp.Topics) != 1 || len(ev.resp.Topics[0].Partitions) != 1) {
		err = errors.New("the response does not have exactly one partition")
		if ev.resp != nil && ev.resp.ErrorCode != 0 {
			err = kerr.FromCode(ev.resp.ErrorCode)
		}
	}
	if err == nil {
		p := &ev.resp.Topics[0].Partitions[0]
		var endpoints []Endpoint
		for _, e := range ev.resp.NodeEndpoints {
			if e.NodeId == p.CurrentLeader.LeaderId {
				endpoints = append(endpoints, Endpoint{Name: q.cfg.ListenerName, Host: e.Host, Port: e.Port})
			}
		}
		generation := q.generation
		ignoreBody := q.handleCommonResponse(p.ErrorCode, p.CurrentLeader.LeaderId, p.CurrentLeader.LeaderEpoch, endpoints)
		if generation != q.generation || !stillDownloading {
			return
		}
		id := f.download.id // the last chunk clears f.download, even if the snapshot is then rejected
		switch {
		case !ignoreBody && p.ErrorCode == 0:
			if err = q.appendSnapshotChunk(f, p); err == nil {
				if generation == q.generation && !q.stopped {
					q.sendFetch(f)
				}
				return
			}
		default:
			err = kerr.FromCode(p.ErrorCode)
		}
		q.logger.Info("Abandoned metadata snapshot download", "snapshot", id.String(), "error", err)
		q.abortDownload(f)
	}
	if !stillDownloading {
		return
	}
	q.fetchFailed(f, ev.to, err)
}

// appendSnapshotChunk writes a chunk. After the last one it verifies and installs the snapshot. An
// error means that the leader's data is invalid; a disk error stops the quorum instead.
func (q *Quorum) appendSnapshotChunk(f *followerState, p *protocol.FetchSnapshotResponsePartitionSnapshot) error {
	s := f.download
	switch {
	case SnapshotID{EndOffset: p.SnapshotId.EndOffset, Epoch: p.SnapshotId.Epoch} != s.id:
		return fmt.Errorf("the response is for another snapshot, %d-%d", p.SnapshotId.EndOffset, p.SnapshotId.Epoch)
	case p.Position != s.pos:
		return fmt.Errorf("the response starts at position %d, expected %d", p.Position, s.pos)
	case len(p.UnalignedRecords) == 0 || p.Position+int64(len(p.UnalignedRecords)) > p.Size:
		return fmt.Errorf("the response has %d bytes at position %d of %d", len(p.UnalignedRecords), p.Position, p.Size)
	}
	if _, err := s.file.WriteAt(p.UnalignedRecords, s.pos); err != nil {
		q.fault(fmt.Errorf("write downloaded snapshot: %w", err))
		return nil
	}
	s.pos += int64(len(p.UnalignedRecords))
	q.resetFetchTimeout(f)
	if s.pos < p.Size {
		return nil
	}
	if err := snapshot.Verify(s.file, s.id, s.pos); err != nil {
		return err
	}
	err := s.file.Sync()
	if err = errors.Join(err, s.file.Close()); err == nil {
		if err = q.env.FS().Rename(s.partPath, snapshot.Path(q.raftLog.Dir(), s.id)); err == nil {
			err = q.env.FS().SyncDir(q.raftLog.Dir())
		}
	}
	if err != nil {
		q.fault(fmt.Errorf("finish snapshot %s: %w", s.id, err))
		return nil
	}
	f.download = nil
	q.raftLog.AddSnapshot(s.id)
	err = q.installSnapshot(s.id)
	q.resetFetchTimeout(f)
	return err
}

// installSnapshot replaces the log with a snapshot that is ahead of it.
func (q *Quorum) installSnapshot(id SnapshotID) error {
	oldEnd := q.raftLog.EndOffset()
	truncated, obsolete, err := q.raftLog.TruncateToLatestSnapshot()
	if err != nil {
		q.fault(fmt.Errorf("replace log with snapshot %s: %w", id, err))
		return nil
	}
	if !truncated {
		return fmt.Errorf("snapshot %s is not ahead of the log, which ends at offset %d of epoch %d",
			id, q.raftLog.EndOffset(), q.raftLog.LastEpoch())
	}
	q.logger.Info("Replaced metadata log with the leader's snapshot", "snapshot", id.String(),
		"leader", q.election.LeaderID, "oldLogEndOffset", oldEnd)
	if err := q.raftLog.MarkDeleted(obsolete); err != nil {
		q.fault(err)
		return nil
	}
	if err := q.raftLog.RemoveDeleted(obsolete); err != nil {
		q.logger.Error("Cannot delete old metadata snapshots", "error", err)
	}
	// loadHistory discards the earlier voter sets, so first note whether this node was in one.
	q.noteWasVoter(q.highWatermark)
	if err := q.loadHistory(); err != nil {
		q.fault(err)
		return nil
	}
	q.votersChanged()
	q.followHighWatermark(id.EndOffset)
	return nil
}

// abortDownload removes the partial file of a snapshot download, if there is one.
func (q *Quorum) abortDownload(f *followerState) {
	if f.download != nil {
		if err := errors.Join(f.download.file.Close(), q.env.FS().Remove(f.download.partPath)); err != nil {
			q.logger.Warn("Cannot remove a partial snapshot; the next start will retry",
				"file", f.download.partPath, "error", err)
		}
		f.download = nil
	}
}
