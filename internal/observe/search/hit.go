package search

import (
	"bytes"
	"unicode/utf8"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// A hit has lineBytes of a field, of which leadBytes precede the match.
const lineBytes, leadBytes = 200, 24

// Hit is one line about a record.
type Hit struct {
	Partition         int32
	Offset, Timestamp int64
	// Rank orders hits. It is the smallest timestamp among the partition's hits so far, so that a
	// partition stays in the order of its offsets whatever its producers' clocks say.
	Rank        int64
	Key, Value  Excerpt
	InHeader    bool // only a header matches
	Transaction Transaction
	Unreadable  string // set if the hit stands for a batch that cannot be opened
}

// Excerpt is the bytes from position From on of a field that has Size bytes.
type Excerpt struct {
	Bytes      []byte
	From, Size int
	Null       bool
}

// set copies about n bytes into e's buffer. It splits no UTF-8 sequence.
func (e *Excerpt) set(field []byte, from, n int) {
	from = runeStart(field, max(from, 0))
	to := runeStart(field, min(from+n, len(field)))
	*e = Excerpt{append(e.Bytes[:0], field[from:to]...), from, len(field), field == nil}
}

func runeStart(b []byte, at int) int {
	for i := at; i < len(b) && i >= 0 && i > at-utf8.UTFMax; i-- {
		if utf8.RuneStart(b[i]) {
			return i
		}
	}
	return at
}

// match reports whether a record contains the text. If so, h describes the record afterwards.
func (h *Hit) match(r *record.Record, text []byte) bool {
	inKey, _ := Find(r.Key, text)
	inValue, _ := Find(r.Value, text)
	inNeither := inKey < 0 && inValue < 0
	if inNeither && !headersContain(r.Headers, text) {
		return false
	}
	h.Offset = r.Offset
	h.Timestamp = r.Timestamp
	h.InHeader = inNeither
	h.Key.set(r.Key, inKey-leadBytes, lineBytes)
	h.Value.set(r.Value, inValue-leadBytes, lineBytes)
	return true
}

func headersContain(headers []record.Header, text []byte) bool {
	for _, h := range headers {
		if inValue, _ := Find(h.Value, text); inValue >= 0 || bytes.Contains(h.Key, text) {
			return true
		}
	}
	return false
}

func (h *Hit) clone() Hit {
	c := *h
	c.Key.Bytes = bytes.Clone(h.Key.Bytes)
	c.Value.Bytes = bytes.Clone(h.Value.Bytes)
	return c
}

// Transaction is the state of a record's transaction. It is empty for a record outside of one.
type Transaction string

// The states of a transaction.
const (
	Open      Transaction = "open"
	Committed Transaction = "committed"
	Aborted   Transaction = "aborted"
)

// transactionOf looks at the open transactions first. In the other order, one that is aborted between
// the two lookups would pass as committed.
func transactionOf(log *storage.Log, b record.Batch) Transaction {
	if !b.IsTransactional() || b.IsControl() {
		return ""
	}
	for _, p := range log.OpenTransactions() {
		if p.ID == b.ProducerID() && p.TxnStart <= b.LastOffset() {
			return Open
		}
	}
	for _, t := range log.AbortedTxns(b.BaseOffset(), b.NextOffset()) {
		if t.ProducerID == b.ProducerID() {
			return Aborted
		}
	}
	return Committed
}
