package replica

import (
	"cmp"
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// This file connects partitions to tiered storage (KIP-405). A log is tiered only on a broker whose
// Config.Tier is set.

// ErrRemotePending says that the result of an OffsetQuery goes to its Later function.
var ErrRemotePending = tiered.ErrPending

// RemoteRead asks for records below the local log start.
type RemoteRead = tiered.Read

// Wake implements tiered.Replica.
func (p *Partition) Wake() { p.wake() }

// Tier returns the remote tier, or nil.
func (m *Manager) Tier() *tiered.Manager { return m.cfg.Tier }

func (p *Partition) remoteID() catalog.PartitionID {
	return catalog.PartitionID{Topic: p.Topic, TopicID: p.ID, Partition: p.Index}
}

// ReadRemote reads below the local log start. While the records are on their way it returns none,
// and the partition wakes its listeners when they have arrived.
func (p *Partition) ReadRemote(log Log, r RemoteRead) (Slice, []AbortedTxn, error) {
	s, aborted, err := p.m.cfg.Tier.Read(p.remoteID(), log, r)
	if errors.Is(err, tiered.ErrPending) {
		err = nil
	}
	return s, aborted, err
}

// RemoteBytes returns want if ReadRemote is worth calling, and else 0.
func (p *Partition) RemoteBytes(offset int64, want int) int {
	if p.m.cfg.Tier.Waits(p.remoteID(), offset) {
		return 0
	}
	return want
}

// fetchRemote serves a part below the local log start. As in Kafka, remote.fetch.max.wait.ms then
// replaces the request's own wait and minimum size.
func (p *Partition) fetchRemote(log Log, f *Fetch, read RemoteRead, r *FetchResult) error {
	if f.follower() {
		return kerr.OffsetMovedToTieredStorage
	}
	f.MinBytes, f.MaxWait = 1, p.m.cfg.Tier.FetchWait()
	s, aborted, err := p.ReadRemote(log, read)
	if r.Records = s; len(aborted) > 0 {
		r.Aborted = aborted
	}
	return err
}

// tieredPosition answers the ListOffsets positions of KIP-1005 and KIP-1023.
func (p *Partition) tieredPosition(log Log, timestamp int64) TimestampOffset {
	if log.Config().Tier == nil {
		return noOffset
	}
	tieredTo, start := p.m.cfg.Tier.TieredTo(p.remoteID(), log), log.StartOffset()
	offset := tieredTo - 1
	if timestamp == EarliestPendingUploadTimestamp && (tieredTo > 0 || !log.IsRemote(start)) {
		offset = max(tieredTo, start)
	}
	return TimestampOffset{Timestamp: -1, Offset: offset, LeaderEpoch: log.EpochAt(offset)}
}

// findRemoteOffset prefers a remote record to the result of the local search, which ran first so
// that local retention cannot move a record out of both. Only records below end count.
func (p *Partition) findRemoteOffset(log Log, q OffsetQuery, local TimestampOffset, end int64, behind error) (TimestampOffset, error) {
	choose := func(remote *TimestampOffset, err error) (TimestampOffset, error) {
		if found := *cmp.Or(remote, &local); err == nil && found.Offset >= 0 && found.Offset < end {
			return found, nil
		}
		return noOffset, cmp.Or(err, behind)
	}
	return choose(p.m.cfg.Tier.OffsetForTimestamp(p.remoteID(), log, q.Timestamp, func(remote *TimestampOffset, err error) {
		if q.Later != nil {
			q.Later(choose(remote, err))
		}
	}))
}

// needsRebuild reports whether a Fetch error sends the follower to the remote tier.
func (f *fetcher) needsRebuild(x *followed, err error) bool {
	tier := f.m.cfg.Tier
	if tier != nil && errors.Is(err, kerr.OffsetOutOfRange) && x.at.offset == 0 && tier.SkipsTieredRecords() {
		log := x.p.Log()
		return log != nil && log.Config().Tier != nil
	}
	return tier != nil && errors.Is(err, kerr.OffsetMovedToTieredStorage)
}

// rebuild pauses a partition until its log can restart where the leader has local records.
func (f *fetcher) rebuild(x *followed) {
	epoch, offset := x.epoch, x.at.offset
	x.until = f.m.env.Monotonic() + time.Hour
	f.m.cfg.Tier.Rebuild(x.p.remoteID(), f.id.leader, epoch, offset == x.at.logStart, func(prefix storage.Prefix, err error) {
		f.queue.Post("rebuilt", func() {
			if x.gone || x.epoch != epoch || x.at.offset != offset {
				return
			}
			if x.until = 0; err == nil { // else the tier has reported the error and backed off
				if err := cmp.Or(x.p.restartAfter(epoch, prefix), f.movedOn(x, true)); err != nil {
					f.failed(x, err)
				}
			}
			f.touch(x)
			f.next()
		})
	})
}

func (p *Partition) restartAfter(leaderEpoch int32, prefix storage.Prefix) error {
	return p.follow(leaderEpoch, func(log Log) error {
		if log.Config().Tier == nil || max(prefix.Start, prefix.End) <= log.EndOffset() {
			return nil
		}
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
