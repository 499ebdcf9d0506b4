package check

import (
	"errors"
	"io/fs"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// indexCheck compares the indexes of a segment with its batches.
type indexCheck struct {
	*logCheck
	s      *segment.Segment
	sc     *segmentCheck
	remade bool // whatever is in them, the next start makes them again
	active bool
	places int // entries of the offset index
}

// entries reads the entries of an index up to preallocated space, and where that begins; ok is false if there is nothing to look at.
func (l *indexCheck) entries(x *index.Index) (data []byte, ok bool) {
	path := x.File.Path()
	data, err := env.ReadFile(l.fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		if len(l.sc.batches) > 0 {
			l.left(path, -1, "is missing")
		}
		return nil, false
	}
	if l.failed(path, err) {
		return nil, false
	}
	l.done.Bytes += int64(len(data))
	used := len(data)
	for used > 0 && data[used-1] == 0 {
		used--
	}
	whole := (used + x.EntrySize - 1) / x.EntrySize * x.EntrySize
	if whole > len(data) {
		l.wrong(path, int64(whole-x.EntrySize), "ends inside an entry")
		return data[:whole-x.EntrySize], true
	}
	if len(data) > whole+x.EntrySize && !(l.active && l.remade) { // the last entry may be one of zeros
		l.wrong(path, int64(whole), "has %d bytes of preallocated space behind its entries, as if it were still written to", len(data)-whole)
	}
	return data[:whole], true
}

// wrong is something that is wrong with an index.
func (l *indexCheck) wrong(path string, position int64, format string, args ...any) {
	if l.remade {
		l.left(path, position, format, args...)
		return
	}
	l.found(path, position, format, args...)
}

// offsets checks that each entry leads to its batch.
func (l *indexCheck) offsets() {
	data, ok := l.entries(&l.s.Offsets.Index)
	if !ok {
		return
	}
	l.places = len(data) / index.OffsetEntrySize
	path := l.s.Offsets.File.Path()
	last := index.OffsetEntry{Offset: l.s.Base - 1, Position: -1}
	for at := 0; at < len(data); at += index.OffsetEntrySize {
		e := l.s.Offsets.Parse(data[at:])
		position := int64(at)
		b := l.sc.at(e.Position)
		switch {
		case e.Offset <= last.Offset || e.Position <= last.Position:
			l.wrong(path, position, "offset %d at position %d behind offset %d at position %d", e.Offset, e.Position, last.Offset, last.Position)
			return
		case e.Position >= l.sc.size:
			l.wrong(path, position, "leads to position %d, where the segment has ended", e.Position)
			return
		case b == nil:
			l.wrong(path, position, "leads to position %d, where no batch begins", e.Position)
		case e.Offset < b.base:
			l.wrong(path, position, "leads from offset %d to the batch at %d", e.Offset, b.base)
		}
		last = e
	}
}

// times checks that each entry names the batch with that timestamp, and that none before it has a later one.
func (l *indexCheck) times() {
	data, ok := l.entries(&l.s.Times.Index)
	if !ok {
		return
	}
	path := l.s.Times.File.Path()
	last := index.TimeEntry{Timestamp: -1, Offset: l.s.Base - 1}
	for at := 0; at < len(data); at += index.TimeEntrySize {
		t := l.s.Times.Parse(data[at:])
		position := int64(at)
		b := l.sc.holding(t.Offset)
		switch {
		case t.Timestamp <= last.Timestamp || t.Offset < last.Offset:
			l.wrong(path, position, "time %d at offset %d behind time %d at offset %d", t.Timestamp, t.Offset, last.Timestamp, last.Offset)
			return
		case b == nil:
			l.wrong(path, position, "leads to offset %d, which the segment does not have", t.Offset)
			return
		case b.base <= t.Offset && b.timestamp != t.Timestamp: // else compaction has taken the batch
			l.wrong(path, position, "time %d leads to offset %d, whose batch has time %d", t.Timestamp, t.Offset, b.timestamp)
		}
		last = t
	}
	// segment.index.bytes may leave no room for a time, and then for one offset at most. Times are looked for in the records then.
	small := len(data) == 0 && l.places <= 1
	if last.Timestamp < l.sc.largest && !small && !(l.active && l.remade) {
		l.wrong(path, int64(len(data)), "ends at time %d, the segment has a batch of %d", last.Timestamp, l.sc.largest)
	}
}

// txns checks that each entry names the marker of a transaction that was aborted.
func (l *indexCheck) txns() {
	path := l.s.Txns.File.Path()
	if !l.exists(path) {
		return
	}
	var damage *layout.DamageError
	switch err := l.s.Txns.Load(); {
	case errors.As(err, &damage):
		l.wrong(path, damage.Position, "%s", damage.Problem)
		return
	case l.failed(path, err):
		return
	}
	for i, e := range l.s.Txns.All {
		b := l.sc.holding(e.Last)
		if b == nil || b.last != e.Last || b.aborts != e.ProducerID {
			l.wrong(path, int64(i*index.TxnEntrySize), "names offset %d, where producer %d has aborted nothing", e.Last, e.ProducerID)
		}
	}
}
