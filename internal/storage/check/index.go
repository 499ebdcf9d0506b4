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
	s              *segment.Segment
	scanned        *segmentCheck
	rebuiltAtStart bool // the next start rebuilds these indexes anyway
	active         bool // this is the log's last segment
	offsetEntries  int  // the number of entries in the offset index
}

// readEntries returns an index's entries, without the zeros of its preallocated space. ok is false
// if the file cannot be read.
func (c *indexCheck) readEntries(x *index.Index) (data []byte, ok bool) {
	path := x.File.Path()
	data, err := env.ReadFile(c.fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		if len(c.scanned.batches) > 0 {
			c.note(path, -1, "is missing")
		}
		return nil, false
	}
	if c.reportIfError(path, err) {
		return nil, false
	}
	c.totals.Bytes += int64(len(data))
	used := len(data)
	for used > 0 && data[used-1] == 0 {
		used--
	}
	entryBytes := (used + x.EntrySize - 1) / x.EntrySize * x.EntrySize
	if entryBytes > len(data) {
		c.badIndex(path, int64(entryBytes-x.EntrySize), "ends inside an entry")
		return data[:entryBytes-x.EntrySize], true
	}
	// Allow one entry of zeros, because a valid last entry may consist of zeros. An active index
	// that the next start rebuilds may have any amount of preallocated space.
	if len(data) > entryBytes+x.EntrySize && !(c.active && c.rebuiltAtStart) {
		c.badIndex(path, int64(entryBytes), "has %d bytes of preallocated space after its entries, as if it were still active",
			len(data)-entryBytes)
	}
	return data[:entryBytes], true
}

// badIndex reports an index's defect, which is harmless if the next start rebuilds the index.
func (c *indexCheck) badIndex(path string, position int64, format string, args ...any) {
	if c.rebuiltAtStart {
		c.note(path, position, format, args...)
		return
	}
	c.problem(path, position, format, args...)
}

// checkOffsetIndex checks that the entries ascend, and that each points to its batch.
func (c *indexCheck) checkOffsetIndex() {
	data, ok := c.readEntries(&c.s.Offsets.Index)
	if !ok {
		return
	}
	c.offsetEntries = len(data) / index.OffsetEntrySize
	path := c.s.Offsets.File.Path()
	last := index.OffsetEntry{Offset: c.s.Base - 1, Position: -1}
	for at := 0; at < len(data); at += index.OffsetEntrySize {
		e := c.s.Offsets.Parse(data[at:])
		position := int64(at)
		b := c.scanned.batchAt(e.Position)
		switch {
		case e.Offset <= last.Offset || e.Position <= last.Position:
			c.badIndex(path, position, "offset %d at position %d follows offset %d at position %d",
				e.Offset, e.Position, last.Offset, last.Position)
			return
		case e.Position >= c.scanned.validBytes:
			c.badIndex(path, position, "points to position %d, past the end of the segment", e.Position)
			return
		case b == nil:
			c.badIndex(path, position, "points to position %d, where no batch begins", e.Position)
		case e.Offset < b.base:
			c.badIndex(path, position, "maps offset %d to the batch at offset %d", e.Offset, b.base)
		}
		last = e
	}
}

// checkTimeIndex checks that the entries ascend, and that each matches the timestamp of its batch.
func (c *indexCheck) checkTimeIndex() {
	data, ok := c.readEntries(&c.s.Times.Index)
	if !ok {
		return
	}
	path := c.s.Times.File.Path()
	last := index.TimeEntry{Timestamp: -1, Offset: c.s.Base - 1}
	for at := 0; at < len(data); at += index.TimeEntrySize {
		t := c.s.Times.Parse(data[at:])
		position := int64(at)
		b := c.scanned.batchHolding(t.Offset)
		switch {
		case t.Timestamp <= last.Timestamp || t.Offset < last.Offset:
			c.badIndex(path, position, "time %d at offset %d follows time %d at offset %d",
				t.Timestamp, t.Offset, last.Timestamp, last.Offset)
			return
		case b == nil:
			c.badIndex(path, position, "points to offset %d, which the segment does not have", t.Offset)
			return
		case b.base <= t.Offset && b.timestamp != t.Timestamp: // if b starts later, compaction has removed the entry's batch
			c.badIndex(path, position, "time %d points to offset %d, whose batch has time %d",
				t.Timestamp, t.Offset, b.timestamp)
		}
		last = t
	}
	// The last entry should have the segment's largest timestamp. An empty index is accepted if
	// segment.index.bytes may be too small for any time entry, which is the case if the offset
	// index has at most one entry. Lookups then scan the records.
	tooSmallForEntries := len(data) == 0 && c.offsetEntries <= 1
	if last.Timestamp < c.scanned.maxTimestamp && !tooSmallForEntries && !(c.active && c.rebuiltAtStart) {
		c.badIndex(path, int64(len(data)), "ends at time %d, but the segment has a batch with time %d",
			last.Timestamp, c.scanned.maxTimestamp)
	}
}

// checkTxnIndex checks that each entry matches an abort marker.
func (c *indexCheck) checkTxnIndex() {
	path := c.s.Txns.File.Path()
	if !c.exists(path) {
		return
	}
	var damage *layout.DamageError
	switch err := c.s.Txns.Load(); {
	case errors.As(err, &damage):
		c.badIndex(path, damage.Position, "%s", damage.Problem)
		return
	case c.reportIfError(path, err):
		return
	}
	for i, e := range c.s.Txns.All {
		b := c.scanned.batchHolding(e.Last)
		if b == nil || b.last != e.Last || b.abortedProducer != e.ProducerID {
			c.badIndex(path, int64(i*index.TxnEntrySize), "names offset %d, where producer %d has aborted nothing",
				e.Last, e.ProducerID)
		}
	}
}
