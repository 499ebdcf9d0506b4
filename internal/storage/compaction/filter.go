package compaction

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/record"
)

// LastRecord is the latest write of an active producer.
type LastRecord struct {
	Offset int64 // the offset of its last data record; -1 if it has only written a marker in this epoch
	Epoch  int16
}

// Stats counts what a pass has read and written.
type Stats struct {
	MessagesRead, MessagesWritten int64
	BytesRead, BytesWritten       int64
	InvalidMessages               int64 // records without a key, which are dropped
}

// Filter decides what remains of each batch. The caller sets the exported fields, except Stats,
// before the first batch.
type Filter struct {
	Map             *OffsetMap
	Transactions    *Transactions
	Now             int64 // ms
	ClockLead       int64 // ms by which Now may be too late; it delays removals, but not new horizons
	DeleteRetention int64 // ms, delete.retention.ms
	LastRecords     map[int64]LastRecord
	HighWatermark   int64
	Decompressor    *record.Decompressor
	EpochAt         func(offset int64) int32 // the log's leader epochs; nil keeps the batches' own
	// MustKeep reports whether the tombstone or marker at an offset must stay although it has
	// expired. It may be nil.
	MustKeep func(offset int64) bool
	// RemovedTo is the offset after the highest expired tombstone or marker that the filter has
	// removed. The caller may reset it.
	RemovedTo int64
	// Expiry describes the tombstones that the filter has kept. The caller starts NextMs at math.MaxInt64.
	Expiry        Expiry
	Stats         Stats
	builder       record.Builder
	records       []recordInfo // the records of the current batch
	retained      []bool       // for each of records, whether it stays
	hasTombstones bool         // some retained record is a tombstone
	allRetained   bool         // every record is retained
}

// Batch appends what remains of b after compaction, which may be nothing, to dst. The remaining
// batch keeps the offset range, producer and sequence numbers of b. Batch fails with a
// *record.Error if b is invalid.
func (f *Filter) Batch(dst []byte, b record.Batch) ([]byte, error) {
	f.Stats.BytesRead += int64(len(b))
	obsolete, err := f.isObsolete(b)
	if err != nil {
		return dst, err
	}
	discard := obsolete
	if b.IsControl() {
		// An obsolete marker is kept until its delete horizon, like a tombstone. A consumer that
		// read the transaction's records before they were removed must still find the marker.
		horizon, ok := b.DeleteHorizon()
		discard = obsolete && ok && horizon <= f.Now-f.ClockLead && f.approveRemoval(b.LastOffset())
	}
	keepEmpty := f.isLastOfProducer(b) || b.NextOffset() == f.HighWatermark
	if discard && !keepEmpty {
		return dst, nil
	}
	retainedCount, err := f.selectRecords(b, discard)
	if err != nil {
		return dst, err
	}
	start := len(dst)
	_, hasHorizon := b.DeleteHorizon()
	switch setHorizon := !hasHorizon && (f.hasTombstones || obsolete && b.IsControl()); {
	case retainedCount == 0 && !keepEmpty:
		return dst, nil
	case retainedCount == 0:
		dst, err = f.appendEmpty(dst, b)
	case f.allRetained && !setHorizon && !b.IsLegacy(): // formats 0 and 1 are always converted (KIP-724)
		dst = append(dst, b...)
		record.Batch(dst[start:]).SetLeaderEpoch(f.leaderEpoch(b))
	default:
		dst, err = f.rebuild(dst, b, setHorizon)
	}
	f.Stats.MessagesWritten += int64(retainedCount)
	f.Stats.BytesWritten += int64(len(dst) - start)
	return dst, err
}

// isObsolete reports whether b holds aborted records, or is the marker of a transaction that has no
// records left.
func (f *Filter) isObsolete(b record.Batch) (bool, error) {
	if b.IsControl() {
		return f.Transactions.Control(b, f.Decompressor)
	}
	return f.Transactions.Batch(b), nil
}

// isLastOfProducer reports whether b is its producer's last data batch or, if the producer has
// written no data in its epoch, that epoch's marker. Such a batch must stay even without records,
// so that replaying the log still finds the producer's last sequence number and epoch.
func (f *Filter) isLastOfProducer(b record.Batch) bool {
	if !b.HasProducerID() {
		return false
	}
	last, ok := f.LastRecords[b.ProducerID()]
	if !ok {
		return false
	}
	if last.Offset >= 0 {
		return b.LastOffset() == last.Offset
	}
	return b.IsControl() && b.ProducerEpoch() == last.Epoch
}

// recordInfo is what the filter needs to know of a record.
type recordInfo struct {
	offset           int64
	key              digest
	keyed, tombstone bool
}

// readRecords collects the recordInfo of a batch's records in f.records. The lookups in the offset
// map then run in a tight loop, which lets the CPU overlap their cache misses.
func (f *Filter) readRecords(b record.Batch) error {
	f.records = f.records[:0]
	var r record.Record
	it := b.Iter(f.Decompressor)
	for it.Next(&r) {
		info := recordInfo{offset: r.Offset, keyed: r.Key != nil, tombstone: r.Value == nil}
		if info.keyed {
			info.key = digestOf(r.Key)
		}
		f.records = append(f.records, info)
	}
	return it.Err()
}

// selectRecords decides which records of b to retain, and returns their number. If discard is set,
// it retains none.
func (f *Filter) selectRecords(b record.Batch, discard bool) (n int, err error) {
	if err := f.readRecords(b); err != nil {
		return 0, err
	}
	f.retained, f.hasTombstones, f.allRetained = f.retained[:0], false, true
	for i := range f.records {
		info := &f.records[i]
		keep := !discard && (b.IsControl() || f.retains(b, info))
		f.retained = append(f.retained, keep)
		if !keep {
			f.allRetained = false
			continue
		}
		n++
		if info.tombstone {
			f.hasTombstones = true
		}
	}
	f.Stats.MessagesRead += int64(len(f.records))
	return n, nil
}

// retains reports whether a record stays: it is the latest of its key and is not an expired
// tombstone, or it lies beyond the offset map.
func (f *Filter) retains(b record.Batch, info *recordInfo) bool {
	if info.offset > f.Map.Latest() {
		return true
	}
	if !info.keyed {
		f.Stats.InvalidMessages++
		return false
	}
	if info.offset < f.Map.Get(info.key) {
		return false
	}
	if !info.tombstone {
		return true
	}
	horizon, ok := b.DeleteHorizon()
	switch {
	case !ok:
		f.Expiry.NextMs = min(f.Expiry.NextMs, f.newHorizon())
	case f.Now-f.ClockLead < horizon:
		f.Expiry.NextMs = min(f.Expiry.NextMs, horizon)
	case f.approveRemoval(info.offset):
		return false
	default:
		f.Expiry.IsHeld = true
	}
	return true
}

// newHorizon returns the delete horizon for a batch that has none. It is bounded, because timestamps are stored
// relative to it, and clients turn the difference into a duration.
func (f *Filter) newHorizon() int64 {
	return f.Now + min(f.DeleteRetention, duration.Forever.Milliseconds())
}

// approveRemoval reports whether the expired tombstone or marker at offset may be removed. If so,
// it advances RemovedTo.
func (f *Filter) approveRemoval(offset int64) bool {
	if f.MustKeep != nil && f.MustKeep(offset) {
		return false
	}
	f.RemovedTo = max(f.RemovedTo, offset+1)
	return true
}

// appendEmpty appends b without its records. Such a batch preserves a producer's state, or the
// log's last offset.
func (f *Filter) appendEmpty(dst []byte, b record.Batch) ([]byte, error) {
	f.beginBatch(b, record.None)
	f.builder.SetMaxTimestamp(b.MaxTimestamp())
	return f.finishBatch(dst, b)
}

// rebuild appends b with only the retained records. If setHorizon is true, the batch gets a delete
// horizon: the time after which its tombstones or its marker may be removed (KIP-534).
func (f *Filter) rebuild(dst []byte, b record.Batch, setHorizon bool) ([]byte, error) {
	f.beginBatch(b, b.Compression())
	horizon, hasHorizon := b.DeleteHorizon()
	if setHorizon {
		horizon, hasHorizon = f.newHorizon(), true
	}
	if hasHorizon {
		f.builder.SetDeleteHorizon(horizon)
	}
	var r record.Record
	it := b.Iter(f.Decompressor)
	for i := 0; it.Next(&r); i++ {
		if f.retained[i] {
			f.builder.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers...)
		}
	}
	if err := it.Err(); err != nil {
		return dst, err
	}
	return f.finishBatch(dst, b)
}

// beginBatch starts building a batch with the header fields of b.
func (f *Filter) beginBatch(b record.Batch, codec record.Compression) {
	base := b.BaseOffset()
	// A batch of format 0 or 1 has no sequence numbers that depend on its base offset, so the new
	// batch can start at the first retained record.
	if first := slices.Index(f.retained, true); b.IsLegacy() && first >= 0 {
		base = f.records[first].offset
	}
	f.builder.Reset(base, codec)
	f.builder.SetLeaderEpoch(f.leaderEpoch(b))
	f.builder.SetProducer(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence())
	if b.IsTransactional() {
		f.builder.SetTransactional()
	}
	if b.IsControl() {
		f.builder.SetControl()
	}
	if b.TimestampType() == record.LogAppendTime {
		f.builder.SetLogAppendTime(b.MaxTimestamp())
	}
}

// leaderEpoch returns the leader epoch for what remains of b. A batch of format 0 or 1 has no
// epoch, but it is converted to format 2, and a follower that runs Kafka 3.9 cannot append such a
// batch with epoch -1. It therefore gets the log's epoch at its offset, or epoch 0 if the log has
// none there.
func (f *Filter) leaderEpoch(b record.Batch) int32 {
	if b.LeaderEpoch() < 0 && f.EpochAt != nil {
		return max(f.EpochAt(b.LastOffset()), 0)
	}
	return b.LeaderEpoch()
}

// finishBatch appends the batch that has been built from b to dst.
func (f *Filter) finishBatch(dst []byte, b record.Batch) ([]byte, error) {
	if !b.IsLegacy() || f.builder.Count() == 0 {
		f.builder.SetLastOffset(b.LastOffset())
	}
	dst, err := f.builder.AppendTo(dst)
	if err != nil {
		return dst, fmt.Errorf("clean batch at %d: %w", b.BaseOffset(), err)
	}
	return dst, nil
}

// MapKeys adds the keys of a batch's records at or above offset from to the offset map. Aborted
// batches and markers add no keys. If the map becomes full, MapKeys stops and returns true, and a
// later pass handles the remaining records.
func (f *Filter) MapKeys(b record.Batch, from int64) (full bool, err error) {
	obsolete, err := f.isObsolete(b)
	if err != nil {
		return false, err
	}
	if !b.IsControl() && !obsolete {
		if err := f.readRecords(b); err != nil {
			return false, err
		}
		for i := range f.records {
			if m := &f.records[i]; m.keyed && m.offset >= from && !f.Map.Put(m.key, m.offset) {
				return true, nil
			}
		}
	}
	if b.LastOffset() >= from {
		f.Map.SetLatest(b.LastOffset())
	}
	return false, nil
}
