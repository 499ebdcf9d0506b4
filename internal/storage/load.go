package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/latency"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

// LogOptions names a log and carries its checkpointed state.
type LogOptions struct {
	Dir            string // must exist
	TopicPartition TopicPartition
	TopicID        uuid.UUID // zero if unknown
	Config         LogConfig
	// Clean is set after a clean shutdown. Otherwise the log is recovered: everything from
	// RecoveryPoint on is verified, and truncated at the first invalid batch.
	Clean         bool
	RecoveryPoint int64
	StartOffset   int64 // from the checkpoint, or 0
	StartKnown    bool  // the checkpoint has an entry for the log
	// Gapless is set if every offset has a record, as in the metadata log. A gap between segments
	// then means that a crash lost files. Recovery drops the segments after the gap, unless the gap
	// is below CoveredTo, up to which snapshots hold the same data; then it drops those before it.
	Gapless   bool
	CoveredTo int64
	// Compacted is set if the cleaner has run, so gaps in the offsets are expected.
	Compacted bool
	// KeepIndexes leaves the active segment's indexes untrimmed at a clean close, as Kafka does for
	// the metadata log.
	KeepIndexes bool
	// Files is the cache of open files that logs share. If it is nil, the log gets its own.
	Files *filecache.Cache
	// FlushTimes, which may be nil, records the duration of flushes.
	FlushTimes *latency.Histogram
	// Producers, which may be nil, is charged for the log's producer state.
	Producers *producer.Ledger
	// ReadErrors, which may be nil, counts the reads that fail with an I/O error.
	ReadErrors *atomic.Int64
	// OnFailure is called once, under the log's lock, with the disk error that failed the log.
	OnFailure func(error)
	// OnDirty is called under the log's lock when FlushEpochs has something to write.
	OnDirty func(*Log)
	// OnCheckpointsStale must rewrite the directory's checkpoints, which no longer match the log,
	// for example after a truncation below the recovery point. It is called without Log.mu.
	OnCheckpointsStale func() error
	// OnRemoval is called under the log's lock when records are truncated or deleted.
	OnRemoval func(Removal)
}

// OpenLog opens the log in a directory, which may be empty. It fails with an I/O error, or with a
// *DamageError if data that should be durable is damaged.
func OpenLog(e env.Env, o LogOptions) (*Log, error) {
	l := &Log{
		env: e, fsys: e.FS(), files: o.Files, logger: e.Logger(),
		tp: o.TopicPartition, topicID: o.TopicID, dir: o.Dir, keepIndexes: o.KeepIndexes, gapless: o.Gapless,
		onFailure: o.OnFailure, onDirty: o.OnDirty, onCheckpointsStale: o.OnCheckpointsStale, onRemoval: o.OnRemoval,
		flushTimes: o.FlushTimes, readErrors: o.ReadErrors,
		producers: producer.NewState(o.Config.ProducerExpiry),
	}
	l.producers.Ledger = o.Producers
	if l.files == nil {
		l.files = filecache.New(l.fsys, 0)
	}
	cfg := o.Config // a copy, so that the log does not keep all of o alive
	l.cfg.Store(&cfg)
	l.firstUnstableOffset.Store(math.MaxInt64)
	l.cleanedOffset.Store(-1)
	l.copied.Store(-1)
	l.checkpointedRecoveryPoint.Store(o.RecoveryPoint)
	l.lastFlush = e.Now().UnixMilli()
	ld := loader{l: l, o: o, now: l.lastFlush, replayed: map[*segment.Segment]int64{}, recovered: math.MaxInt64}
	if err := ld.run(); err != nil {
		_ = ld.abandon()
		l.producers.Release()
		return nil, fmt.Errorf("load log of %s in %s: %w", o.TopicPartition, o.Dir, err)
	}
	return l, nil
}

// loader is Kafka's LogLoader: the state of OpenLog.
type loader struct {
	l                  *Log
	o                  LogOptions
	now                int64
	segments           []*segment.Segment
	end                int64
	replayed           map[*segment.Segment]int64 // the end offset of each segment that was replayed
	names              []string                   // the directory's files, sorted
	rebuildEpochs      bool                       // read all segments to rebuild the leader epochs
	checkpointedEpochs []checkpoint.EpochStart    // from the first recovered segment on
	cut                bool                       // recovery truncated a segment
	// firstRecovered is the base offset of the first recovered segment.
	recovered int64
}

func (ld *loader) run() error {
	l := ld.l
	var err error
	if err = ld.list(); err != nil {
		return err
	}
	l.epochs = checkpoint.NewLeaderEpochs(l.fsys, l.path(layout.LeaderEpochFile), false)
	if ld.has(layout.LeaderEpochFile) {
		if l.epochs, err = checkpoint.OpenLeaderEpochs(l.fsys, l.path(layout.LeaderEpochFile)); err != nil {
			l.logger.Warn("Rebuilding an unreadable leader epoch checkpoint from the log", "partition", l.tp, "error", err)
			l.epochs = checkpoint.NewLeaderEpochs(l.fsys, l.path(layout.LeaderEpochFile), true)
			ld.rebuildEpochs = true
		}
	} else { // a tiered log finds its remote segments by epoch
		ld.rebuildEpochs = ld.o.StartKnown && len(ld.segments) > 0 && ld.o.StartOffset < ld.segments[0].Base
	}
	l.start.Store(ld.o.StartOffset)
	if err := ld.loadSegments(); err != nil {
		return err
	}
	if err := ld.activate(); err != nil {
		return err
	}
	ld.setStart()
	l.epochs.TruncateEnd(ld.end)
	if !ld.o.Config.Provisional { // otherwise Claim does this
		l.epochs.TruncateStart(l.start.Load())
	}
	l.highWatermark.Store(max(l.start.Load(), ld.segments[0].Base))
	l.recoveryPoint.Store(min(ld.o.RecoveryPoint, ld.end))
	if ld.o.Clean {
		l.recoveryPoint.Store(ld.end)
	}
	l.publish(view{segments: ld.segments, size: ld.segments[len(ld.segments)-1].Size.Load(), end: ld.end})
	if err := ld.removeSnapshotsAbove(ld.end); err != nil {
		return err
	}
	if err := l.reloadProducers(ld.end); err != nil || ld.o.Clean {
		return err
	}
	l.recoveryRemovedData = ld.cut || l.dirChanges != l.dirChangesSynced || len(l.cutMarkers) > 0
	l.dirChanges++ // the previous process may have left unsynced changes
	for _, o := range l.snapshots {
		if o >= ld.recovered {
			l.unsyncedSnapshots = append(l.unsyncedSnapshots, o)
		}
	}
	return nil
}

// removeSnapshotsAbove removes the producer snapshots above end. If a crash brought one back, it
// would be mistaken for the state of records appended later.
func (ld *loader) removeSnapshotsAbove(end int64) error {
	above := func(o int64) bool { return o > end }
	if !slices.ContainsFunc(ld.l.snapshots, above) {
		return nil
	}
	if err := ld.markCut(); err != nil {
		return err
	}
	return ld.l.removeSnapshots(above)
}

// markCut calls Log.markCut, except after a clean shutdown, when only data below the log start
// offset is removed.
func (ld *loader) markCut() error {
	if ld.o.Clean {
		return nil
	}
	return ld.l.markCut()
}

func (ld *loader) abandon() error {
	var errs []error
	for _, s := range ld.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// list finds the segments, after completing the deletions and swaps that the previous process
// began.
func (ld *loader) list() error {
	l := ld.l
	entries, err := l.finishSwaps()
	if err != nil {
		return err
	}
	bases := map[int64]bool{}
	var indexes []string
	for _, e := range entries {
		if e.IsDir() {
			continue // even if its name looks like a segment's
		}
		name := e.Name()
		ld.names = append(ld.names, name)
		base, isLog := layout.ParseOffsetName(name, layout.LogSuffix)
		switch {
		case (strings.HasSuffix(name, layout.DeletedSuffix) || strings.HasSuffix(name, layout.TruncatedSuffix)) && !ld.o.Clean:
			l.cutMarkers = append(l.cutMarkers, name) // keep it until the removal is durable
		case strings.HasSuffix(name, layout.DeletedSuffix), strings.HasSuffix(name, layout.TruncatedSuffix):
			l.dirChanges++
			if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("remove %s: %w", name, err)
			}
		case isLog:
			bases[base] = true
		case strings.HasSuffix(name, layout.SnapshotSuffix):
			if offset, ok := layout.ParseOffsetName(name, layout.SnapshotSuffix); ok {
				l.snapshots = append(l.snapshots, offset) // sorted, because the names are
			}
		case layout.IsIndexName(name):
			indexes = append(indexes, name)
		}
	}
	if err := ld.removeOrphans(indexes, bases); err != nil {
		return err
	}
	for base := range bases {
		ld.segments = append(ld.segments, segment.New(l.files, l.dir, base, ld.now))
	}
	slices.SortFunc(ld.segments, func(a, b *segment.Segment) int {
		if a.Base < b.Base {
			return -1
		}
		return 1
	})
	return nil
}

// removeOrphans removes indexes whose segment is missing. It first makes the segment's removal
// durable; see Segment.MarkDeleted.
func (ld *loader) removeOrphans(indexes []string, bases map[int64]bool) error {
	l := ld.l
	indexes = slices.DeleteFunc(indexes, func(name string) bool {
		base, _ := layout.ParseOffsetName(strings.TrimSuffix(name, filepath.Ext(name))+layout.LogSuffix, layout.LogSuffix)
		return bases[base]
	})
	if len(indexes) == 0 {
		return nil
	}
	l.dirChanges++
	if err := l.syncDir(); err != nil {
		return err
	}
	l.dirChanges++
	for _, name := range indexes {
		l.logger.Warn("Deleting an index whose segment is missing; unless a crash preceded, check for lost records",
			"file", l.path(name))
		if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove orphaned index: %w", err)
		}
	}
	return nil
}

// has reports whether a file existed when the directory was listed.
func (ld *loader) has(name string) bool {
	_, ok := slices.BinarySearch(ld.names, name)
	return ok
}

// loadSegments opens all segments, and recovers those that reach past the recovery point.
func (ld *loader) loadSegments() error {
	l := ld.l
	for i := 0; i < len(ld.segments); i++ {
		s := ld.segments[i]
		info, err := l.fsys.Stat(s.Path(layout.LogSuffix))
		if err != nil {
			return err
		}
		s.SetFileSize(info.Size())
		s.CreatedMs = info.ModTime().UnixMilli()
		s.ModifiedMs = s.CreatedMs
		if !ld.needsRecovery(i) {
			if err := ld.openDurable(s); err != nil {
				return err
			}
			if s.Size.Load() == 0 {
				ld.warnOfGap(i, s.Base)
			}
			continue
		}
		l.logger.Debug("Recovering segment", "partition", l.tp, "baseOffset", s.Base)
		cut, err := ld.recover(i)
		if err != nil {
			return err
		}
		if i == len(ld.segments)-1 {
			break
		}
		next := ld.segments[i+1].Base
		if next < ld.replayed[s] {
			return &DamageError{
				File: ld.segments[i+1].Path(layout.LogSuffix), Position: 0,
				Problem: fmt.Sprintf("it starts at offset %d, but the previous segment ends at %d", next, ld.replayed[s]),
			}
		}
		switch follows := !cut && (next == ld.replayed[s] || !ld.o.Gapless); {
		case follows:
			ld.warnOfGap(i, ld.replayed[s])
		case ld.o.Gapless && next <= ld.o.CoveredTo:
			if err := ld.dropUpTo(i); err != nil {
				return err
			}
			i = -1
		default:
			return ld.dropAfter(i)
		}
	}
	return ld.dropEmptyTail()
}

// warnOfGap warns if segment i, which ends at end, is not followed directly by the next one.
func (ld *loader) warnOfGap(i int, end int64) {
	if i+1 < len(ld.segments) && ld.segments[i+1].Base > end && !ld.o.Compacted {
		ld.l.logger.Warn("Log has a gap; unless the topic was compacted, these records are lost", "partition", ld.l.tp,
			"fromOffset", end, "toOffset", ld.segments[i+1].Base-1, "file", ld.segments[i].Path(layout.LogSuffix))
	}
}

// dropEmptyTail removes empty last segments that do not start where their predecessor ends. A crash
// lost the predecessor's tail but kept the new file, and the log end offset would cover lost
// records. Before a non-empty segment, such a gap may come from compaction.
func (ld *loader) dropEmptyTail() error {
	for i := len(ld.segments) - 1; i > 0; i-- {
		s := ld.segments[i]
		end, recovered := ld.replayed[ld.segments[i-1]]
		if !recovered || end == s.Base || s.Size.Load() > 0 {
			return nil
		}
		if err := ld.dropAfter(i - 1); err != nil {
			return err
		}
	}
	return nil
}

// needsRecovery reports whether segment i may hold unsynced writes.
func (ld *loader) needsRecovery(i int) bool {
	if ld.o.Clean {
		return false
	}
	return i == len(ld.segments)-1 || ld.segments[i+1].Base > ld.o.RecoveryPoint
}

// activate makes the last segment the active one, creating it if necessary, and finds the log end
// offset.
func (ld *loader) activate() error {
	if len(ld.segments) == 0 {
		return ld.createFirstSegment()
	}
	s := ld.segments[len(ld.segments)-1]
	if err := ld.findEnd(s); err != nil {
		return err
	}
	if ld.o.StartOffset > ld.end { // a crash lost records that had been deleted anyway
		if err := ld.drop(ld.segments, "the log ends below its checkpointed start offset"); err != nil {
			return err
		}
		return ld.createFirstSegment()
	}
	s.Limit(ld.o.Config.SegmentLimits())
	return nil
}

// findEnd finds the log end offset. After a clean shutdown the recovery point is that offset,
// confirmed by a producer snapshot there, and the segment need not be read.
func (ld *loader) findEnd(s *segment.Segment) error {
	p := ld.o.RecoveryPoint
	switch end, replayed := ld.replayed[s]; {
	case replayed:
		ld.end = end
		return nil
	case s.Size.Load() == 0:
		ld.end = s.Base
		return nil
	case ld.o.Clean && p > s.Base && slices.Contains(ld.l.snapshots, p):
		ld.end = p
		return nil
	}
	var err error
	ld.end, err = s.EnsureScanned()
	return err
}

// createFirstSegment starts an empty log, and discards any epochs and producer snapshots left from
// deleted segments.
func (ld *loader) createFirstSegment() error {
	l := ld.l
	s := segment.New(l.files, l.dir, ld.o.StartOffset, ld.now)
	ld.segments, ld.end = []*segment.Segment{s}, ld.o.StartOffset
	l.dirChanges++
	l.epochs.Clear()
	l.snapshotOffset = -1
	return errors.Join(ld.removeSnapshotsAbove(-1), s.Create(ld.o.Config.SegmentLimits()))
}
