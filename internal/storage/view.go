package storage

import (
	"errors"
	"io/fs"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/storage/logends"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// viewState is what readers see. Its lock is held only briefly, so that they never wait for a write.
type viewState struct {
	mu               sync.Mutex
	published        view            // changed under Log.mu too, so either lock suffices to read it
	readPositions    [4]readPosition // where the latest reads ended, so that sequential readers can skip the index
	nextReadPosition int             // the element of readPositions to overwrite next
}

// view is an immutable snapshot of the log's segments and end, which readers use without holding
// mu.
type view struct {
	// segments is never empty, and is sorted by base offset. A roll appends to it in place, beyond what any
	// earlier view sees. Every other change makes a copy.
	segments []*segment.Segment
	size     int64 // of the active segment
	end      int64 // the log end offset
	// generation increases whenever data is removed. A file position found in one generation is not
	// valid in another.
	generation uint64
}

// readPosition is the file position of the first batch that ends at or above offset.
type readPosition struct {
	offset   int64
	segment  *segment.Segment
	position int64
}

func (l *Log) view() view {
	l.views.mu.Lock()
	defer l.views.mu.Unlock()
	return l.views.published
}

// publish makes a view with added segments visible to readers.
func (l *Log) publish(v view) {
	l.views.mu.Lock()
	l.views.published = v
	l.views.mu.Unlock()
}

// publishRemoval makes a view from which data was removed visible to readers. Call it before
// changing the files. A reader first opens a file and then checks that the generation is unchanged,
// so it either has the old file or notices the removal.
func (l *Log) publishRemoval(v view) {
	l.tail.Drop()
	if v.end != l.views.published.end {
		l.endSlot.Set(v.end, logends.NoEpoch)
		l.flushing.owedTo.Store(0)
	}
	l.views.mu.Lock()
	v.generation = l.views.published.generation + 1
	l.views.published = v
	l.views.readPositions = [len(l.views.readPositions)]readPosition{}
	l.views.mu.Unlock()
}

// readStable runs read on the current view, and repeats it with a new view if data was removed
// while it ran.
func (l *Log) readStable(read func(v view) error) error {
	for {
		v := l.view()
		err := read(v)
		if l.view().generation == v.generation {
			return l.readError(err)
		}
	}
}

// readError returns the error to report for a failed read. If the read found a closed file, that is
// the error that says why the log is closed. Any other error is counted, and returned as it is.
func (l *Log) readError(err error) error {
	if !errors.Is(err, fs.ErrClosed) {
		l.countReadError(err)
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closedError()
}

// bytes returns the total size of the segments.
func (v view) bytes() int64 {
	n := v.size
	for _, s := range v.segments[:len(v.segments)-1] {
		n += s.Size.Load()
	}
	return n
}

func (v view) active() *segment.Segment { return v.segments[len(v.segments)-1] }

// find returns the index of the segment that holds offset, or -1 if offset is below the first.
func (v view) find(offset int64) int {
	i, exact := slices.BinarySearchFunc(v.segments, offset, func(s *segment.Segment, offset int64) int {
		switch {
		case s.Base < offset:
			return -1
		case s.Base > offset:
			return 1
		}
		return 0
	})
	if !exact {
		i--
	}
	return i
}

// bounds returns the size and the end offset of segment i.
func (v view) bounds(i int) (size, end int64) {
	if i == len(v.segments)-1 {
		return v.size, v.end
	}
	return v.segments[i].Size.Load(), v.segments[i+1].Base
}
