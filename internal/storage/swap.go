package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// ErrCleaningAborted reports that a log changed during a cleaner pass, which invalidates the pass.
var ErrCleaningAborted = errors.New("the cleaning of the log was aborted")

// NewCleanedSegment returns a segment with the .cleaned suffix, for ReplaceSegments to swap in.
func (l *Log) NewCleanedSegment(base, createdMs int64) *segment.Segment {
	s := segment.New(l.files, l.dir, base, createdMs)
	for _, f := range s.FileList() {
		f.SetMark(layout.CleanedSuffix)
	}
	return s
}

// ReplaceSegments replaces the old segments with s, the completed segment that compaction has made
// from them. A crash leaves either the old segments or the new one: the new one is durably renamed
// to .swap before the old ones are deleted, and gets its final name only when their deletion is
// durable. cleaning.mu is held.
//
// It fails with ErrCleaningAborted, or with a disk error, which fails the log.
func (l *Log) ReplaceSegments(s *segment.Segment, old []*segment.Segment) error {
	l.flushing.mu.Lock()
	defer l.flushing.mu.Unlock()
	if !l.hasSegments(old) {
		return ErrCleaningAborted
	}
	if err := l.lockAndUnlinkRolled(); err != nil {
		return err
	}
	err := s.Rename(layout.SwapSuffix)
	if err == nil {
		err = l.fsys.SyncDir(l.dir)
	}
	if err == nil {
		err = l.swapIn(s, old)
	}
	if err == nil {
		err = l.fsys.SyncDir(l.dir)
	}
	if err == nil {
		err = s.Log.Rename("")
	}
	if err == nil {
		// The records file must have its final name durably before the indexes get theirs. A start
		// that finds a .log.swap file deletes indexes with final names, taking them for the old
		// segment's.
		err = l.fsys.SyncDir(l.dir)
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
	return l.failOnError(fmt.Errorf("swap segment %s: %w", s.Path(layout.LogSuffix), err))
}

// hasSegments reports whether the log still has the old segments, consecutively and before the
// active segment. flushing.mu is held.
func (l *Log) hasSegments(old []*segment.Segment) bool {
	v := l.view()
	i := slices.Index(v.segments, old[0])
	return i >= 0 && i+len(old) < len(v.segments) && slices.Equal(v.segments[i:i+len(old)], old)
}

// swapIn publishes the new segment to readers, and deletes the old ones.
func (l *Log) swapIn(s *segment.Segment, old []*segment.Segment) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.views.published
	i := slices.Index(v.segments, old[0])
	v.segments = slices.Replace(slices.Clone(v.segments), i, i+len(old), s)
	l.publishRemoval(v)
	if err := l.removeSegments(old); err != nil {
		return err
	}
	err := l.removeSnapshots(func(o int64) bool {
		return slices.ContainsFunc(old[1:], func(s *segment.Segment) bool { return s.Base == o })
	})
	if err == nil {
		l.checkInvariants(stepSwap)
	}
	return err
}
