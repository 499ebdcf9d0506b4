package compaction

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
)

// AbortedTxn is an entry of a transaction index: the transaction's first offset, the offset of its
// marker, and the last stable offset after that marker.
type AbortedTxn struct {
	ProducerID, First, Last, LastStable int64
}

// Transactions is Kafka's CleanedTransactionMetadata. It tracks the transactions of a log that is
// read in order, to find the aborted batches and the markers that have no records left.
type Transactions struct {
	committed map[int64]struct{}    // producers with batches in an open, unaborted transaction
	aborted   map[int64]*abortedTxn // aborted transactions that have started, by producer
	upcoming  []AbortedTxn          // those that have not started yet, by first offset

	// Kept, which may be nil, receives each aborted transaction that still has batches when its
	// marker is read. The cleaned segment's transaction index needs it.
	Kept func(AbortedTxn) error
}

type abortedTxn struct {
	AbortedTxn
	seen bool // one of its batches was read
}

// NewTransactions returns the state before the first batch.
func NewTransactions() *Transactions {
	return &Transactions{committed: map[int64]struct{}{}, aborted: map[int64]*abortedTxn{}}
}

// Expect adds the aborted transactions of the next segment. Duplicates are harmless.
func (t *Transactions) Expect(txns []AbortedTxn) {
	t.upcoming = append(t.upcoming, txns...)
	slices.SortStableFunc(t.upcoming, func(a, b AbortedTxn) int { return cmp.Compare(a.First, b.First) })
}

// begin starts the aborted transactions whose first offset is at or below offset.
func (t *Transactions) begin(offset int64) {
	n := 0
	for n < len(t.upcoming) && t.upcoming[n].First <= offset {
		if a := t.upcoming[n]; t.aborted[a.ProducerID] == nil {
			t.aborted[a.ProducerID] = &abortedTxn{AbortedTxn: a}
		}
		n++
	}
	t.upcoming = t.upcoming[n:]
}

// Batch tracks a data batch, and reports whether its transaction was aborted.
func (t *Transactions) Batch(b record.Batch) (aborted bool) {
	t.begin(b.LastOffset())
	if !b.IsTransactional() {
		return false
	}
	if a := t.aborted[b.ProducerID()]; a != nil {
		a.seen = true
		return true
	}
	t.committed[b.ProducerID()] = struct{}{}
	return false
}

// Control tracks a control batch, and reports whether it is obsolete because its transaction has no
// records left. It fails with a *record.Error or the error of Kept.
func (t *Transactions) Control(b record.Batch, dec *record.Decompressor) (obsolete bool, err error) {
	t.begin(b.LastOffset())
	var r record.Record
	it := b.Iter(dec)
	if !it.Next(&r) {
		return true, it.Err() // an earlier pass emptied it
	}
	kind, err := record.ParseControlKey(r.Key)
	if err != nil {
		return false, err
	}
	id := b.ProducerID()
	switch kind {
	case record.Abort:
		a := t.aborted[id]
		delete(t.aborted, id)
		if a == nil || !a.seen {
			return true, nil
		}
		if t.Kept != nil {
			err = t.Kept(a.AbortedTxn)
		}
		return false, err
	case record.Commit:
		_, seen := t.committed[id]
		delete(t.committed, id)
		return !seen, nil
	case record.LeaderChange, record.SnapshotHeader, record.SnapshotFooter, record.KRaftVersion, record.KRaftVoters:
	}
	return false, nil
}
