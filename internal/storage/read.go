package storage

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Slice is a region of a log's file. It stays as it is until Release, whatever happens to the log.
type Slice struct {
	File env.File
	Pos  int64
	Len  int
	// Next is an offset above those of all records in the region.
	Next int64
	Pin  Pin
	// Data holds the records in place of File if they come from remote storage.
	Data []byte
	// EndsSegment says that the region reaches the end of a segment that is no longer appended to.
	EndsSegment bool
}

// Pin keeps a region in place.
type Pin interface{ Unpin() }

// Release gives the region up.
func (s Slice) Release() {
	if s.Pin != nil {
		s.Pin.Unpin()
	}
}

// Bytes reads the region.
func (s Slice) Bytes() ([]byte, error) {
	b := make([]byte, s.Len)
	if copy(b, s.Data) < s.Len {
		if _, err := s.File.ReadAt(b, s.Pos); err != nil {
			return nil, fmt.Errorf("read %s at %d: %w", s.File.Name(), s.Pos, err)
		}
	}
	return b, nil
}

// Read finds whole batches from the one with offset on: up to maxBytes, but at least one if minOne, and none that has offsets at or
// above upTo. The region is empty if there is nothing of that kind. Errors: OffsetOutOfRange; a *DamageError; those of the disk.
func (l *Log) Read(offset int64, maxBytes int, minOne bool, upTo int64) (Slice, error) {
	for {
		v := l.view()
		s, err := l.read(v, segment.ReadRequest{Offset: offset, MaxBytes: maxBytes, MinOne: minOne, UpTo: min(upTo, v.end)})
		if l.view().generation == v.generation {
			return s, l.explain(err)
		}
		s.Release() // something was taken away while we looked
	}
}

func (l *Log) read(v view, r segment.ReadRequest) (Slice, error) {
	if r.Offset < v.segments[0].Base || r.Offset > v.end {
		return Slice{}, fmt.Errorf("offset %d of %s, whose log has offsets from %d to %d: %w", r.Offset, l.tp, v.segments[0].Base, v.end, kerr.OffsetOutOfRange)
	}
	for i := v.find(r.Offset); i < len(v.segments) && r.Offset < r.UpTo; i++ {
		s := v.segments[i]
		size, end := v.bounds(i)
		position, found, err := l.locate(s, r.Offset, size)
		if err = l.passLoss(s, err, !found && i < len(v.segments)-1, r.Offset, end); err != nil {
			return Slice{}, err
		}
		if !found {
			continue
		}
		out, err := l.slice(v, s, position, size, end, r)
		if err2 := l.recheckIndex(s); err2 != nil {
			out.Release()
			return Slice{}, errors.Join(err, err2)
		}
		return out, err
	}
	return Slice{Next: r.Offset}, nil // compaction has removed everything from offset on
}

// passLoss has readers go on behind records that a file has lost, as Kafka does, and says so once; behind says that there is more of the log. Who
// meets anything else that makes no sense gets the error, and so does who needs every record.
func (l *Log) passLoss(s *segment.Segment, err error, behind bool, from, to int64) error {
	var damage *DamageError
	switch {
	case errors.As(err, &damage):
	case err == nil && behind && s.Offsets.LeadsBehind():
		damage = &DamageError{File: s.Path(layout.LogSuffix), Position: s.Size.Load(), Problem: "the file ends before batches that its index names"}
	default:
		return err
	}
	if !s.Told.Swap(true) {
		l.logger.Error("Records are damaged or lost, and readers do not get them", "partition", l.tp, "file", damage.File, "position", damage.Position,
			"problem", damage.Problem, "fromOffset", from, "toOffset", to-1)
	}
	if behind && !l.gapless && (err == nil || damage.Problem == layout.EndsInside) {
		return nil
	}
	return damage
}

// locate finds the batch that a read begins with; readers that go on where they ended need no index.
func (l *Log) locate(s *segment.Segment, offset, size int64) (int64, bool, error) {
	if position, ok := l.remembered(s, offset); ok && position < size {
		return position, true, nil
	}
	position, _, found, err := s.Locate(offset, size)
	return position, found, err
}

// recheckIndex looks again, while nothing changes, at an entry of an offset index that did not lead to its batch. If it is wrong
// indeed the log does without the indexes of the segment, which is read from its beginning, until they are made again at the next
// start.
func (l *Log) recheckIndex(s *segment.Segment) error {
	if s.Suspect.Load() == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := s.Suspect.Swap(nil)
	if e == nil {
		return nil
	}
	now, ok, err := s.Offsets.Lookup(e.Offset)
	if err != nil || !ok || now != *e {
		return err
	}
	if right, err := s.ConfirmEntry(now); err != nil || right {
		return err
	}
	l.logger.Warn("An index is damaged: it is not used, and made again at the next start", "file", s.Path(layout.OffsetIndexSuffix), "offset", e.Offset)
	return s.DiscardIndexes()
}

func (l *Log) remembered(s *segment.Segment, offset int64) (int64, bool) {
	l.pub.Lock()
	defer l.pub.Unlock()
	for i := range l.recent {
		if p := &l.recent[i]; p.segment == s && p.offset == offset {
			return p.position, true
		}
	}
	return 0, false
}

// remember notes where a reader that goes on will begin.
func (l *Log) remember(v view, p place) {
	l.pub.Lock()
	defer l.pub.Unlock()
	if l.published.generation != v.generation {
		return
	}
	for i := range l.recent {
		if l.recent[i] == p {
			return
		}
	}
	l.recent[l.nextPlace] = p
	l.nextPlace = (l.nextPlace + 1) % len(l.recent)
}

// slice pins the batches from position on.
func (l *Log) slice(v view, s *segment.Segment, position, size, segmentEnd int64, r segment.ReadRequest) (Slice, error) {
	file, err := s.Log.Acquire()
	if err != nil {
		return Slice{}, err
	}
	end, next, err := s.Extent(position, size, segmentEnd, r)
	if err == nil && end > position && !l.gapless { // the metadata log has a connection to itself
		err = checkReadable(file, position, end)
	}
	if err != nil || end == position {
		file.Unpin()
		return Slice{Next: r.Offset}, err
	}
	l.remember(v, place{next, s, end})
	return Slice{File: file.File, Pos: position, Len: int(end - position), Next: next, Pin: file, EndsSegment: end == size && s != v.active()}, nil
}

// FilesExhausted reports whether readers keep more files open than the logs of this node may have.
func (l *Log) FilesExhausted() bool { return l.files.Exhausted() }

// AbortedTxns are the aborted transactions with records in [from, to), in the order of the index.
func (l *Log) AbortedTxns(from, to int64) []AbortedTxn {
	v := l.view()
	var out []AbortedTxn
	for _, s := range v.segments[max(0, v.find(from)):] {
		var done bool
		if out, done = s.Txns.Collect(out, from, to); done {
			break
		}
	}
	return out
}
