package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// TxnEntrySize is the size of an entry of a transaction index.
const TxnEntrySize = 2 + 4*8

// AbortedTxn is a transaction that was aborted.
type AbortedTxn struct {
	ProducerID, FirstOffset int64
}

// TxnEntry is an entry: the transaction began at first, its marker is at last, and afterwards everything below lastStable was
// decided. Markers rise.
type TxnEntry struct {
	ProducerID, First, Last, LastStable int64
}

// Txns are the aborted transactions whose markers are in a segment. The file is made with the first one.
type Txns struct {
	File filecache.File

	mu      sync.RWMutex
	entries []TxnEntry
	written bool // in this life
}

// Load reads the file, if there is one. After a *DamageError the index is empty: readers would be shown records of aborted
// transactions, so it has to be made again from the segment.
func (x *Txns) Load() error {
	path := x.File.Path()
	data, err := env.ReadFile(x.File.FS(), path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read transaction index %s: %w", path, err)
	}
	entries, last := make([]TxnEntry, 0, len(data)/TxnEntrySize), x.File.Base()-1
	for position := 0; position < len(data); position += TxnEntrySize {
		e, problem := parseAbortedTxn(data[position:], last)
		if problem != "" {
			return &layout.DamageError{File: path, Position: int64(position), Problem: problem}
		}
		entries, last = append(entries, e), e.Last
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.entries = entries
	return nil
}

// parseAbortedTxn reads the entry at the beginning of b, which follows on one with the marker last, or says what is wrong with it.
func parseAbortedTxn(b []byte, last int64) (e TxnEntry, problem string) {
	if len(b) < TxnEntrySize {
		return e, "an entry that is cut off"
	}
	if v := binary.BigEndian.Uint16(b); v != 0 {
		return e, fmt.Sprintf("an entry of version %d", v)
	}
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[i:])) }
	e = TxnEntry{at(2), at(10), at(18), at(26)}
	if e.First < 0 || e.First > e.Last || e.Last <= last {
		return e, fmt.Sprintf("a transaction from offset %d to %d behind a marker at %d", e.First, e.Last, last)
	}
	return e, ""
}

func (x *Txns) Append(e TxnEntry) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := binary.BigEndian.AppendUint16(make([]byte, 0, TxnEntrySize), 0)
	for _, v := range []int64{e.ProducerID, e.First, e.Last, e.LastStable} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	x.written = true
	err := x.File.Use(func(f *filecache.Handle) error {
		_, err := f.WriteAt(b, int64(len(x.entries))*TxnEntrySize)
		return err
	})
	if err != nil {
		return fmt.Errorf("write transaction index: %w", err)
	}
	x.entries = append(x.entries, e)
	return nil
}

// Collect appends the transactions with records in [from, to) to out. done says that later segments have none.
func (x *Txns) Collect(out []AbortedTxn, from, to int64) (_ []AbortedTxn, done bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, e := range x.entries {
		if e.Last >= from && e.First < to {
			out = append(out, AbortedTxn{e.ProducerID, e.First})
		}
		if e.LastStable >= to {
			return out, true
		}
	}
	return out, false
}

// Any says that a transaction was aborted here.
func (x *Txns) Any() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.entries) > 0
}

// Truncate forgets transactions whose markers are at or above offset.
func (x *Txns) Truncate(offset int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := len(x.entries)
	for n > 0 && x.entries[n-1].Last >= offset {
		n--
	}
	return x.cut(n)
}

// Reset forgets all.
func (x *Txns) Reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.cut(0)
}

func (x *Txns) cut(n int) error {
	x.entries = x.entries[:n]
	_, err := x.File.FS().Stat(x.File.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		x.written = true
		err = x.File.Use(func(f *filecache.Handle) error { return f.Truncate(int64(n) * TxnEntrySize) })
	}
	if err != nil {
		return fmt.Errorf("truncate transaction index: %w", err)
	}
	return nil
}

func (x *Txns) Sync() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.written {
		return nil
	}
	x.written = false
	if err := x.File.Use((*filecache.Handle).Sync); err != nil {
		return fmt.Errorf("sync transaction index: %w", err)
	}
	return nil
}

func (x *Txns) Close() error { return x.File.End() }

// Init ties the index to its segment. It precedes every other call.
func (x *Txns) Init(name *filecache.SegmentName) {
	x.File.Init(name, layout.TxnIndexSuffix)
}

// All iterates over the entries under the index's read lock.
func (x *Txns) All(yield func(int, TxnEntry) bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for i, e := range x.entries {
		if !yield(i, e) {
			return
		}
	}
}
