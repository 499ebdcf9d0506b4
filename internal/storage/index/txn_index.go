package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sort"
	"sync"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// TxnEntrySize is the size of an entry of a transaction index: a 2-byte version, and the four
// 8-byte fields of TxnEntry.
const TxnEntrySize = 2 + 4*8

// AbortedTxn is an aborted transaction as a Fetch response lists it.
type AbortedTxn struct {
	ProducerID, FirstOffset int64
}

// TxnEntry describes an aborted transaction. The entries of an index are ordered by Last.
type TxnEntry struct {
	ProducerID int64
	First      int64 // the offset of the transaction's first record
	Last       int64 // the offset of its abort marker
	LastStable int64 // the last stable offset after that marker
}

// TxnsFrom returns those entries of an index whose markers are at or above offset.
func TxnsFrom(entries []TxnEntry, offset int64) []TxnEntry {
	return entries[sort.Search(len(entries), func(i int) bool { return entries[i].Last >= offset }):]
}

// Txns is Kafka's TransactionIndex: the aborted transactions whose markers are in one segment. The
// file exists only once the index has an entry.
type Txns struct {
	File filecache.File

	syncMu   sync.Mutex // held throughout Sync; taken before mu
	mu       sync.RWMutex
	entries  []TxnEntry
	unsynced bool // the file has changed since the last Sync
}

// Load reads the file, if it exists. After a *DamageError the index is empty. The caller must then
// rebuild it, or read_committed consumers would see aborted records.
func (x *Txns) Load() error {
	path := x.File.Path()
	data, err := env.ReadFile(x.File.FS(), path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read transaction index: %w", err)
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

// parseAbortedTxn decodes the entry at the start of b, or describes its problem. last is the
// previous entry's marker offset.
func parseAbortedTxn(b []byte, last int64) (e TxnEntry, problem string) {
	if len(b) < TxnEntrySize {
		return e, "the last entry is incomplete"
	}
	if v := binary.BigEndian.Uint16(b); v != 0 {
		return e, fmt.Sprintf("an entry has unknown version %d", v)
	}
	int64At := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[i:])) }
	e = TxnEntry{int64At(2), int64At(10), int64At(18), int64At(26)}
	if e.First < 0 || e.First > e.Last || e.Last <= last {
		return e, fmt.Sprintf("a transaction from offset %d to %d cannot follow a marker at %d", e.First, e.Last, last)
	}
	return e, ""
}

// Append adds an entry and writes it to the file.
func (x *Txns) Append(e TxnEntry) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := binary.BigEndian.AppendUint16(make([]byte, 0, TxnEntrySize), 0)
	for _, v := range []int64{e.ProducerID, e.First, e.Last, e.LastStable} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	x.unsynced = true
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

// Collect appends the aborted transactions with records in [from, to) to out, and returns the
// result. done is true if the indexes of later segments cannot have any more, because all
// transactions that began below to have ended.
func (x *Txns) Collect(out []AbortedTxn, from, to int64) (_ []AbortedTxn, done bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, e := range TxnsFrom(x.entries, from-1) { // the marker just below an empty range can end the search
		if e.Last >= from && e.First < to {
			out = append(out, AbortedTxn{e.ProducerID, e.First})
		}
		if e.LastStable >= to {
			return out, true
		}
	}
	return out, false
}

// Len returns the number of entries.
func (x *Txns) Len() int {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.entries)
}

// Any reports whether the index has entries.
func (x *Txns) Any() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.entries) > 0
}

// Truncate drops the transactions whose markers are at or above offset.
func (x *Txns) Truncate(offset int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := len(x.entries)
	for n > 0 && x.entries[n-1].Last >= offset {
		n--
	}
	return x.truncateEntries(n)
}

// Reset drops all entries.
func (x *Txns) Reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.truncateEntries(0)
}

// truncateEntries keeps the first n entries, in memory and in the file. mu is held.
func (x *Txns) truncateEntries(n int) error {
	x.entries = x.entries[:n]
	_, err := x.File.FS().Stat(x.File.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		x.unsynced = true
		err = x.File.Use(func(f *filecache.Handle) error { return f.Truncate(int64(n) * TxnEntrySize) })
	}
	if err != nil {
		return fmt.Errorf("truncate transaction index: %w", err)
	}
	return nil
}

// Sync fsyncs the file if it has changed. Appends and lookups go on meanwhile, since every abort causes a Sync.
func (x *Txns) Sync() error {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	x.mu.Lock()
	hasChanged := x.unsynced
	x.unsynced = false
	x.mu.Unlock()
	if !hasChanged {
		return nil
	}
	if err := x.File.Use((*filecache.Handle).Sync); err != nil {
		return fmt.Errorf("sync transaction index: %w", err)
	}
	return nil
}

// Close closes the file permanently.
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
