package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// openSound opens a segment that is durable. Nothing of it is read but aborted transactions and the tail of the last one. Its indexes are made again if they are
// missing.
func (ld *loading) openSound(s *segment.Segment) error {
	repaired, err := ld.repairTail(s)
	if err != nil {
		return err
	}
	why := ""
	switch {
	case repaired:
		why = "The last segment does not end as it did at shutdown; rebuilding its indexes"
	case ld.reread:
		why = "Reading a segment again"
	case !ld.has(layout.OffsetName(s.Base, layout.OffsetIndexSuffix)) || !ld.has(layout.OffsetName(s.Base, layout.TimeIndexSuffix)):
		why = "Could not find an index file of a segment; rebuilding its indexes"
	case ld.has(layout.OffsetName(s.Base, layout.TxnIndexSuffix)):
		err := s.Txns.Load()
		var damage *DamageError
		if err != nil && !errors.As(err, &damage) {
			return err
		}
		if err != nil {
			why = "A transaction index is damaged; rebuilding the indexes of its segment"
		}
	}
	if why == "" {
		return nil
	}
	ld.l.logger.Warn(why, "file", s.Path(layout.LogSuffix))
	return ld.rebuild(s)
}

// rebuild makes the indexes of a durable segment again, as far as it can be read. Damage stays where it is: who reads it is told. The new
// files take their names when they are complete and durable: the next life does not look at them, and without an index would give wrong
// answers, showing what was aborted.
func (ld *loading) rebuild(s *segment.Segment) error {
	l := ld.l
	indexes := s.FileList()[1:]
	for _, f := range indexes {
		f.SetMark(layout.CleanedSuffix)
	}
	valid, err := ld.reindex(s)
	var damage *DamageError
	if err != nil && !errors.As(err, &damage) {
		return err
	}
	switch {
	case err == nil:
	case s == ld.segments[len(ld.segments)-1]:
		return err // nobody knows where the log ends
	default:
		l.logger.Error("A segment that counts as sound is damaged", "file", damage.File, "position", damage.Position, "problem", damage.Problem, "size", s.Size.Load(), "readable", valid)
	}
	s.Known = true
	if err := errors.Join(s.Seal(), s.SyncIndexes()); err != nil {
		return err
	}
	l.names++
	if !s.Txns.Any() {
		if err := l.fsys.Remove(s.Path(layout.TxnIndexSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove transaction index: %w", err)
		}
	} else if err := errors.Join(s.Txns.File.Rename(""), l.syncNames()); err != nil { // first, since nobody would miss it
		return err
	}
	for _, f := range indexes {
		if err := f.Rename(""); err != nil {
			return err
		}
	}
	l.names++
	return l.syncNames()
}

// reindex reads a segment into new indexes, up to the first batch that is not sound.
func (ld *loading) reindex(s *segment.Segment) (valid int64, err error) {
	if err := s.ResetIndexes(ld.o.Config.SegmentLimits()); err != nil {
		return 0, err
	}
	if err := ld.preloadProducers(s); err != nil {
		return 0, err
	}
	f, err := s.Log.Acquire()
	if err != nil {
		return 0, err
	}
	defer f.Unpin()
	return ld.replay(s, f, s.Size.Load())
}

// dropAfter removes the segments behind one that was cut: what they hold does not follow on it.
func (ld *loading) dropAfter(i int) error {
	dropped := ld.segments[i+1:]
	ld.segments = ld.segments[:i+1]
	return ld.drop(dropped, "Deleting a segment because what is before it was cut or is missing")
}

// dropUpTo removes the segments up to one behind which something is missing: they were about to be removed too.
func (ld *loading) dropUpTo(i int) error {
	dropped := ld.segments[:i+1]
	ld.segments = ld.segments[i+1:]
	return ld.drop(dropped, "Deleting a segment because what is behind it is missing, and all of it is kept elsewhere")
}

// drop removes files at once.
func (ld *loading) drop(segments []*segment.Segment, why string) error {
	l := ld.l
	if len(segments) == 0 {
		return nil
	}
	if err := ld.markCut(); err != nil {
		return err
	}
	for _, s := range segments {
		l.logger.Warn(why, "file", s.Path(layout.LogSuffix))
		l.names++
		l.unsynced = slices.DeleteFunc(l.unsynced, func(u *segment.Segment) bool { return u == s })
		if err := errors.Join(s.Close(), s.MarkDeleted(), s.RemoveMarked()); err != nil {
			return err
		}
	}
	return nil
}

// recover reads a whole segment, cuts off what is not sound, and makes its indexes again. cut says that something was cut off.
func (ld *loading) recover(i int) (cut bool, err error) {
	l, s := ld.l, ld.segments[i]
	ld.recovered = min(ld.recovered, s.Base)
	fileSize := s.Size.Load()
	ld.noted = append(ld.noted, l.epochs.TruncateEnd(s.Base)...)
	valid, err := ld.reindex(s)
	var damage *DamageError
	if err != nil && !errors.As(err, &damage) {
		return false, err
	}
	if valid < fileSize {
		if err := ld.protectUnknownFormat(i, valid); err != nil {
			return false, err
		}
		if err := ld.protectMetadata(i, valid); err != nil {
			return false, err
		}
		cut, ld.cut = true, true
		l.logger.Warn(fmt.Sprintf("Found invalid messages in log segment %s at byte offset %d: discarding the %d bytes from there on", s.Path(layout.LogSuffix), valid, fileSize-valid), "problem", err)
		err := ld.markCut()
		if err == nil {
			err = ld.dropBehindCut(i)
		}
		if err != nil {
			return false, err
		}
		if err := s.Log.Use(func(f *filecache.Handle) error { return f.Truncate(valid) }); err != nil {
			return false, fmt.Errorf("truncate %s: %w", s.Path(layout.LogSuffix), err)
		}
	}
	s.Size.Store(valid)
	s.Known = true
	if valid > 0 { // the life before may have reserved room behind that, which nobody sees
		s.Reserved = valid + 1
	}
	l.unsynced = append(l.unsynced, s)
	return cut, s.Seal()
}

// dropBehindCut removes the segments behind one that is about to be cut, for good: if they came back they would not look as if
// anything were missing before them.
func (ld *loading) dropBehindCut(i int) error {
	if i == len(ld.segments)-1 || ld.o.Gapless && ld.segments[i+1].Base <= ld.o.CoveredTo {
		return nil
	}
	return errors.Join(ld.dropAfter(i), ld.l.syncNames())
}

// replay reads the batches of a segment into its indexes, the leader epochs and the producer state, up to the first that is not
// sound, and returns where that begins.
func (ld *loading) replay(s *segment.Segment, f env.File, size int64) (int64, error) {
	last := s.Base - 1
	valid := int64(0)
	var inner error
	buf := env.NewBuffer(64 << 10)
	defer func() { buf.Release() }()
	err := segment.ScanFile(f, 0, size, func(h record.Batch, p int64) bool {
		n := h.Length()
		if n > len(buf.B) {
			buf.Release()
			buf = env.NewBuffer(n)
		}
		b := record.Batch(buf.B[:n])
		if _, err := f.ReadAt(b, p); err != nil && !errors.Is(err, io.EOF) {
			inner = err
			return false
		}
		problem := segment.Unsound(b, last)
		if problem == "" && b.BaseOffset() > last+1 && segment.MayHaveTornOffset(p) {
			if next := ld.offsetBehind(s, f, p+int64(n), size); next > last && next <= b.LastOffset() {
				problem = fmt.Sprintf("a batch with offsets %d to %d behind offset %d and before offset %d", b.BaseOffset(), b.LastOffset(), last, next)
			}
		}
		if problem != "" {
			inner = &DamageError{File: f.Name(), Position: p, Problem: problem}
			return false
		}
		ld.replayEpoch(b, last+1)
		if inner = ld.replayBatch(s, b, p); inner != nil {
			return false
		}
		last, valid = b.LastOffset(), p+int64(n)
		return true
	})
	if inner != nil {
		err = inner
	}
	ld.replayed[s] = last + 1
	return valid, err
}

// offsetBehind is the offset with which the batch at a position begins, or else the next segment; -1 if there is none.
func (ld *loading) offsetBehind(s *segment.Segment, f env.File, position, size int64) int64 {
	next := int64(-1)
	if position < size {
		_ = segment.ScanFile(f, position, size, func(h record.Batch, _ int64) bool { // what is wrong there is found next
			next = h.BaseOffset()
			return false
		})
	} else if i := slices.Index(ld.segments, s); i >= 0 && i+1 < len(ld.segments) {
		next = ld.segments[i+1].Base
	}
	return next
}

// replayEpoch notes the leader epoch of a batch if it is a new one. It begins with the batch, or where the checkpoint says if nothing is
// left from there on: compaction may have taken its first batches, and all of the epochs before it.
func (ld *loading) replayEpoch(b record.Batch, from int64) {
	epoch, start := b.LeaderEpoch(), b.BaseOffset()
	if epoch < 0 || epoch <= ld.l.epochs.Latest() {
		return
	}
	var gone []checkpoint.EpochStart
	for _, e := range ld.noted {
		switch {
		case e.Start < from || e.Start >= start:
		case e.Epoch == epoch:
			start = e.Start
		case e.Epoch > ld.l.epochs.Latest() && e.Epoch < epoch:
			gone = append(gone, e)
		}
	}
	slices.SortFunc(gone, func(a, b checkpoint.EpochStart) int { return int(a.Epoch) - int(b.Epoch) })
	for _, e := range gone {
		ld.l.epochs.Assign(e.Epoch, e.Start)
	}
	ld.l.epochs.Assign(epoch, start)
}

func (ld *loading) replayBatch(s *segment.Segment, b record.Batch, position int64) error {
	l := ld.l
	if err := s.Note(b, position, ld.o.Config.IndexInterval); err != nil {
		return err
	}
	marker, err := producer.MarkerOf(b)
	if err != nil {
		return &DamageError{File: s.Path(layout.LogSuffix), Position: position, Problem: err.Error()}
	}
	l.producers.Update(b, marker)
	if n := len(l.producers.Ended); marker != nil && n > 0 {
		if t := l.producers.Ended[n-1]; t.Aborted && t.Marker == b.LastOffset() {
			return s.Txns.Append(index.TxnEntry{ProducerID: t.ProducerID, First: t.FirstOffset, Last: t.Marker, LastStable: l.producers.StableAfter(t)})
		}
	}
	return nil
}
