package storage

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/compaction"
)

// A new copy of a compacted log lacks the keys that were deleted, and those in any segment that its source has
// lost unnoticed. No record tells them apart, but a lost segment takes neighboring keys with it, and
// each deletion leaves an offset without a record.

// LackingKeys describes the keys that have a value in a log, and neither that nor a later record in its copy.
type LackingKeys struct {
	Count int64
	// MaxDeleted is the number of offsets at which the copy may have had a tombstone that the log has missed.
	MaxDeleted int64
	// AreNeighbors is set if the copy has no batch between two of them, which are at these offsets.
	AreNeighbors  bool
	First, Second int64
}

// KeysLackingIn compares the log with a new copy of its partition. It reads both, and fails if either is
// damaged or closed, or once stop returns true.
func (l *Log) KeysLackingIn(copied *Log, stop func() bool) (LackingKeys, error) {
	var lacking LackingKeys
	firstInGap := map[int64]int64{} // by the offset at which the gap ends
	missedFrom, missedTo := l.EndOffset(), copied.CompactionHistory().RemovedTo
	for _, t := range l.openAsAborted() {
		missedFrom = min(missedFrom, t.First)
	}
	var surviving int64 // the copy's records between those offsets
	for round := compaction.NewKeyRound[int64](); round != nil; round = round.Next() {
		c := keyRound{round, stop}
		if err := c.scan(l, c.noteOld); err != nil {
			return lacking, err
		}
		err := c.scan(copied, func(hash uint64, r *record.Record) {
			if c.noteCopied(hash, r); r.Offset >= missedFrom && r.Offset < missedTo {
				surviving++
			}
		})
		if err != nil {
			return lacking, err
		}
		offsets := slices.DeleteFunc(slices.Sorted(maps.Values(c.Keys)), func(o int64) bool { return o < copied.StartOffset() })
		lacking.Count += int64(len(offsets))
		for i := 0; i < len(offsets) && !lacking.AreNeighbors; i++ {
			gapEnd, err := copied.baseOfBatchFrom(offsets[i])
			if err != nil {
				return lacking, err
			}
			if first, ok := firstInGap[gapEnd]; ok && gapEnd > offsets[i] {
				lacking.AreNeighbors, lacking.First, lacking.Second = true, min(first, offsets[i]), max(first, offsets[i])
			} else if gapEnd > offsets[i] {
				firstInGap[gapEnd] = offsets[i]
			}
		}
	}
	// The copy's cleaner may have removed more tombstones meanwhile.
	lacking.MaxDeleted = max(copied.CompactionHistory().RemovedTo-missedFrom-surviving, 0)
	return lacking, nil
}

// openAsAborted returns the log's open transactions, as if they were aborted.
func (l *Log) openAsAborted() (open []compaction.AbortedTxn) {
	for _, p := range l.OpenTransactions() {
		open = append(open, compaction.AbortedTxn{ProducerID: p.ID, First: p.TxnStart, Last: math.MaxInt64})
	}
	return open
}

// keyRound has the offset of each key's last value, until the copy has proved to have it.
type keyRound struct {
	*compaction.KeyRound[int64]
	stop func() bool
}

func (c *keyRound) noteOld(hash uint64, r *record.Record) {
	if r.Value == nil {
		delete(c.Keys, hash)
		return
	}
	c.Put(hash, r.Offset)
}

func (c *keyRound) noteCopied(hash uint64, r *record.Record) {
	if offset, ok := c.Keys[hash]; ok && r.Offset >= offset {
		delete(c.Keys, hash)
	}
}

var errComparisonStopped = errors.New("the comparison was stopped")

// scan passes the round's records of a log to note, except those of aborted and open transactions.
func (c *keyRound) scan(l *Log, note func(hash uint64, r *record.Record)) error {
	const readBytes = 1 << 20
	open := l.openAsAborted()
	for offset, end := l.StartOffset(), l.EndOffset(); offset < end; {
		if c.stop() {
			return errComparisonStopped
		}
		batches, err := l.readBatches(offset, readBytes, end)
		if err != nil || len(batches) == 0 {
			return err
		}
		next := batches[len(batches)-1].NextOffset()
		if next <= offset {
			return fmt.Errorf("the offsets of %s go back at %d", l.tp, offset)
		}
		uncommitted := slices.Concat(l.AbortedIn(offset, next), open)
		for _, b := range batches {
			if err := c.EachKey(b, uncommitted, note); err != nil {
				return err
			}
		}
		offset = next
	}
	return nil
}

// readBatches returns the verified batches from offset on: at least one if there is any below end, and up
// to about maxBytes.
func (l *Log) readBatches(offset int64, maxBytes int, end int64) (batches []record.Batch, err error) {
	region, err := l.Read(offset, maxBytes, true, end)
	if err != nil {
		return nil, err
	}
	defer region.Release()
	data, err := region.Bytes()
	for err == nil && len(data) > 0 {
		var b record.Batch
		if b, data, err = record.NextStored(data); errors.Is(err, record.ErrShort) && len(batches) > 0 {
			return batches, nil
		} else if err == nil {
			batches, err = append(batches, b), b.CheckCRC()
		}
	}
	return batches, err
}

// baseOfBatchFrom returns the base offset of the batch that holds offset, or else of the next one.
func (l *Log) baseOfBatchFrom(offset int64) (int64, error) {
	end := l.EndOffset()
	batches, err := l.readBatches(offset, 1, end)
	if err != nil || len(batches) == 0 {
		return end, err
	}
	return batches[0].BaseOffset(), nil
}
