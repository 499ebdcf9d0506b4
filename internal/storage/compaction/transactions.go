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
	openUnaborted map[int64]struct{}    // producers that have batches in an open transaction that is not aborted
	aborted       map[int64]*abortedTxn // by producer, the aborted transactions whose first offset has been reached
	upcoming      []AbortedTxn          // the aborted transactions that start later, sorted by first offset

	// Kept, which may be nil, is called when an abort marker is read whose transaction still has
	// batches in the log. The caller must add that transaction to the new segment's transaction
	// index.
	Kept func(AbortedTxn) error
}

type abortedTxn struct {
	AbortedTxn
	hasBatches bool // a batch of this transaction has been read
}

// NewTransactions returns the state before the first batch.
func NewTransactions() *Transactions {
	return &Transactions{openUnaborted: map[int64]struct{}{}, aborted: map[int64]*abortedTxn{}}
}

// Expect adds the aborted transactions of the next segment. Duplicates are harmless.
func (t *Transactions) Expect(txns []AbortedTxn) {
	t.upcoming = append(t.upcoming, txns...)
	slices.SortStableFunc(t.upcoming, func(a, b AbortedTxn) int { return cmp.Compare(a.First, b.First) })
}

// startAborted moves the aborted transactions whose first offset is at or below offset from
// upcoming to aborted.
func (t *Transactions) startAborted(offset int64) {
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
	t.startAborted(b.LastOffset())
	if !b.IsTransactional() {
		return false
	}
	if a := t.aborted[b.ProducerID()]; a != nil {
		a.hasBatches = true
		return true
	}
	t.openUnaborted[b.ProducerID()] = struct{}{}
	return false
}

// Control tracks a control batch, and reports whether it is obsolete because its transaction has no
// records left. It fails with a *record.Error or the error of Kept.
func (t *Transactions) Control(b record.Batch, dec *record.Decompressor) (obsolete bool, err error) {
	t.startAborted(b.LastOffset())
	var r record.Record
	it := b.Iter(dec)
	if !it.Next(&r) {
		return true, it.Err() // an earlier compaction has already removed the marker record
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
		if a == nil || !a.hasBatches {
			return true, nil
		}
		if t.Kept != nil {
			err = t.Kept(a.AbortedTxn)
		}
		return false, err
	case record.Commit:
		_, hasBatches := t.openUnaborted[id]
		delete(t.openUnaborted, id)
		return !hasBatches, nil
	case record.LeaderChange, record.SnapshotHeader, record.SnapshotFooter, record.KRaftVersion, record.KRaftVoters:
	}
	return false, nil
}
