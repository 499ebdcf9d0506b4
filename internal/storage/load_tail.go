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

// repairTail checks that the last segment of a cleanly closed log still ends where it did at the
// shutdown. It may not, for example after an interrupted copy of the directory. If the segment now
// ends in a partial batch, repairTail truncates that batch, so that appends can follow. If changed
// is true, the segment's indexes must be rebuilt. For any segment but the last, repairTail does
// nothing.
func (ld *loader) repairTail(s *segment.Segment) (changed bool, err error) {
	l, size := ld.l, s.Size.Load()
	if s != ld.segments[len(ld.segments)-1] || ld.opts.Gapless {
		return false, nil
	}
	end, err := ld.scanTail(s)
	damage, damaged := errors.AsType[*DamageError](err)
	if !damaged && (err != nil || end >= ld.opts.RecoveryPoint) {
		return false, err
	}
	if damaged {
		if err := ld.cutTail(s, damage); err != nil {
			return false, err
		}
	}
	l.logger.Error("End of a log changed after its clean shutdown; check what modified the directory",
		"partition", l.tp, "file", s.Path(layout.LogSuffix), "logEndOffset", end,
		"logEndOffsetAtShutdown", ld.opts.RecoveryPoint, "bytesCut", size-s.Size.Load())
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
	if from := ld.lastIndexedPosition(s); from > 0 && scan(from) == nil && end > s.Base && end >= ld.opts.RecoveryPoint {
		return end, nil
	}
	// The index is missing or may itself be wrong, so scan the whole segment.
	err = scan(0)
	return end, err
}

// lastIndexedPosition returns the file position in the last entry of the segment's offset index, or
// 0 if the index cannot be read. After a clean shutdown the index has no preallocated space, so its
// last bytes are that entry.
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
	return int64(binary.BigEndian.Uint32(entry[4:])) // the position follows a 4-byte relative offset
}

// cutTail saves a copy of the segment and truncates it at the damage.
func (ld *loader) cutTail(s *segment.Segment, damage *DamageError) error {
	if h, err := s.FrameAt(damage.Position); err != nil {
		return err
	} else if segment.HasUnknownMagic(h) {
		// A clean shutdown leaves no torn write, so this batch comes from a newer version. Keep it.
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

// saveCopy durably copies a segment's records file to a file in the same directory, so that an
// operator can inspect what recovery is about to truncate.
func (ld *loader) saveCopy(s *segment.Segment) error {
	l, path := ld.l, fmt.Sprintf("%s.%d%s", s.Path(layout.LogSuffix), ld.nowMs, layout.SavedSuffix)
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
	l.hasSavedFiles.Store(true)
	l.logger.Warn("Saved a copy of a damaged segment; keep it until the partition is in sync with another broker, or you have read it with ottla dump-log", "file", path)
	l.flushing.dirChanges++
	return l.syncDir()
}
