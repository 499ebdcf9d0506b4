package replica

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// This file connects partitions to tiered storage (KIP-405). A log is tiered only on a broker whose
// Config.Tier is set.

// ErrRemotePending means that the result of an OffsetQuery will go to its OnRemoteResult function.
var ErrRemotePending = tiered.ErrPending

// RemoteRead asks for records below the local log start.
type RemoteRead = tiered.Read

// Wake implements tiered.Replica.
func (p *Partition) Wake() { p.wake() }

// Tier returns the remote tier, or nil.
func (m *Manager) Tier() *tiered.Manager { return m.cfg.Tier }

// RemoteID returns the partition's name in the remote tier.
func (p *Partition) RemoteID() catalog.PartitionID {
	return catalog.PartitionID{Topic: p.Topic, TopicID: p.ID, Partition: p.Index}
}

// ReadRemote reads below the local log start offset. It returns no records while they are being
// downloaded, and the partition wakes its waiters once they have arrived.
func (p *Partition) ReadRemote(log Log, r RemoteRead) (Slice, []AbortedTxn, error) {
	s, aborted, err := p.m.cfg.Tier.Read(p.RemoteID(), log, r)
	if errors.Is(err, tiered.ErrPending) {
		err = nil
	}
	return s, aborted, err
}

// RemoteBytes returns 0 while a download for offset is in progress, and wanted otherwise.
func (p *Partition) RemoteBytes(offset int64, wanted int) int {
	if p.m.cfg.Tier.Waits(p.RemoteID(), offset) {
		return 0
	}
	return wanted
}

// fetchRemote serves a part below the local log start. As in Kafka, remote.fetch.max.wait.ms then
// replaces the request's own wait and minimum size.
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

// tieredPosition resolves the special timestamps of KIP-1005 and KIP-1023.
func (p *Partition) tieredPosition(log Log, timestamp int64) TimestampOffset {
	if log.Config().Tier == nil {
		return noOffset
	}
	tieredTo, start := p.m.cfg.Tier.TieredTo(p.RemoteID(), log), log.StartOffset()
	offset := tieredTo - 1
	if timestamp == EarliestPendingUploadTimestamp && (tieredTo > 0 || !log.IsRemote(start)) {
		offset = max(tieredTo, start)
	}
	return TimestampOffset{Timestamp: -1, Offset: offset, LeaderEpoch: log.EpochAt(offset)}
}

// findRemoteOffset prefers a remote record to the result of the local search, which ran first so
// that local retention cannot move a record out of both. Only records below end count.
func (p *Partition) findRemoteOffset(
	log Log, q OffsetQuery, local TimestampOffset, end int64, notAvailable error,
) (TimestampOffset, error) {
	choose := func(remote *TimestampOffset, err error) (TimestampOffset, error) {
		if found := *cmp.Or(remote, &local); err == nil && found.Offset >= 0 && found.Offset < end {
			return found, nil
		}
		return noOffset, cmp.Or(err, notAvailable)
	}
	return choose(p.m.cfg.Tier.OffsetForTimestamp(p.RemoteID(), log, q.Timestamp, func(remote *TimestampOffset, err error) {
		if q.OnRemoteResult != nil {
			q.OnRemoteResult(choose(remote, err))
		}
	}))
}

// RestartAfter empties a follower's log, and restarts it after a prefix that is in the remote tier.
func (p *Partition) RestartAfter(leaderEpoch int32, prefix storage.Prefix) error {
	return p.asFollower(leaderEpoch, func(log Log) error {
		if log.Config().Tier == nil || max(prefix.Start, prefix.End) <= log.EndOffset() {
			return nil
		}
		p.logTruncation(log.EndOffset(), prefix.End, "the records that come next are in remote storage")
		return log.RestartAfter(prefix)
	})
}

// copyRemotePrefix restarts a future log where the local segments of the current log start.
func copyRemotePrefix(from, to Log) error {
	prefix, err := from.RemotePrefix()
	if err != nil {
		return err
	}
	return to.RestartAfter(prefix)
}
