package storage

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// repairTail checks that the last segment of a cleanly closed log still ends where it did; an
// interrupted copy of the directory, for example, leaves it short. It truncates a partial batch, so
// that appends can follow, and reports whether the indexes must be rebuilt.
func (ld *loader) repairTail(s *segment.Segment) (bool, error) {
	l, size := ld.l, s.Size.Load()
	if s != ld.segments[len(ld.segments)-1] || ld.o.Gapless {
		return false, nil
	}
	end, err := ld.scanTail(s)
	damage, damaged := errors.AsType[*DamageError](err)
	if !damaged && (err != nil || end >= ld.o.RecoveryPoint) {
		return false, err
	}
	if damaged {
		if err := ld.cutTail(s, damage); err != nil {
			return false, err
		}
	}
	l.logger.Error("End of a log changed after its clean shutdown; check what modified the directory",
		"partition", l.tp, "file", s.Path(layout.LogSuffix), "logEndOffset", end,
		"logEndOffsetAtShutdown", ld.o.RecoveryPoint, "bytesCut", size-s.Size.Load())
	return true, errors.Join(ld.removeSnapshotsAbove(end), l.syncDir())
}

// scanTail reads the batch headers from the last offset index entry on, and returns the offset that
// follows the last whole batch.
func (ld *loader) scanTail(s *segment.Segment) (end int64, err error) {
	size := s.Size.Load()
	if size == 0 {
		return s.Base, nil
	}
	scan := func(from int64) error {
		end = s.Base
		return s.Scan(from, size, func(h record.Batch, _ int64) bool {
			end = h.NextOffset()
			return true
		})
	}
	if from := ld.lastIndexedPosition(s); from > 0 && scan(from) == nil && end > s.Base && end >= ld.o.RecoveryPoint {
		return end, nil
	}
	err = scan(0) // the index itself may be wrong
	return end, err
}

// lastIndexedPosition returns the position in the last entry of a trimmed offset index, or 0 if it
// cannot be read.
func (ld *loader) lastIndexedPosition(s *segment.Segment) int64 {
	var entry [index.OffsetEntrySize]byte
	info, err := ld.l.fsys.Stat(s.Path(layout.OffsetIndexSuffix))
	if err != nil || info.Size() < index.OffsetEntrySize {
		return 0
	}
	read := func(f *filecache.Handle) error { return segment.ReadAt(f, entry[:], info.Size()-index.OffsetEntrySize) }
	if s.Offsets.File.Use(read) != nil {
		return 0
	}
	return int64(binary.BigEndian.Uint32(entry[4:]))
}

// cutTail saves a copy of the segment and truncates it at the damage.
func (ld *loader) cutTail(s *segment.Segment, damage *DamageError) error {
	if h, err := s.FrameAt(damage.Position); err != nil {
		return err
	} else if segment.HasUnknownMagic(h) { // a clean shutdown leaves no torn write
		return s.UnknownMagicError(h, damage.Position)
	}
	if err := ld.saveCopy(s); err != nil {
		return err
	}
	if _, err := s.Log.Cut(damage.Position); err != nil {
		return err
	}
	s.SetFileSize(damage.Position)
	return nil
}

// saveCopy durably copies the records of a segment to a file beside it.
func (ld *loader) saveCopy(s *segment.Segment) error {
	l, path := ld.l, fmt.Sprintf("%s.%d%s", s.Path(layout.LogSuffix), ld.now, layout.SavedSuffix)
	err := s.Log.Use(func(f *filecache.Handle) error {
		size, err := f.Size()
		if err != nil {
			return err
		}
		saved, err := filecache.CopyFile(l.fsys, f, path, size)
		if err != nil {
			return errors.Join(err, l.fsys.Remove(path))
		}
		return saved.Close()
	})
	if err != nil {
		return fmt.Errorf("save a copy of %s: %w", s.Path(layout.LogSuffix), err)
	}
	l.logger.Warn("Saved a copy of a damaged segment; remove it when it is no longer needed", "file", path)
	l.dirChanges++
	return l.syncDir()
}
