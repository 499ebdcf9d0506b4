package storage

import (
	"errors"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// The start offset and the leader epochs of a tiered log (KIP-405) cover its remote segments too.
// Package tiered tells the log how far its local segments are copied.

// TierConfig holds the topic settings of tiered storage, with their defaults resolved.
type TierConfig struct {
	CopyDisabled                          bool  // remote.log.copy.disable
	LocalRetentionMs, LocalRetentionBytes int64 // negative for no limit
	CopyLagMs, CopyLagBytes               int64 // negative for no limit
}

// ErrTiered is the reason why the log of a tiered topic is neither opened nor created.
var ErrTiered = errors.New("the topic has remote.storage.enable=true, but this broker has remote.log.storage.system.enable=false")

// TierUnavailable reports whether a topic is tiered and the broker has no remote storage.
func TierUnavailable(t config.Topic) bool {
	return t.Bool("remote.storage.enable") && !t.Layers.Node.Bool("remote.log.storage.system.enable")
}

// tierConfigFrom returns nil unless the topic is tiered.
func tierConfigFrom(t config.Topic) *TierConfig {
	if !t.Bool("remote.storage.enable") {
		return nil
	}
	limits := func(totalKey, localKey, lagKey string) (local, lag int64) {
		local = retentionLimit(t, localKey)
		if local == -2 {
			local = retentionLimit(t, totalKey)
		}
		lag = t.Long(lagKey)
		if lag == -1 {
			lag = local
		}
		return local, lag
	}
	c := &TierConfig{CopyDisabled: t.Bool("remote.log.copy.disable")}
	c.LocalRetentionMs, c.CopyLagMs = limits("retention.ms", "local.retention.ms", "remote.copy.lag.ms")
	c.LocalRetentionBytes, c.CopyLagBytes = limits("retention.bytes", "local.retention.bytes", "remote.copy.lag.bytes")
	return c
}

// uploads reports whether local retention applies in place of the topic's total retention.
func (c *LogConfig) uploads() bool { return c.Tier != nil && !c.Tier.CopyDisabled }

// LocalStartOffset returns the first offset that the local segments serve.
func (l *Log) LocalStartOffset() int64 { return max(l.start.Load(), l.view().segments[0].Base) }

// IsRemote reports whether an offset of the log is only in remote storage.
func (l *Log) IsRemote(offset int64) bool {
	return l.cfg.Load().Tier != nil && offset >= l.start.Load() && offset < l.LocalStartOffset()
}

// Extent is a consistent view of a log's offsets and leader epochs.
type Extent struct {
	Start, LocalStart, End int64
	Epochs                 []checkpoint.EpochStart

	truncations uint64
}

// Extent returns the log's current extent.
func (l *Log) Extent() Extent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Extent{l.start.Load(), l.LocalStartOffset(), l.published.end, l.epochs.All(), l.truncations}
}

// SetCopied lets local retention delete the segments below offset, unless the log has been truncated
// since the extent was taken.
func (l *Log) SetCopied(offset int64, extent Extent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncations == extent.truncations && l.cfg.Load().Tier != nil {
		l.copied.Store(offset)
	}
}

// Copied returns what SetCopied has set. It is -1 before that, and after a truncation.
func (l *Log) Copied() int64 { return l.copied.Load() }

// BytesFrom returns the size of the local batches that end above an offset.
func (l *Log) BytesFrom(offset int64) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.published
	v.segments = v.segments[max(v.find(offset), 0):]
	if offset <= v.segments[0].Base {
		return v.bytes(), nil
	}
	size, _ := v.bounds(0)
	position, _, found, err := v.segments[0].Locate(offset, size)
	if !found {
		position = size
	}
	return v.bytes() - position, err
}

// BytesBelow returns the size of the batches of a sealed segment that end at or below an offset.
func (s *Sealed) BytesBelow(offset int64) (int64, error) {
	if offset <= s.Base {
		return 0, nil
	}
	position, _, found, err := s.segment.Locate(offset, s.Size)
	if !found {
		position = s.Size
	}
	return position, err
}

// PrependEpochs restores leader epochs that precede those of the extent.
func (l *Log) PrependEpochs(epochs []checkpoint.EpochStart, extent Extent) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncations != extent.truncations || l.closed {
		return nil
	}
	l.epochs.Replace(append(epochs, l.epochs.All()...))
	return l.failOnError(l.epochs.Flush())
}

// NotePartitionStart records the leader's log start offset on a follower. The follower's own can be
// higher, because each replica of a topic that is not tiered starts with its local segments.
func (l *Log) NotePartitionStart(offset int64) {
	if offset >= l.partitionStart.Load() {
		l.partitionStart.Store(offset + 1)
	}
}

// PartitionStart returns the highest offset given to NotePartitionStart, or -1.
func (l *Log) PartitionStart() int64 { return l.partitionStart.Load() - 1 }

// ForgetPartitionStart is called on a new leader, whose own log start offset is the partition's.
func (l *Log) ForgetPartitionStart() { l.partitionStart.Store(0) }

// ExtendStart lowers the log start offset to that of remote records, whose epochs precede those of
// the extent. It does nothing if the log or the partition's start has changed meanwhile.
func (l *Log) ExtendStart(start int64, epochs []checkpoint.EpochStart, extent Extent) error {
	l.mu.Lock()
	if l.truncations != extent.truncations || l.closed || l.start.Load() != extent.Start ||
		start < l.PartitionStart() || l.cfg.Load().Tier == nil {
		l.mu.Unlock()
		return nil
	}
	l.epochs.TruncateStart(extent.Start)
	l.epochs.Replace(append(epochs, l.epochs.All()...))
	l.start.Store(start)
	err := l.failOnError(l.epochs.Flush())
	l.mu.Unlock()
	if err != nil || l.onCheckpointsStale == nil {
		return err
	}
	return l.onCheckpointsStale()
}

// setStart sets the start offset of a loaded log.
func (ld *loader) setStart() {
	start := max(ld.o.StartOffset, ld.segments[0].Base)
	ld.l.loadedStart = ld.tieredStart()
	if ld.o.Config.Tier != nil {
		start = ld.l.loadedStart
	}
	ld.l.start.Store(start)
}

// tieredStart returns the start offset that a loaded log has if its topic turns out to be tiered.
// Too high a value would make the leader delete remote segments, so in doubt it is 0.
func (ld *loader) tieredStart() int64 {
	first, epochs := ld.segments[0].Base, ld.l.epochs.All()
	switch {
	case len(epochs) > 0 && epochs[0].Start < first:
		return max(ld.o.StartOffset, epochs[0].Start)
	case ld.o.StartKnown || ld.rebuildEpochs || !ld.has(layout.LeaderEpochFile):
		return ld.o.StartOffset
	}
	return max(ld.o.StartOffset, first)
}

// StartCheckpoint returns the log's entry for log-start-offset-checkpoint, and whether it needs
// one.
func (l *Log) StartCheckpoint() (int64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	cfg, start := l.cfg.Load(), l.start.Load()
	if cfg.Provisional {
		start = min(start, l.loadedStart)
	}
	return start, cfg.Tier != nil || start != l.published.segments[0].Base
}

// configure applies settings. A log that is not tiered starts with its local segments. mu is held.
func (l *Log) configure(cfg LogConfig) {
	switch old := l.cfg.Swap(&cfg); {
	case cfg.Provisional:
		l.loadedStart = l.start.Load()
	case old.Provisional && cfg.Tier != nil:
		l.start.Store(min(l.start.Load(), l.loadedStart))
	case old.Tier != nil && cfg.Tier == nil:
		l.copied.Store(-1)
		l.start.Store(l.LocalStartOffset())
		l.epochs.TruncateStart(l.start.Load())
		if l.onDirty != nil {
			l.onDirty(l)
		}
	}
}

// deleteCopiedSegments applies local retention. Each deletion is durable before the next, because a
// crash that undid only an earlier one would leave a gap that hides remote records.
func (l *Log) deleteCopiedSegments(nowMs int64) error {
	durableStart, err := l.checkpointStart()
	if err != nil {
		return err
	}
	for {
		if deleted, err := l.deleteCopiedSegment(nowMs, durableStart); err != nil || !deleted {
			return err
		}
		if err := l.flushTo(l.view().segments[0].Base); err != nil {
			return err
		}
	}
}

// checkpointStart makes the log start offset durable if it has passed a local segment, and returns
// it; else 0. That segment may have no upload, so the start must not fall back below it after a
// crash.
func (l *Log) checkpointStart() (int64, error) {
	start, segments := l.start.Load(), l.view().segments
	switch {
	case len(segments) == 1 || segments[1].Base > start:
		return 0, nil
	case l.onCheckpointsStale == nil:
		return start, nil
	}
	return start, l.onCheckpointsStale()
}

func (l *Log) deleteCopiedSegment(nowMs, durableStart int64) (deleted bool, err error) {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	cfg, v := l.cfg.Load(), l.published
	size, end := v.bounds(0)
	if l.failure != nil || l.closed || cfg.Tier == nil || end > l.highWatermark.Load() {
		return false, nil
	}
	breached := l.breachesLocalRetention(v, cfg.Tier, nowMs)
	if len(v.segments) == 1 {
		if breached && size > 0 { // only a sealed segment can be uploaded
			err = l.failOnError(l.roll(v.end, nowMs, cfg))
		}
		return false, err
	}
	if end > min(durableStart, l.start.Load()) && (end <= l.start.Load() || !breached || end > l.copied.Load()) {
		return false, nil
	}
	if err := l.epochs.Flush(); err != nil { // recovery cannot read them from remote segments
		return false, l.failOnError(err)
	}
	reason := "copied to remote storage and past local retention"
	if end <= l.start.Load() {
		reason = "below the log start offset"
	}
	l.reportRemoval(Removal{Kind: SegmentDeletion, From: v.segments[0].Base, To: end, Reason: reason})
	return true, l.failOnError(l.removeFirst(v, 1))
}

func (l *Log) breachesLocalRetention(v view, cfg *TierConfig, nowMs int64) bool {
	s := v.segments[0]
	if size, _ := v.bounds(0); cfg.LocalRetentionBytes >= 0 && v.bytes()-size >= cfg.LocalRetentionBytes {
		return true
	}
	if cfg.LocalRetentionMs < 0 || l.ensureTimestamps(s) != nil {
		return false
	}
	newest := s.MaxTimestamp.Timestamp
	if newest < 0 || newest > nowMs { // a future timestamp must not let the disk fill up
		newest = s.ModifiedMs
	}
	return nowMs-newest > cfg.LocalRetentionMs
}

// Prefix is the state that a log needs about the records before its first local segment.
type Prefix struct {
	Start, End int64
	Epochs     []checkpoint.EpochStart
	Snapshot   []byte // of the producers at End
}

// RemotePrefix returns the log's own prefix.
func (l *Log) RemotePrefix() (Prefix, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	base := l.published.segments[0].Base
	snapshot, err := l.producersAt(base)
	return Prefix{l.start.Load(), base, l.epochs.All(), snapshot}, err
}

// RestartAfter removes all local records, and continues the log after a prefix in remote storage.
// The new segment is created last: recovery discards the prefix of a log without segments.
func (l *Log) RestartAfter(p Prefix) error {
	return l.runTruncation(func(v view) error {
		if p.Start >= p.End {
			return l.restartAt(p.Start, reasonOutOfRange)
		}
		l.reportRemoval(Removal{
			Kind: Truncation, From: l.LocalStartOffset(), To: v.end, Reason: "the log continues after the remote segments",
		})
		if err := l.markCut(); err != nil {
			return err
		}
		s := segment.New(l.files, l.dir, p.End, l.env.Now().UnixMilli())
		l.start.Store(p.Start)
		l.highWatermark.Store(p.End)
		l.recoveryPoint.Store(min(l.recoveryPoint.Load(), p.End))
		l.publishRemoval(view{segments: []*segment.Segment{s}, end: p.End})
		if err := l.removeLast(v.segments, -1); err != nil {
			return err
		}
		if err := l.writePrefix(p); err != nil {
			return err
		}
		l.dirChanges++
		return errors.Join(s.Create(l.cfg.Load().SegmentLimits()), l.syncDir())
	})
}

func (l *Log) writePrefix(p Prefix) error {
	if err := l.producers.LoadSnapshot(p.Snapshot, l.env.Now().UnixMilli()); err != nil {
		return err
	}
	l.updateFirstUnstable()
	l.epochs.Replace(p.Epochs)
	l.epochs.TruncateEnd(p.End)
	l.epochs.TruncateStart(p.Start)
	return errors.Join(l.writeSnapshot(p.End), l.epochs.Flush()) // the flush makes both names durable
}
