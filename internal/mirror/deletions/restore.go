package deletions

import (
	"slices"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// restoredBatchBytes bounds a batch of restored tombstones.
const restoredBatchBytes = 16 << 10

// restored is a tombstone or a marker that belongs at an offset, unless the source still has a record there.
type restored struct {
	offset   int64
	key      string
	abort    *replica.Producer // if set, it is a marker that aborts this producer's transaction
	marker   record.Batch      // if set, it is this marker of the source
	isMissed bool              // the source had already removed it at the audit
}

func (r *restored) isMarker() bool { return r.abort != nil || r.marker != nil }

// Restoration is the result of an audit.
type Restoration struct {
	items     []restored // sorted, and not appended yet
	timestamp int64      // of the restored records
}

// Missed counts the deletions that the source had already removed at the audit.
func (r *Restoration) Missed() (keys, transactions int) {
	for i := range r.items {
		if item := &r.items[i]; item.isMissed && item.isMarker() {
			transactions++
		} else if item.isMissed {
			keys++
		}
	}
	return keys, transactions
}

// take removes the items below an offset, and returns them.
func (r *Restoration) take(below int64) (taken []restored) {
	n := slices.IndexFunc(r.items, func(item restored) bool { return item.offset >= below })
	if n < 0 {
		taken, r.items = r.items, nil
	} else {
		taken, r.items = r.items[:n], r.items[n:]
	}
	return taken
}

// Into returns fetched batches with the items that belong before or within them.
func (r *Restoration) Into(batches []byte) (merged []byte, err error) {
	if len(r.items) == 0 {
		return batches, nil
	}
	for b := range eachBatch(batches) {
		if merged, err = r.appendBatches(merged, r.take(b.BaseOffset())); err != nil {
			return nil, err
		}
		switch within := r.take(b.NextOffset()); {
		case len(within) == 0 || b.Count() > b.LastOffsetDelta():
			merged = append(merged, b...)
		case b.IsControl(): // compaction has emptied the marker
			merged, err = r.appendBatches(merged, within)
		default:
			merged, err = appendWithTombstones(merged, b, within)
		}
		if err != nil {
			return nil, err
		}
	}
	return merged, nil
}

// appendBatches appends batches that have only the given items.
func (r *Restoration) appendBatches(dst []byte, items []restored) (_ []byte, err error) {
	for len(items) > 0 && err == nil {
		first := items[0]
		b := record.NewBuilder(first.offset, record.None)
		switch {
		case first.marker != nil:
			dst, items = append(dst, first.marker...), items[1:]
			continue
		case first.abort != nil:
			AppendAbort(b, r.timestamp, *first.abort)
			items = items[1:]
		default:
			for ; len(items) > 0 && !items[0].isMarker() && b.Size() < restoredBatchBytes && items[0].offset-first.offset < restoredBatchBytes; items = items[1:] {
				b.AppendAt(items[0].offset, r.timestamp, append([]byte{}, items[0].key...), nil)
			}
		}
		dst, err = b.AppendTo(dst)
	}
	return dst, err
}

// AppendAbort adds the marker that aborts a producer's transaction.
func AppendAbort(b *record.Builder, timestamp int64, producer replica.Producer) {
	b.AppendEndTxn(timestamp, producer.ID, producer.Epoch, record.EndTxn{CoordinatorEpoch: max(producer.CoordinatorEpoch, 0)})
}

// AppendWithoutHorizon appends a batch without its delete horizon.
func AppendWithoutHorizon(dst []byte, batch record.Batch) ([]byte, error) {
	return appendWithTombstones(dst, batch, nil)
}

// appendWithTombstones appends a batch without its delete horizon. If it is committed, items may add tombstones in its holes.
func appendWithTombstones(dst []byte, batch record.Batch, items []restored) ([]byte, error) {
	b := record.NewBuilder(batch.BaseOffset(), batch.Compression())
	b.SetLeaderEpoch(batch.LeaderEpoch())
	b.SetProducer(batch.ProducerID(), batch.ProducerEpoch(), batch.BaseSequence())
	if batch.IsControl() {
		b.SetControl()
	}
	if batch.IsTransactional() {
		b.SetTransactional()
	}
	if batch.TimestampType() == record.LogAppendTime {
		b.SetLogAppendTime(batch.MaxTimestamp())
	}
	addBelow := func(offset int64) {
		for ; len(items) > 0 && items[0].offset < offset; items = items[1:] {
			if items[0].offset >= b.NextOffset() { // otherwise the batch still has it
				b.AppendAt(items[0].offset, batch.MaxTimestamp(), append([]byte{}, items[0].key...), nil)
			}
		}
	}
	var r record.Record
	it := batch.IterToKeep()
	for it.Next(&r) {
		addBelow(r.Offset)
		b.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers...)
	}
	if it.Err() != nil {
		return nil, it.Err()
	}
	addBelow(batch.NextOffset())
	b.SetLastOffset(batch.LastOffset())
	return b.AppendTo(dst)
}
