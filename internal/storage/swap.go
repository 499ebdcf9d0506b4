package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// ErrCleaningAborted says that a log was changed while it was being cleaned, so that what was found out about it is not worth
// anything any more.
var ErrCleaningAborted = errors.New("the cleaning of the log was aborted")

// NewCleanedSegment names the files of a segment that takes the place of others once it is complete.
func (l *Log) NewCleanedSegment(base, createdMs int64) *segment.Segment {
	s := segment.New(l.files, l.dir, base, createdMs)
	for _, f := range s.FileList() {
		f.SetMark(layout.CleanedSuffix)
	}
	return s
}

// ReplaceSegments puts a complete cleaned segment in the place of those it was made of. A crash leaves either the old ones or the new one:
// the new one is durable under the name .swap before the old ones go, and gets its name when they are gone for good. cleanMu is
// held. Errors: errCleaningAborted; those of the disk end the log.
func (l *Log) ReplaceSegments(s *segment.Segment, old []*segment.Segment) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if !l.consists(old) {
		return ErrCleaningAborted
	}
	err := s.Rename(layout.SwapSuffix)
	if err == nil {
		err = l.fsys.SyncDir(l.dir)
	}
	if err == nil {
		err = l.takeOver(s, old)
	}
	if err == nil {
		err = l.fsys.SyncDir(l.dir)
	}
	if err == nil {
		err = s.Log.Rename("")
	}
	if err == nil {
		err = l.fsys.SyncDir(l.dir) // while there is a .log.swap the other names count as those of an old segment
	}
	if err == nil {
		err = s.Rename("")
	}
	if err == nil {
		err = l.fsys.SyncDir(l.dir)
	}
	if err == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.check(fmt.Errorf("swap segment %s: %w", s.Path(layout.LogSuffix), err))
}

// consists says that the log still has some segments, one after the other. flushMu is held.
func (l *Log) consists(old []*segment.Segment) bool {
	v := l.view()
	i := slices.Index(v.segments, old[0])
	return i >= 0 && i+len(old) < len(v.segments) && slices.Equal(v.segments[i:i+len(old)], old)
}

// takeOver shows readers the new segment, and takes the old ones away.
func (l *Log) takeOver(s *segment.Segment, old []*segment.Segment) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.published
	i := slices.Index(v.segments, old[0])
	v.segments = slices.Replace(slices.Clone(v.segments), i, i+len(old), s)
	l.retract(v)
	if err := l.removeSegments(old); err != nil {
		return err
	}
	return l.removeSnapshots(func(o int64) bool {
		return slices.ContainsFunc(old[1:], func(s *segment.Segment) bool { return s.Base == o })
	})
}
