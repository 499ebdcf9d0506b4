package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Sealed describes a sealed segment: one that has rolled and is no longer appended to. Tiered
// storage uploads such segments.
type Sealed struct {
	Base, Next   int64 // the base offsets of this segment and of the next one
	Size         int64
	MaxTimestamp int64 // the file's modification time if no record has a timestamp
	BytesAfter   int64 // the total size of the later segments
	HasAborted   bool  // the segment has a transaction index

	segment     *segment.Segment
	truncations uint64 // cleaningState.truncations when the segment was described
}

// SealedAt returns the sealed segment that holds an offset, or nil.
func (l *Log) SealedAt(offset int64) (*Sealed, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.views.published
	i := v.find(offset)
	if i < 0 || i == len(v.segments)-1 {
		return nil, nil
	}
	s := v.segments[i]
	if err := l.ensureTimestamps(s); err != nil {
		return nil, err
	}
	out := &Sealed{
		Base: s.Base, MaxTimestamp: s.MaxTimestamp.Timestamp, HasAborted: s.Txns.Any(), segment: s,
		truncations: l.cleaning.truncations,
	}
	out.Size, out.Next = v.bounds(i)
	v.segments = v.segments[i+1:]
	out.BytesAfter = v.bytes()
	if out.MaxTimestamp < 0 {
		out.MaxTimestamp = s.ModifiedMs
	}
	return out, nil
}

// SizeFrom returns the number and the size of the sealed segments that end above an offset, and the
// size of the active segment.
func (l *Log) SizeFrom(offset int64) (sealed int, sealedBytes, activeBytes int64) {
	v := l.view()
	v.segments = v.segments[max(v.find(offset), 0):]
	return len(v.segments) - 1, v.bytes() - v.size, v.size
}

// SealedFiles holds the open files of a sealed segment.
type SealedFiles struct {
	Records, Offsets, Times, Txns *io.SectionReader // the records file and the three indexes
	Snapshot                      []byte            // the producer snapshot at the segment's end offset

	closers []func()
}

// Close closes the files.
func (f *SealedFiles) Close() {
	for _, closeFile := range f.closers {
		closeFile()
	}
}

// OpenSealed opens a segment's files. It fails if the log was truncated after SealedAt.
//
// It first flushes the segment, which also trims its indexes. Otherwise a power cut could end the log below
// records that remote storage has, and their offsets would be given out again.
func (l *Log) OpenSealed(s *Sealed) (*SealedFiles, error) {
	if err := l.flushTo(s.Next); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cleaning.truncations != s.truncations {
		return nil, fmt.Errorf("the log of %s has been truncated", l.tp)
	}
	records, err := s.segment.Log.Acquire()
	if err != nil {
		return nil, err
	}
	f := &SealedFiles{Records: io.NewSectionReader(records, 0, s.Size), closers: []func(){records.Unpin}}
	var errs [4]error
	f.Offsets, errs[0] = l.openIndex(f, s.segment.Path(layout.OffsetIndexSuffix), false /* required */)
	f.Times, errs[1] = l.openIndex(f, s.segment.Path(layout.TimeIndexSuffix), false /* required */)
	f.Txns, errs[2] = l.openIndex(f, s.segment.Path(layout.TxnIndexSuffix), s.HasAborted)
	f.Snapshot, errs[3] = l.producersAt(s.Next)
	if err := errors.Join(errs[:]...); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// openIndex opens an index file, and arranges for owner.Close to close it. A missing file is
// treated as empty, unless it is required.
func (l *Log) openIndex(owner *SealedFiles, path string, required bool) (*io.SectionReader, error) {
	f, err := l.fsys.Open(path, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) && !required {
		return io.NewSectionReader(bytes.NewReader(nil), 0, 0), nil
	}
	if err != nil {
		return nil, err
	}
	owner.closers = append(owner.closers, func() { _ = f.Close() })
	size, err := f.Size()
	return io.NewSectionReader(f, 0, size), err
}
