package storage

import (
	"fmt"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// AdvanceStart raises the log start offset. Records below it are no longer served, and retention
// deletes their segments. Errors: OFFSET_OUT_OF_RANGE above the high watermark.
func (l *Log) AdvanceStart(offset int64) error {
	return l.AdvanceStartFor(offset, "a DeleteRecords request, or the leader's log start offset")
}

// AdvanceStartFor is AdvanceStart with the reason to log.
func (l *Log) AdvanceStartFor(offset int64, reason string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.partitionStart.Load() > 0 && offset <= l.highWatermark.Load() {
		l.NotePartitionStart(offset)
	}
	switch {
	case l.failure != nil || l.closed:
		return l.closedError()
	case offset > l.highWatermark.Load():
		return fmt.Errorf("%s cannot start at offset %d, above its high watermark %d: %w",
			l.tp, offset, l.highWatermark.Load(), kerr.OffsetOutOfRange)
	case offset <= l.start.Load():
		return nil
	}
	l.reportRemoval(Removal{Kind: StartAdvance, From: l.start.Load(), To: offset, Reason: reason})
	l.start.Store(offset)
	l.epochs.TruncateStart(offset)
	if l.onDirty != nil {
		l.onDirty(l)
	}
	return nil
}

// DeleteOldSegments deletes the segments that are below the log start offset or exceed retention.ms
// or retention.bytes.
func (l *Log) DeleteOldSegments(nowMs int64) error {
	if l.cfg.Load().uploads() {
		return l.deleteCopiedSegments(nowMs)
	}
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	cfg := l.cfg.Load()
	if l.failure != nil || l.closed || cfg.Provisional || cfg.uploads() {
		return nil
	}
	if l.IsRemote(l.start.Load()) { // a higher start offset would abandon the remote segments, which must expire first
		return nil
	}
	n, reason := l.countDeletable(nowMs, cfg)
	if n == 0 {
		return nil
	}
	v := l.published
	if n == len(v.segments) {
		if err := l.roll(v.end, nowMs, cfg); err != nil {
			return l.failOnError(err)
		}
		v = l.published
	}
	l.reportRemoval(Removal{Kind: SegmentDeletion, From: v.segments[0].Base, To: v.segments[n].Base, Reason: reason})
	return l.failOnError(l.dropFirst(v, n))
}

// dropFirst deletes the first n segments, which must not be all, and raises the log start offset.
func (l *Log) dropFirst(v view, n int) error {
	if base := v.segments[n].Base; base > l.start.Load() {
		l.start.Store(base)
		l.epochs.TruncateStart(base)
	}
	return l.removeFirst(v, n)
}

// removeFirst is dropFirst without a change of the log start offset.
func (l *Log) removeFirst(v view, n int) error {
	rest := slices.Clone(v.segments[n:])
	base := rest[0].Base
	l.publishRemoval(view{segments: rest, size: v.size, end: v.end})
	// The snapshot at base becomes the only record of the deleted segments' producers, so its name
	// must be durable first.
	if len(l.unsynced) > 0 && l.unsynced[0].Base < base {
		if err := l.syncDir(); err != nil {
			return err
		}
	}
	if err := l.removeSegments(v.segments[:n]); err != nil {
		return err
	}
	return l.epochs.Flush()
}

// removeOldSnapshots removes the producer snapshots below the first segment, once the deletion of
// their segments is durable. A segment that a crash brought back without its snapshot would lack
// the state of earlier producers. mu is held.
func (l *Log) removeOldSnapshots() error {
	if l.dirChanges != l.dirChangesSynced {
		return nil
	}
	first := l.published.segments[0].Base
	return l.removeSnapshots(func(o int64) bool { return o < first })
}

// countDeletable returns how many leading segments can be deleted, and why. Only committed records
// can be.
func (l *Log) countDeletable(nowMs int64, cfg *LogConfig) (int, string) {
	v := l.published
	excess := int64(-1)
	if cfg.Delete && cfg.RetentionBytes >= 0 {
		excess = v.bytes() - cfg.RetentionBytes
	}
	reasons := map[string]bool{}
	n := 0
	for i, s := range v.segments {
		size, end := v.bounds(i)
		last := i == len(v.segments)-1
		if end > l.highWatermark.Load() || last && size == 0 {
			break
		}
		reason := ""
		switch {
		case end <= l.start.Load() && !last:
			reason = "below the log start offset"
		case cfg.Delete && cfg.RetentionMs >= 0 && l.expired(s, nowMs, cfg):
			reason = "older than retention.ms"
		case excess >= size && size > 0:
			reason = "over retention.bytes"
		}
		if reason == "" {
			break
		}
		reasons[reason] = true
		excess -= size
		n++
	}
	return n, strings.Join(slices.Sorted(maps.Keys(reasons)), " and ")
}

// expired reports whether retention.ms has passed since the segment's largest timestamp, or since
// its last append if its records have none.
func (l *Log) expired(s *segment.Segment, nowMs int64, cfg *LogConfig) bool {
	if err := l.ensureTimestamps(s); err != nil {
		l.logger.Error("Retention keeps a segment whose timestamps cannot be read; check the disk",
			"partition", l.tp, "error", err)
		return false
	}
	t := s.MaxTimestamp.Timestamp
	if t < 0 || s.EndsMidBatch { // the unreadable bytes are no newer than the file
		t = max(t, s.ModifiedMs)
	}
	if t > nowMs && l.futureWarned.Swap(s.Base+1) != s.Base+1 {
		l.logger.Warn("A future timestamp delays retention; check the producer's clock and message.timestamp.after.max.ms",
			"partition", l.tp, "segment", s.Base, "timestamp", time.UnixMilli(t).UTC().Format(time.RFC3339))
	}
	return nowMs-t > cfg.RetentionMs
}
