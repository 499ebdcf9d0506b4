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

// LogOptions say what log to open and what is known of its last life.
type LogOptions struct {
	Dir            string // must exist
	TopicPartition TopicPartition
	TopicID        uuid.UUID // zero: not known
	Config         LogConfig
	// Clean says that the log was shut down in order: everything in it is as it was meant. Else everything from RecoveryPoint on is
	// read and checked, and what is not whole is cut off.
	Clean         bool
	RecoveryPoint int64
	StartOffset   int64 // of the checkpoint; 0 if there is none
	StartKnown    bool  // the checkpoint has an entry for the log
	// Gapless says that every offset has a record, as in a log that was never compacted and has one writer. Where one segment does
	// not end where the next begins, files were lost in a crash: what lies behind goes, or, where the gap lies below CoveredTo, what
	// lies before. Everything below CoveredTo is kept elsewhere too.
	Gapless   bool
	CoveredTo int64
	// Compacted says that offsets may be without records for a good reason.
	Compacted bool
	// KeepIndexes: see Log.
	KeepIndexes bool
	// Files are shared with other logs; nil: the log has a bound of its own.
	Files *filecache.Cache
	// FlushTimes, which may be nil, counts how long flushes take.
	FlushTimes *latency.Histogram
	// Producers, which may be nil, is charged for the log's producer state.
	Producers *producer.Ledger
	// ReadErrors, which may be nil, counts the reads that fail with an I/O error.
	ReadErrors *atomic.Int64
	// OnFailure is told once of an error of the disk, under the log's lock; OnDirty that FlushEpochs has something to do.
	OnFailure func(error)
	OnDirty   func(*Log)
	// OnRetreat is called before a truncation returns that has cut the log below the recovery point that was noted last, or below its
	// start: both have to be noted again.
	OnRetreat func() error
}

// OpenLog opens the log in a folder, which may be empty. Errors are those of the disk, and *DamageError where a log that counts as
// sound is not.
func OpenLog(e env.Env, o LogOptions) (*Log, error) {
	l := &Log{
		env: e, fsys: e.FS(), files: o.Files, tp: o.TopicPartition, topicID: o.TopicID, logger: e.Logger(), keepIndexes: o.KeepIndexes, gapless: o.Gapless,
		onFailure: o.OnFailure, onDirty: o.OnDirty, flushTimes: o.FlushTimes, readErrors: o.ReadErrors, onRetreat: o.OnRetreat, dir: o.Dir, producers: producer.NewState(o.Config.ProducerExpiry),
	}
	l.producers.Ledger = o.Producers
	if l.files == nil {
		l.files = filecache.New(l.fsys, 0)
	}
	cfg := o.Config // not all of o is kept
	l.cfg.Store(&cfg)
	l.undecided.Store(math.MaxInt64)
	l.cleaned.Store(-1)
	l.copied.Store(-1)
	l.noted.Store(o.RecoveryPoint)
	l.lastFlush = e.Now().UnixMilli()
	ld := loading{l: l, o: o, now: l.lastFlush, replayed: map[*segment.Segment]int64{}, recovered: math.MaxInt64}
	if err := ld.run(); err != nil {
		_ = ld.abandon()
		l.producers.Release()
		return nil, fmt.Errorf("load log of %s in %s: %w", o.TopicPartition, o.Dir, err)
	}
	return l, nil
}

// loading is a log being opened.
type loading struct {
	l        *Log
	o        LogOptions
	now      int64
	segments []*segment.Segment
	end      int64
	replayed map[*segment.Segment]int64 // where the recovered segments end
	names    []string                   // of the files, sorted
	reread   bool                       // all segments are read, for the leader epochs
	noted    []checkpoint.EpochStart    // the leader epochs of the checkpoint, from the first recovered segment on
	cut      bool                       // something at the end of a segment was not sound
	// recovered is where the first segment begins that is recovered
	recovered int64
}

func (ld *loading) run() error {
	l := ld.l
	var err error
	if err = ld.list(); err != nil {
		return err
	}
	l.epochs = checkpoint.NewLeaderEpochs(l.fsys, l.path(layout.LeaderEpochFile), false)
	if ld.has(layout.LeaderEpochFile) {
		if l.epochs, err = checkpoint.OpenLeaderEpochs(l.fsys, l.path(layout.LeaderEpochFile)); err != nil {
			l.logger.Warn("The leader epochs are unreadable and are read from the log again", "partition", l.tp, "err", err)
			l.epochs = checkpoint.NewLeaderEpochs(l.fsys, l.path(layout.LeaderEpochFile), true)
			ld.reread = true
		}
	} else { // a tiered log finds its remote segments by epoch
		ld.reread = ld.o.StartKnown && len(ld.segments) > 0 && ld.o.StartOffset < ld.segments[0].Base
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
	if !ld.o.Config.Provisional { // else see claim
		l.epochs.TruncateStart(l.start.Load())
	}
	l.high.Store(max(l.start.Load(), ld.segments[0].Base))
	l.recoveryPoint.Store(min(ld.o.RecoveryPoint, ld.end))
	if ld.o.Clean {
		l.recoveryPoint.Store(ld.end)
	}
	l.publish(view{segments: ld.segments, size: ld.segments[len(ld.segments)-1].Size.Load(), end: ld.end})
	if err := ld.removeSnapshotsBehind(ld.end); err != nil {
		return err
	}
	if err := l.reloadProducers(ld.end); err != nil || ld.o.Clean {
		return err
	}
	l.altered = ld.cut || l.names != l.synced || len(l.remains) > 0
	l.names++ // those that the life before has changed may not be durable either
	for _, o := range l.snapshots {
		if o >= ld.recovered {
			l.doubtful = append(l.doubtful, o)
		}
	}
	return nil
}

// removeSnapshotsBehind removes producer snapshots above an offset. One that came back would be taken for what is appended next.
func (ld *loading) removeSnapshotsBehind(end int64) error {
	behind := func(o int64) bool { return o > end }
	if !slices.ContainsFunc(ld.l.snapshots, behind) {
		return nil
	}
	if err := ld.markCut(); err != nil {
		return err
	}
	return ld.l.removeSnapshots(behind)
}

// markCut is that of the log. After a stop in order nothing is cut off but what lies below the start.
func (ld *loading) markCut() error {
	if ld.o.Clean {
		return nil
	}
	return ld.l.markCut()
}

func (ld *loading) abandon() error {
	var errs []error
	for _, s := range ld.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// list finds the segments, removes what a life before was about to remove, and finishes swaps that were decided.
func (ld *loading) list() error {
	l := ld.l
	entries, err := l.finishSwaps()
	if err != nil {
		return err
	}
	bases := map[int64]bool{}
	var indexes []string
	for _, e := range entries {
		if e.IsDir() {
			continue // whatever its name is
		}
		name := e.Name()
		ld.names = append(ld.names, name)
		base, isLog := layout.ParseOffsetName(name, layout.LogSuffix)
		switch {
		case (strings.HasSuffix(name, layout.DeletedSuffix) || strings.HasSuffix(name, layout.TruncatedSuffix)) && !ld.o.Clean:
			l.remains = append(l.remains, name) // for the next life, if this one ends before what was removed is gone for good
		case strings.HasSuffix(name, layout.DeletedSuffix), strings.HasSuffix(name, layout.TruncatedSuffix):
			l.names++
			if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) { // the life before may just have done it
				return fmt.Errorf("remove %s: %w", name, err)
			}
		case isLog:
			bases[base] = true
		case strings.HasSuffix(name, layout.SnapshotSuffix):
			if offset, ok := layout.ParseOffsetName(name, layout.SnapshotSuffix); ok {
				l.snapshots = append(l.snapshots, offset) // sorted, as names are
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

// removeOrphans removes indexes without records. Those have to be gone for good before: see markDeleted.
func (ld *loading) removeOrphans(indexes []string, bases map[int64]bool) error {
	l := ld.l
	indexes = slices.DeleteFunc(indexes, func(name string) bool {
		base, _ := layout.ParseOffsetName(strings.TrimSuffix(name, filepath.Ext(name))+layout.LogSuffix, layout.LogSuffix)
		return bases[base]
	})
	if len(indexes) == 0 {
		return nil
	}
	l.names++
	if err := l.syncNames(); err != nil {
		return err
	}
	l.names++
	for _, name := range indexes {
		l.logger.Warn("Found an orphaned index file, whose segment does not exist", "file", l.path(name))
		if err := l.fsys.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) { // the life before may just have done it
			return fmt.Errorf("remove orphaned index: %w", err)
		}
	}
	return nil
}

// has says that a file was there when the folder was listed.
func (ld *loading) has(name string) bool {
	_, ok := slices.BinarySearch(ld.names, name)
	return ok
}

// loadSegments opens all segments; those that may have been written to since the recovery point are recovered.
func (ld *loading) loadSegments() error {
	l := ld.l
	unflushed := 0
	for i := range ld.segments {
		if ld.needsRecovery(i) {
			unflushed++
		}
	}
	recovered := 0
	for i := 0; i < len(ld.segments); i++ {
		s := ld.segments[i]
		info, err := l.fsys.Stat(s.Path(layout.LogSuffix))
		if err != nil {
			return err
		}
		s.Found(info.Size())
		s.CreatedMs = info.ModTime().UnixMilli()
		s.ModifiedMs = s.CreatedMs
		if !ld.needsRecovery(i) {
			if err := ld.openSound(s); err != nil {
				return err
			}
			if s.Size.Load() == 0 {
				ld.noteHole(i, s.Base)
			}
			continue
		}
		l.logger.Info(fmt.Sprintf("Recovering unflushed segment %d. %d/%d recovered for %s.", s.Base, recovered, unflushed, l.tp))
		recovered++
		cut, err := ld.recover(i)
		if err != nil {
			return err
		}
		if i == len(ld.segments)-1 {
			break
		}
		next := ld.segments[i+1].Base
		if next < ld.replayed[s] {
			return &DamageError{File: ld.segments[i+1].Path(layout.LogSuffix), Position: 0, Problem: fmt.Sprintf("begins at offset %d, but the segment before it ends at %d", next, ld.replayed[s])}
		}
		switch follows := !cut && (next == ld.replayed[s] || !ld.o.Gapless); {
		case follows:
			ld.noteHole(i, ld.replayed[s])
		case ld.o.Gapless && next <= ld.o.CoveredTo:
			if err := ld.dropUpTo(i); err != nil {
				return err
			}
			i = -1
		default:
			return ld.dropAfter(i)
		}
	}
	return ld.dropHollow()
}

// noteHole says that records are missing between the end of segment i and the next one, if they are.
func (ld *loading) noteHole(i int, end int64) {
	if i+1 < len(ld.segments) && ld.segments[i+1].Base > end && !ld.o.Compacted {
		ld.l.logger.Warn(fmt.Sprintf("There are no records from offset %d to %d of %s: they were compacted, or are lost", end, ld.segments[i+1].Base-1, ld.l.tp),
			"file", ld.segments[i].Path(layout.LogSuffix))
	}
}

// dropHollow removes segments at the end that hold nothing and do not begin where the one before them ends: a crash has taken the
// end of that one, but not the name of the next. The log would seem to reach to offsets whose records are lost. (Where the next one
// holds something, compaction may have made the gap.)
func (ld *loading) dropHollow() error {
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

// needsRecovery says whether segment i holds something that may not be what was written.
func (ld *loading) needsRecovery(i int) bool {
	if ld.o.Clean {
		return false
	}
	return i == len(ld.segments)-1 || ld.segments[i+1].Base > ld.o.RecoveryPoint
}

// activate makes the last segment, or a first one, the one that is written to, and finds the end of the log.
func (ld *loading) activate() error {
	l := ld.l
	if len(ld.segments) == 0 {
		return ld.begin()
	}
	s := ld.segments[len(ld.segments)-1]
	if err := ld.findEnd(s); err != nil {
		return err
	}
	if ld.o.StartOffset > ld.end { // the log was deleted up to a point that was not kept
		l.logger.Warn("The log ends below its start offset; it begins anew there", "partition", l.tp, "end", ld.end, "start", ld.o.StartOffset)
		if err := ld.drop(ld.segments, "Deleting a segment below the start offset"); err != nil {
			return err
		}
		return ld.begin()
	}
	s.Limit(ld.o.Config.SegmentLimits())
	return nil
}

// findEnd finds the end of the log in its last segment. A stop in order has noted it, with a producer snapshot there: then nothing
// needs to be read beyond what repairTail has looked at.
func (ld *loading) findEnd(s *segment.Segment) error {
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
	ld.end, err = s.Ensure()
	return err
}

// begin makes an empty log. What is left of an older one, of which all segments are gone, says nothing about it.
func (ld *loading) begin() error {
	l := ld.l
	s := segment.New(l.files, l.dir, ld.o.StartOffset, ld.now)
	ld.segments, ld.end = []*segment.Segment{s}, ld.o.StartOffset
	l.names++
	l.epochs.Clear()
	l.snapshotted = -1
	return errors.Join(ld.removeSnapshotsBehind(-1), s.Create(ld.o.Config.SegmentLimits()))
}
