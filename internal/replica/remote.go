package replica

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// This file connects partitions to tiered storage (KIP-405). A log can only be tiered if
// Config.Tier is set, so the code that handles a remote offset does not check Config.Tier for nil.

// ErrRemotePending means that the result of an OffsetQuery will go to its OnRemoteResult function.
var ErrRemotePending = tiered.ErrPending

// RemoteRead asks for records below the local log start.
type RemoteRead = tiered.Read

// Wake implements tiered.Replica. Tiered storage calls it after a download, and after it has raised
// the log start offset. Wake logs such a deletion, and wakes the requests that wait for the
// partition.
func (p *Partition) Wake() {
	p.m.logs.ReportTruncations()
	p.wake()
}

// Tier returns the manager of tiered storage, or nil if tiered storage is disabled.
func (m *Manager) Tier() *tiered.Manager { return m.cfg.Tier }

// RemoteID returns the partition's name in the remote tier.
func (p *Partition) RemoteID() catalog.PartitionID {
	return catalog.PartitionID{Topic: p.Topic, TopicID: p.ID, Partition: p.Index}
}

// ReadRemote reads records below the local log start offset. While the records are still being
// downloaded, it returns no records and no error. The partition wakes its waiting requests when the
// download completes.
func (p *Partition) ReadRemote(log Log, r RemoteRead) (Slice, []AbortedTxn, error) {
	s, aborted, err := p.m.cfg.Tier.Read(p.RemoteID(), log, r)
	if errors.Is(err, tiered.ErrPending) {
		err = nil
	}
	return s, aborted, err
}

// RemoteBytes tells a waiting fetch how many bytes it could read at a remote offset. It returns 0
// while a download for that offset is in progress. Otherwise it returns minBytes, which ends the
// wait.
func (p *Partition) RemoteBytes(offset int64, minBytes int) int {
	if p.m.cfg.Tier.Waits(p.RemoteID(), offset) {
		return 0
	}
	return minBytes
}

// fetchRemote serves one partition of a fetch whose offset is below the local log start offset. As
// in Kafka, the fetch then ignores its own max_wait_ms and min_bytes: it waits up to
// remote.fetch.max.wait.ms, and responds as soon as it has any records.
func (p *Partition) fetchRemote(log Log, f *Fetch, read RemoteRead, r *FetchResult) error {
	if f.isFollower() {
		return kerr.OffsetMovedToTieredStorage
	}
	f.MinBytes, f.MaxWait = 1, p.m.cfg.Tier.FetchWait()
	s, aborted, err := p.ReadRemote(log, read)
	r.Records = s
	if len(aborted) > 0 {
		r.Aborted = aborted
	}
	return err
}

// tieredPosition returns the offset for LatestTieredTimestamp (KIP-1005), which is the last
// uploaded offset, or for EarliestPendingUploadTimestamp (KIP-1023), which is the first offset that
// is not uploaded yet.
func (p *Partition) tieredPosition(log Log, timestamp int64) TimestampOffset {
	if log.Config().Tier == nil {
		return noOffset
	}
	uploadedEnd, start := p.m.cfg.Tier.TieredTo(p.RemoteID(), log), log.StartOffset()
	offset := uploadedEnd - 1
	if timestamp == EarliestPendingUploadTimestamp && (uploadedEnd > 0 || !log.IsRemote(start)) {
		offset = max(uploadedEnd, start)
	}
	return TimestampOffset{Timestamp: -1, Offset: offset, LeaderEpoch: log.EpochAt(offset)}
}

// findRemoteOffset searches tiered storage for q.Timestamp. It returns the remote match if there is
// one, and otherwise local, the result of the caller's search of the local log. The local search
// must run first: in the other order, a segment could be uploaded and deleted locally between the
// two searches, and both would miss it.
//
// A match counts only if it is below visibleEnd. Without a match, the error is errNotAvailable,
// which may be nil.
func (p *Partition) findRemoteOffset(
	log Log, q OffsetQuery, local TimestampOffset, visibleEnd int64, errNotAvailable error,
) (TimestampOffset, error) {
	choose := func(remote *TimestampOffset, err error) (TimestampOffset, error) {
		if found := *cmp.Or(remote, &local); err == nil && found.Offset >= 0 && found.Offset < visibleEnd {
			return found, nil
		}
		return noOffset, cmp.Or(err, errNotAvailable)
	}
	return choose(p.m.cfg.Tier.OffsetForTimestamp(p.RemoteID(), log, q.Timestamp, func(remote *TimestampOffset, err error) {
		if q.OnRemoteResult != nil {
			q.OnRemoteResult(choose(remote, err))
		}
	}))
}

// RestartAfter empties a follower's log, and restarts it at the end of prefix, the part of the
// partition that is in tiered storage. It does nothing if the log already reaches that far.
func (p *Partition) RestartAfter(leaderEpoch int32, prefix storage.Prefix) error {
	return p.asFollower(leaderEpoch, func(log Log) error {
		if log.Config().Tier == nil || max(prefix.Start, prefix.End) <= log.EndOffset() {
			return nil
		}
		p.logTruncation(log.EndOffset(), prefix.End, "the records that come next are in remote storage")
		return log.RestartAfter(prefix)
	})
}
