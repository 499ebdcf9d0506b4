package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// FileList returns the segment's files, the records file first.
func (s *Segment) FileList() []*filecache.File {
	return []*filecache.File{&s.Log, &s.Offsets.File, &s.Times.File, &s.Txns.File}
}

// Rename renames all files so that they have mark, such as .swap, as their extra suffix; "" removes
// the extra suffix. The records file is renamed first.
func (s *Segment) Rename(mark string) error {
	for _, f := range s.FileList() {
		if err := f.Rename(mark); err != nil {
			return err
		}
	}
	return nil
}

// Complete finishes a segment that compaction has written: it seals the segment, and syncs its
// files and their directory.
func (s *Segment) Complete() error {
	if err := errors.Join(s.SealAndTrim(), s.Sync()); err != nil {
		return err
	}
	return s.Log.FS().SyncDir(s.Dir)
}

// Remove closes a segment that does not belong to the log, and removes its files.
func (s *Segment) Remove() error {
	errs := []error{s.Close()}
	for _, f := range s.FileList() {
		if err := s.Log.FS().Remove(f.Path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// MarkDeleted adds the suffix .deleted to the names of the files. If the segment has aborted
// transactions, the rename of the records file is made durable before the transaction index is
// renamed. Otherwise a crash could bring the records back without that index, and the aborted
// records would count as committed. The other indexes need no such care, because a start rebuilds
// them if they are missing.
func (s *Segment) MarkDeleted() error {
	var errs []error
	for _, suffix := range []string{layout.LogSuffix, layout.OffsetIndexSuffix, layout.TimeIndexSuffix, layout.TxnIndexSuffix} {
		path := s.Path(suffix)
		if suffix == layout.TxnIndexSuffix && s.Txns.Any() {
			if err := s.Log.FS().SyncDir(s.Dir); err != nil {
				return fmt.Errorf("sync directory %s: %w", s.Dir, err)
			}
		}
		if err := s.Log.FS().Rename(path, path+layout.DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("mark %s as deleted: %w", path, err))
		}
	}
	return errors.Join(errs...)
}

// RemoveMarked removes the files that MarkDeleted has renamed.
func (s *Segment) RemoveMarked() error {
	var errs []error
	for _, suffix := range []string{layout.LogSuffix, layout.OffsetIndexSuffix, layout.TimeIndexSuffix, layout.TxnIndexSuffix} {
		if err := s.Log.FS().Remove(s.Path(suffix) + layout.DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// ResetIndexes empties the indexes before a rebuild.
func (s *Segment) ResetIndexes(cfg Limits) error {
	s.FirstTimestamp, s.SinceIndexed, s.MaxTimestamp = -1, 0, index.TimeEntry{Timestamp: -1, Offset: s.Base}
	s.Limit(cfg)
	return errors.Join(s.Offsets.Reset(), s.Times.ResetEntries(), s.Txns.Reset())
}
