package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// FileList are all files of a segment, the records first.
func (s *Segment) FileList() []*filecache.File {
	return []*filecache.File{&s.Log, &s.Offsets.File, &s.Times.File, &s.Txns.File}
}

// Rename gives all files another mark: that of the records first.
func (s *Segment) Rename(mark string) error {
	for _, f := range s.FileList() {
		if err := f.Rename(mark); err != nil {
			return err
		}
	}
	return nil
}

// Complete makes a cleaned segment durable, names included.
func (s *Segment) Complete() error {
	if err := errors.Join(s.Seal(), s.Sync()); err != nil {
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

// MarkDeleted gives the files another suffix, as those of a deleted segment have. Where transactions were aborted the records go for good
// first: if a crash brought them back alone, they would count as committed. (Other indexes are made again if they are missing.)
func (s *Segment) MarkDeleted() error {
	var errs []error
	for _, suffix := range []string{layout.LogSuffix, layout.OffsetIndexSuffix, layout.TimeIndexSuffix, layout.TxnIndexSuffix} {
		path := s.Path(suffix)
		if suffix == layout.TxnIndexSuffix && s.Txns.Any() {
			if err := s.Log.FS().SyncDir(s.Dir); err != nil {
				return fmt.Errorf("sync folder %s: %w", s.Dir, err)
			}
		}
		if err := s.Log.FS().Rename(path, path+layout.DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("mark %s as deleted: %w", path, err))
		}
	}
	return errors.Join(errs...)
}

// RemoveMarked removes the files of a deleted segment.
func (s *Segment) RemoveMarked() error {
	var errs []error
	for _, suffix := range []string{layout.LogSuffix, layout.OffsetIndexSuffix, layout.TimeIndexSuffix, layout.TxnIndexSuffix} {
		if err := s.Log.FS().Remove(s.Path(suffix) + layout.DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (s *Segment) ResetIndexes(cfg Limits) error {
	s.FirstTimestamp, s.SinceIndexed, s.MaxTimestamp = -1, 0, index.TimeEntry{Timestamp: -1, Offset: s.Base}
	s.Limit(cfg)
	return errors.Join(s.Offsets.Reset(), s.Times.ResetEntries(), s.Txns.Reset())
}
