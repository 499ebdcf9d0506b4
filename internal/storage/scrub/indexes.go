package scrub

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/producer"
)

// OpenTransactions holds the transactions that have records, but no marker yet, in the segments of a
// log that have been surveyed so far. The zero value is empty.
type OpenTransactions struct {
	firstOffsets map[int64]int64 // by producer id
	generation   uint64          // of the log when they were read
}

func (t *OpenTransactions) forget() { clear(t.firstOffsets) }

// indexCheck compares the indexes of a segment with its batches, which it is given in order.
type indexCheck struct {
	view storage.SegmentView
	// offsets and times are the entries that have not been compared yet. They are empty for the active
	// segment, whose index files lag behind.
	offsets, times []byte
	transactions   *OpenTransactions
	aborted        []index.TxnEntry
	problem        string
}

func newIndexCheck(view storage.SegmentView, transactions *OpenTransactions) indexCheck {
	c := indexCheck{view: view, transactions: cmp.Or(transactions, new(OpenTransactions))}
	if t := c.transactions; t.firstOffsets == nil || t.generation != view.Generation {
		// Compaction may have removed their records, and then it drops their index entries too.
		t.firstOffsets, t.generation = map[int64]int64{}, view.Generation
	}
	s := view.Segment
	if !view.Active {
		c.offsets, c.times = readEntries(&s.Offsets.Index), readEntries(&s.Times.Index)
	}
	for _, e := range s.Txns.All {
		c.aborted = append(c.aborted, e)
	}
	return c
}

// readEntries returns the whole entries of an index file, without the zeros at its end. A missing or
// unreadable file has none, which only makes lookups slower.
func readEntries(x *index.Index) []byte {
	data, _ := env.ReadFile(x.File.FS(), x.File.Path())
	data = data[:len(data)-len(data)%x.EntrySize]
	for len(data) > 0 && !slices.ContainsFunc(data[len(data)-x.EntrySize:], func(b byte) bool { return b != 0 }) {
		data = data[:len(data)-x.EntrySize]
	}
	return data
}

// checkBatch compares the index entries up to the batch at position with that batch.
func (c *indexCheck) checkBatch(b record.Batch, position int64) {
	s := c.view.Segment
	for ; len(c.offsets) > 0; c.offsets = c.offsets[index.OffsetEntrySize:] {
		e := s.Offsets.Parse(c.offsets)
		if e.Position > position {
			break
		}
		if e.Position < position || e.Offset < b.BaseOffset() || e.Offset >= c.view.Next {
			c.problem = cmp.Or(c.problem, "an entry of the offset index does not point to its batch")
		}
	}
	for ; len(c.times) > 0; c.times = c.times[index.TimeEntrySize:] {
		e := s.Times.Parse(c.times)
		if e.Offset > b.LastOffset() {
			break
		}
		if e.Offset >= b.BaseOffset() && e.Timestamp != b.MaxTimestamp() {
			c.problem = cmp.Or(c.problem, "an entry of the time index does not match its batch")
		}
	}
	if b.IsTransactional() {
		c.checkTransaction(b)
	}
}

// checkTransaction checks that the transaction index has an entry for each abort marker whose
// transaction has records.
func (c *indexCheck) checkTransaction(b record.Batch) {
	open, id := c.transactions.firstOffsets, b.ProducerID()
	firstOffset, isOpen := open[id]
	if !b.IsControl() {
		if !isOpen && b.Count() > 0 {
			open[id] = b.BaseOffset()
		}
		return
	}
	delete(open, id)
	if marker, _ := producer.MarkerOf(b); !isOpen || marker == nil || marker.Commit {
		return
	}
	i, found := slices.BinarySearchFunc(c.aborted, b.LastOffset(), func(e index.TxnEntry, last int64) int {
		return cmp.Compare(e.Last, last)
	})
	if !found || c.aborted[i].ProducerID != id || c.aborted[i].First > firstOffset {
		c.problem = "the transaction index lacks an aborted transaction"
	}
}

// namesLaterBatches reports whether an index has an entry past the last batch, which ends before
// offset next.
func (c *indexCheck) namesLaterBatches(next int64) bool {
	s := c.view.Segment
	if len(c.offsets) > 0 {
		if e := s.Offsets.Parse(c.offsets); e.Position >= c.view.Size && e.Offset >= next && e.Offset < c.view.Next {
			return true
		}
	}
	return len(c.times) > 0 && s.Times.Parse(c.times).Offset < c.view.Next
}

// finish returns the first problem, or "".
func (c *indexCheck) finish() string {
	if len(c.offsets)+len(c.times) > 0 {
		return cmp.Or(c.problem, "an index has an entry past the end of the segment")
	}
	return c.problem
}
