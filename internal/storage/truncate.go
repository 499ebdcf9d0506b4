package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// TruncateTo removes all records at or above offset, including the whole of a batch that spans it.
// The removal is durable, because a crash must not bring old records back among new ones.
func (l *Log) TruncateTo(offset int64) error {
	return l.runTruncation(func(v view) error {
		switch {
		case offset >= v.end:
			// This replica may have led a last epoch without writing to it, and the leader lacks
			// that epoch.
			l.epochs.TruncateEnd(offset)
			return l.epochs.Flush()
		case offset == v.segments[0].Base && l.start.Load() < offset: // the remote records stay
		case offset <= v.segments[0].Base: // a tiered follower then rebuilds its state
			return l.restartAt(min(offset, l.start.Load()), reasonDiverged)
		}
		return l.truncate(v, offset)
	})
}

// runTruncation runs truncate under all locks, and then rewrites the checkpoints if necessary. A
// checkpointed recovery point above the new end would vouch for unsynced appends, and a
// checkpointed start offset would hide them.
func (l *Log) runTruncation(truncate func(v view) error) error {
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	if l.failure != nil || l.closed {
		defer l.mu.Unlock()
		return l.closedError()
	}
	l.truncations++
	l.copied.Store(-1)
	start := l.start.Load()
	err := truncate(l.published)
	if err == nil {
		err = l.clearCutMarkers()
	}
	err = l.failOnError(err)
	stale := l.recoveryPoint.Load() < l.checkpointedRecoveryPoint.Load() || l.start.Load() < start
	if end := l.published.end; end < l.cleanedOffset.Load() {
		l.cleanedOffset.Store(end)
		stale = true
	}
	l.mu.Unlock()
	if err == nil && stale && l.onCheckpointsStale != nil {
		err = l.onCheckpointsStale()
	}
	return err
}

// markCut creates a marker file before a removal. If the process is killed before the removal is
// synced, the next one sees it as done, and only the marker tells it to sync before appending. The
// marker itself needs no fsync: after a power failure, the visible state is the durable one.
func (l *Log) markCut() error {
	if slices.Contains(l.cutMarkers, layout.CutMark) {
		return nil
	}
	f, err := l.fsys.Open(l.path(layout.CutMark), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return fmt.Errorf("create truncation marker: %w", err)
	}
	l.cutMarkers = append(l.cutMarkers, layout.CutMark)
	return f.Close()
}

// clearCutMarkers removes the markers of removals that are now durable. mu is held.
func (l *Log) clearCutMarkers() error {
	for _, name := range l.cutMarkers {
		if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	l.cutMarkers = nil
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
	l.reportRemoval(Removal{Kind: Truncation, From: end, To: v.end, Reason: reasonDiverged})
	l.start.Store(min(l.start.Load(), end))
	l.highWatermark.Store(min(l.highWatermark.Load(), end))
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), end))
	l.publishRemoval(view{segments: slices.Clone(v.segments[:keep+1]), size: position, end: end})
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

// removeLast removes the last segments, newest first and each durably, so that a crash leaves no
// gap. It also removes the producer snapshots above end.
func (l *Log) removeLast(segments []*segment.Segment, end int64) error {
	for _, s := range slices.Backward(segments) {
		if err := errors.Join(l.removeSegments([]*segment.Segment{s}), l.syncDir()); err != nil {
			return err
		}
	}
	return errors.Join(l.removeSnapshots(func(o int64) bool { return o > end }), l.syncDir())
}

// syncDir fsyncs the log's directory if it has unsynced changes. mu is held.
func (l *Log) syncDir() error {
	if l.dirChanges == l.dirChangesSynced {
		return nil
	}
	if err := l.fsys.SyncDir(l.dir); err != nil {
		return fmt.Errorf("sync directory %s: %w", l.dir, err)
	}
	l.dirChangesSynced = l.dirChanges
	return nil
}

// cut shortens a segment to size bytes. base is the offset of the first removed batch.
func (l *Log) cut(s *segment.Segment, size, base int64) error {
	copied, err := s.Log.Cut(size)
	if err != nil {
		return err
	}
	if copied {
		l.dirChanges++
		if err := l.syncDir(); err != nil {
			return err
		}
	}
	s.Size.Store(size)
	s.Reserved = 0
	if err := errors.Join(s.Offsets.Truncate(base), s.Times.Truncate(base), s.Txns.Truncate(base)); err != nil {
		return err
	}
	l.dirChanges++ // the transaction index may be a new file, and no other change may sync it before the close
	s.SetFileSize(size)
	if size == 0 {
		s.FirstTimestamp, s.SinceIndexed, s.MaxTimestamp = -1, 0, index.TimeEntry{Timestamp: -1, Offset: s.Base}
		return nil
	}
	_, err = s.EnsureScanned()
	return err
}

// TruncateFullyAndStartAt removes all records, and continues the log at offset.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	return l.runTruncation(func(view) error { return l.restartAt(offset, reasonOutOfRange) })
}

func (l *Log) restartAt(offset int64, reason string) error {
	l.reportRemoval(Removal{Kind: Truncation, From: l.LocalStartOffset(), To: l.published.end, Reason: reason})
	if err := l.markCut(); err != nil {
		return err
	}
	old := l.published.segments
	s := segment.New(l.files, l.dir, offset, l.env.Now().UnixMilli())
	l.start.Store(offset)
	l.highWatermark.Store(offset)
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), offset))
	l.publishRemoval(view{segments: []*segment.Segment{s}, end: offset})
	l.epochs.Clear()
	l.producers.Reset()
	l.snapshotOffset = -1
	l.updateFirstUnstable()
	if err := l.removeLast(old, -1); err != nil {
		return err
	}
	l.dirChanges++
	return errors.Join(s.Create(l.cfg.Load().SegmentLimits()), l.epochs.Flush(), l.syncDir())
}

// removeSegments renames the segments' files at once, and unlinks them after file.delete.delay.ms.
// mu and flushMu are held.
func (l *Log) removeSegments(segments []*segment.Segment) error {
	if len(segments) == 0 {
		return nil
	}
	l.dirChanges++
	for _, s := range segments {
		l.logger.Debug("Deleting segment", "partition", l.tp, "baseOffset", s.Base, "bytes", s.Size.Load())
		if err := errors.Join(s.Close(), s.MarkDeleted()); err != nil {
			return err
		}
		l.unsynced = slices.DeleteFunc(l.unsynced, func(u *segment.Segment) bool { return u == s })
	}
	segments = slices.Clone(segments)
	l.env.AfterFunc(l.cfg.Load().DeleteDelay, func() {
		for _, s := range segments {
			if err := s.RemoveMarked(); err != nil {
				l.logger.Warn("Cannot remove the files of a deleted segment; the next start will retry",
					"partition", l.tp, "error", err)
			}
		}
	})
	return nil
}

// removeSnapshots removes the producer snapshots whose offsets match.
func (l *Log) removeSnapshots(match func(offset int64) bool) error {
	for _, o := range slices.Clone(l.snapshots) {
		if !match(o) {
			continue
		}
		if err := l.removeSnapshot(o); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) unlinkSnapshot(offset int64) error {
	err := l.fsys.Remove(l.path(layout.OffsetName(offset, layout.SnapshotSuffix)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove producer snapshot: %w", err)
	}
	return nil
}

func (l *Log) removeSnapshot(offset int64) error {
	if err := l.unlinkSnapshot(offset); err != nil {
		return err
	}
	l.dirChanges++
	l.snapshots = slices.DeleteFunc(l.snapshots, func(o int64) bool { return o == offset })
	return nil
}
