package aside

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// State says what is known about a Segment.
type State int

const (
	// Waiting means that the log's high watermark has not reached the end of the segment.
	Waiting State = iota
	// Kept means that the segment stays until an operator removes it.
	Kept
	// Gone means that the file no longer exists.
	Gone
)

// Segment is a file that recovery has set aside.
type Segment struct {
	Path  string
	State State
	// Reason says why the segment is Kept.
	Reason string

	isSurveyed bool
	validBytes int64 // of the leading batches that are intact
	endOffset  int64 // the offset after them
}

// Settle removes the file if the log holds all its batches as committed records, and updates State.
func (s *Segment) Settle(fsys env.FS, log *storage.Log) {
	f, err := fsys.Open(s.Path, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		s.State = Gone
		return
	}
	if err == nil {
		err = errors.Join(s.removeIfHeld(fsys, f, log), f.Close())
	}
	if err != nil && !log.Unusable() {
		s.State, s.Reason = Kept, err.Error()
	}
}

func (s *Segment) removeIfHeld(fsys env.FS, f env.File, log *storage.Log) error {
	if s.State == Kept {
		return nil
	}
	if !s.isSurveyed {
		if err := s.survey(f); err != nil {
			return err
		}
	}
	if log.HighWatermark() < s.endOffset {
		return nil
	}
	if err := compare(f, s.validBytes, log); err != nil {
		return err
	}
	if err := log.Flush(); err != nil { // or the next power cut could take both copies
		return err
	}
	if log.Unusable() { // then it has not been flushed
		return nil
	}
	if err := Remove(fsys, s.Path); err != nil {
		return err
	}
	s.State = Gone
	return nil
}

// Remove durably removes such a file, if it exists.
func Remove(fsys env.FS, path string) error {
	if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// survey finds the end of the intact batches. It fails if more than one torn batch follows them.
func (s *Segment) survey(f env.File) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	err = segment.ScanBatches(f, size, func(b record.Batch, position int64) bool {
		if segment.BatchProblem(b, s.endOffset-1) != "" {
			return false
		}
		s.validBytes, s.endOffset = position+int64(len(b)), b.NextOffset()
		return true
	})
	if _, isDamage := errors.AsType[*storage.DamageError](err); err != nil && !isDamage {
		return err
	}
	s.isSurveyed = true
	return segment.CheckTornEnd(f, s.validBytes, size)
}
