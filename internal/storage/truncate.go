package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// TruncateTo removes everything at and above offset. A batch that reaches above it goes as a whole. What was removed stays removed
// after a crash: else it might come back among what is appended next.
func (l *Log) TruncateTo(offset int64) error {
	return l.retreat(func(v view) error {
		switch {
		case offset >= v.end:
			// There may be an epoch at the end in which this replica led and wrote nothing. It is not the leader's.
			l.epochs.TruncateEnd(offset)
			return l.epochs.Flush()
		case offset == v.segments[0].Base && l.start.Load() < offset: // the remote records stay
		case offset <= v.segments[0].Base: // a tiered follower then rebuilds its state
			return l.restartAt(min(offset, l.start.Load()))
		}
		l.logger.Info(fmt.Sprintf("Truncating %s to offset %d", l.tp, offset))
		return l.truncate(v, offset)
	})
}

// retreat runs a truncation. A recovery point that was noted above the new end would vouch for what is appended next, and a start
// hide it.
func (l *Log) retreat(truncate func(v view) error) error {
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	if l.failure != nil || l.closed {
		defer l.mu.Unlock()
		return l.unusable()
	}
	l.cuts++
	l.copied.Store(-1)
	start := l.start.Load()
	err := truncate(l.published)
	if err == nil {
		err = l.clearRemains()
	}
	err = l.check(err)
	stale := l.recoveryPoint.Load() < l.noted.Load() || l.start.Load() < start
	if end := l.published.end; end < l.cleaned.Load() {
		l.cleaned.Store(end)
		stale = true
	}
	l.mu.Unlock()
	if err == nil && stale && l.onRetreat != nil {
		err = l.onRetreat()
	}
	return err
}

// markCut says that something is being cut off or removed that must not come back among what is appended next. If the process is killed before
// that is durable, the next one sees it done, and would not know that it still has to be: so there is a file meanwhile. That needs no sync.
// After a power failure there is nothing to be known.
func (l *Log) markCut() error {
	if slices.Contains(l.remains, layout.CutMark) {
		return nil
	}
	f, err := l.fsys.Open(l.path(layout.CutMark), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return fmt.Errorf("note a truncation: %w", err)
	}
	l.remains = append(l.remains, layout.CutMark)
	return f.Close()
}

// clearRemains removes what speaks of things that are gone for good now. mu is held.
func (l *Log) clearRemains() error {
	for _, name := range l.remains {
		if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	l.remains = nil
	return nil
}

func (l *Log) truncate(v view, offset int64) error {
	keep := v.find(offset)
	if v.segments[keep].Base == offset && keep > 0 {
		keep-- // it would be empty
	}
	s := v.segments[keep]
	size, _ := v.bounds(keep)
	position, end, found, err := s.Locate(offset, size)
	if err == nil {
		err = l.markCut()
	}
	if err != nil {
		return err
	}
	if !found {
		position, end = size, offset
	}
	l.start.Store(min(l.start.Load(), end))
	l.high.Store(min(l.high.Load(), end))
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), end))
	l.retract(view{segments: slices.Clone(v.segments[:keep+1]), size: position, end: end})
	if err := l.removeLast(v.segments[keep+1:], end); err != nil {
		return err
	}
	if found {
		if err := l.cut(s, position, end); err != nil {
			return err
		}
	}
	s.Limit(l.cfg.Load().SegmentLimits())
	l.epochs.TruncateEnd(end)
	if err := l.epochs.Flush(); err != nil {
		return err
	}
	return l.reloadProducers(end)
}

// removeLast removes segments at the end of the log and the producer snapshots behind end, one after the other: whatever a crash
// leaves of them has no gap.
func (l *Log) removeLast(segments []*segment.Segment, end int64) error {
	for _, s := range slices.Backward(segments) {
		if err := errors.Join(l.removeSegments([]*segment.Segment{s}), l.syncNames()); err != nil {
			return err
		}
	}
	return errors.Join(l.removeSnapshots(func(o int64) bool { return o > end }), l.syncNames())
}

// syncNames makes the names in the folder durable. mu is held.
func (l *Log) syncNames() error {
	if l.names == l.synced {
		return nil
	}
	if err := l.fsys.SyncDir(l.dir); err != nil {
		return fmt.Errorf("sync folder %s: %w", l.dir, err)
	}
	l.synced = l.names
	return nil
}

// cut shortens a segment to its first size bytes, behind which the batch with the offset base began.
func (l *Log) cut(s *segment.Segment, size, base int64) error {
	copied, err := s.Log.Cut(size)
	if err != nil {
		return err
	}
	if copied {
		l.names++
		if err := l.syncNames(); err != nil {
			return err
		}
	}
	s.Size.Store(size)
	s.Reserved = 0
	if err := errors.Join(s.Offsets.Truncate(base), s.Times.Truncate(base), s.Txns.Truncate(base)); err != nil {
		return err
	}
	l.names++ // the file of aborted transactions may be new, and nothing else changes names until the log is closed
	s.Found(size)
	if size == 0 {
		s.FirstTimestamp, s.SinceIndexed, s.MaxTimestamp = -1, 0, index.TimeEntry{Timestamp: -1, Offset: s.Base}
		return nil
	}
	_, err = s.Ensure()
	return err
}

// TruncateFullyAndStartAt removes everything; the log is empty at offset.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	return l.retreat(func(view) error { return l.restartAt(offset) })
}

func (l *Log) restartAt(offset int64) error {
	l.logger.Info(fmt.Sprintf("Truncate and start %s at offset %d", l.tp, offset))
	if err := l.markCut(); err != nil {
		return err
	}
	old := l.published.segments
	s := segment.New(l.files, l.dir, offset, l.env.Now().UnixMilli())
	l.start.Store(offset)
	l.high.Store(offset)
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), offset))
	l.retract(view{segments: []*segment.Segment{s}, end: offset})
	l.epochs.Clear()
	l.producers.Reset()
	l.snapshotted = -1
	l.noteUndecided()
	if err := l.removeLast(old, -1); err != nil {
		return err
	}
	l.names++
	return errors.Join(s.Create(l.cfg.Load().SegmentLimits()), l.epochs.Flush(), l.syncNames())
}

// removeSegments takes segments away at once: files are renamed, and removed after the delay of the settings. mu and flushMu are
// held.
func (l *Log) removeSegments(segments []*segment.Segment) error {
	if len(segments) == 0 {
		return nil
	}
	l.names++
	for _, s := range segments {
		l.logger.Info(fmt.Sprintf("Deleting segment of %s with base offset %d and size %d", l.tp, s.Base, s.Size.Load()))
		if err := errors.Join(s.Close(), s.MarkDeleted()); err != nil {
			return err
		}
		l.unsynced = slices.DeleteFunc(l.unsynced, func(u *segment.Segment) bool { return u == s })
	}
	segments = slices.Clone(segments)
	l.env.AfterFunc(l.cfg.Load().DeleteDelay, func() {
		for _, s := range segments {
			if err := s.RemoveMarked(); err != nil {
				l.logger.Warn("Files of a deleted segment stay", "partition", l.tp, "err", err)
			}
		}
	})
	return nil
}

// removeSnapshots removes producer snapshots at offsets that fit.
func (l *Log) removeSnapshots(fits func(offset int64) bool) error {
	for _, o := range slices.Clone(l.snapshots) {
		if !fits(o) {
			continue
		}
		if err := l.removeSnapshot(o); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) removeSnapshot(offset int64) error {
	if err := l.fsys.Remove(l.path(layout.OffsetName(offset, layout.SnapshotSuffix))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove producer snapshot: %w", err)
	}
	l.names++
	l.snapshots = slices.DeleteFunc(l.snapshots, func(o int64) bool { return o == offset })
	return nil
}

// AdvanceStart moves the start forward. What lies below is not read any more, and is deleted with whole segments. Errors:
// OffsetOutOfRange above the high watermark.
func (l *Log) AdvanceStart(offset int64) error {
	return l.AdvanceStartFor(offset, "client delete records request")
}

// AdvanceStartFor is AdvanceStart with the reason to log.
func (l *Log) AdvanceStartFor(offset int64, reason string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.partitionStart.Load() > 0 && offset <= l.high.Load() {
		l.NotePartitionStart(offset)
	}
	switch {
	case l.failure != nil || l.closed:
		return l.unusable()
	case offset > l.high.Load():
		return fmt.Errorf("start of %s at %d, above the high watermark %d: %w", l.tp, offset, l.high.Load(), kerr.OffsetOutOfRange)
	case offset <= l.start.Load():
		return nil
	}
	l.start.Store(offset)
	l.epochs.TruncateStart(offset)
	if l.onDirty != nil {
		l.onDirty(l)
	}
	l.logger.Info(fmt.Sprintf("Incremented log start offset of %s to %d due to %s", l.tp, offset, reason))
	return nil
}

// DeleteOldSegments removes the segments whose time is over or that lie below the start, and what the log has too much.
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
	if l.IsRemote(l.start.Load()) { // a new start would give up the remote segments; they expire first
		return nil
	}
	n, reason := l.countDeletable(nowMs, cfg)
	if n == 0 {
		return nil
	}
	v := l.published
	if n == len(v.segments) {
		if err := l.roll(v.end, nowMs, cfg); err != nil {
			return l.check(err)
		}
		v = l.published
	}
	l.logger.Info(fmt.Sprintf("Deleting %d segments of %s due to %s", n, l.tp, reason))
	return l.check(l.dropFirst(v, n))
}

// dropFirst deletes the first n segments; others follow.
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
	l.retract(view{segments: rest, size: v.size, end: v.end})
	if len(l.unsynced) > 0 && l.unsynced[0].Base < base { // the producer snapshot at base is all that will tell of what they hold
		if err := l.syncNames(); err != nil {
			return err
		}
	}
	if err := l.removeSegments(v.segments[:n]); err != nil {
		return err
	}
	return l.epochs.Flush()
}

// removeOldSnapshots removes producer snapshots below the first segment, once those are gone for good that they belong to: one that came
// back without its snapshot would not tell of producers before it. mu is held.
func (l *Log) removeOldSnapshots() error {
	if l.names != l.synced {
		return nil
	}
	first := l.published.segments[0].Base
	return l.removeSnapshots(func(o int64) bool { return o < first })
}

// countDeletable is how many of the first segments can go, and why. Only what is committed can.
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
		if end > l.high.Load() || last && size == 0 {
			break
		}
		reason := ""
		switch {
		case end <= l.start.Load() && !last:
			reason = "log start offset breach"
		case cfg.Delete && cfg.RetentionMs >= 0 && l.expired(s, nowMs, cfg):
			reason = "log retention time breach"
		case excess >= size && size > 0:
			reason = "log retention size breach"
		}
		if reason == "" {
			break
		}
		reasons[reason] = true
		excess -= size
		n++
	}
	names := make([]string, 0, len(reasons))
	for r := range reasons {
		names = append(names, r)
	}
	slices.Sort(names)
	return n, fmt.Sprint(names)
}

// expired says that retention.ms is over since the largest timestamp of the records, or since the last append if they have none.
func (l *Log) expired(s *segment.Segment, nowMs int64, cfg *LogConfig) bool {
	if err := l.ensureTimestamps(s); err != nil {
		l.logger.Error("A segment is kept because the time of its records cannot be read", "partition", l.tp, "err", err)
		return false
	}
	t := s.MaxTimestamp.Timestamp
	if t < 0 || s.CutShort { // the unreadable bytes are no newer than the file
		t = max(t, s.ModifiedMs)
	}
	if t > nowMs && l.futureWarned.Swap(s.Base+1) != s.Base+1 {
		l.logger.Warn("A record with a future timestamp delays retention of its segment and all later ones; check the producer's clock and message.timestamp.after.max.ms",
			"partition", l.tp, "segment", s.Base, "timestamp", time.UnixMilli(t).UTC().Format(time.RFC3339))
	}
	return nowMs-t > cfg.RetentionMs
}
