package compaction

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
)

// LastRecord is the latest write of an active producer.
type LastRecord struct {
	Offset int64 // of its last data record; -1 if it has only written a marker in this epoch
	Epoch  int16
}

// Stats counts what a pass has read and written.
type Stats struct {
	MessagesRead, MessagesWritten int64
	BytesRead, BytesWritten       int64
	InvalidMessages               int64 // without a key
}

// Filter decides what remains of each batch. The caller sets the exported fields, except Stats,
// before the first batch.
type Filter struct {
	Map             *OffsetMap
	Transactions    *Transactions
	Now             int64 // ms
	DeleteRetention int64 // ms, delete.retention.ms
	LastRecords     map[int64]LastRecord
	HighWatermark   int64
	Decompressor    *record.Decompressor
	EpochAt         func(offset int64) int32 // the log's leader epochs; nil keeps the batches' own
	Stats           Stats
	builder         record.Builder
	records         []recordInfo // of the current batch
	retained        []bool
	hasTombstones   bool // among the retained records
	allRetained     bool // every record is retained
}

// Batch appends what remains of b, possibly nothing, to dst. The result keeps b's offsets, producer
// and sequences. An invalid batch is a *record.Error.
func (f *Filter) Batch(dst []byte, b record.Batch) ([]byte, error) {
	f.Stats.BytesRead += int64(len(b))
	obsolete, err := f.isObsolete(b)
	if err != nil {
		return dst, err
	}
	discard := obsolete
	if b.IsControl() {
		// A marker stays as long as a tombstone, so that a consumer that has read the transaction's
		// records still finds it.
		horizon, ok := b.DeleteHorizon()
		discard = obsolete && ok && horizon <= f.Now
	}
	keepEmpty := f.isLastOfProducer(b) || b.NextOffset() == f.HighWatermark
	if discard && !keepEmpty {
		return dst, nil
	}
	n, err := f.selectRecords(b, discard)
	if err != nil {
		return dst, err
	}
	start := len(dst)
	_, has := b.DeleteHorizon()
	switch newHorizon := !has && (f.hasTombstones || obsolete && b.IsControl()); {
	case n == 0 && !keepEmpty:
		return dst, nil
	case n == 0:
		dst, err = f.empty(dst, b)
	case f.allRetained && !newHorizon && !b.IsLegacy(): // formats 0 and 1 are always converted (KIP-724)
		dst = append(dst, b...)
		record.Batch(dst[start:]).SetLeaderEpoch(f.leaderEpoch(b))
	default:
		dst, err = f.rebuild(dst, b, newHorizon)
	}
	f.Stats.MessagesWritten += int64(n)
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

// isLastOfProducer reports whether b must stay, even if empty, so that replaying the log recovers
// its producer's last sequence, or its epoch if it has no sequence.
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

// read collects the recordInfo of a batch. The map lookups then run back to back, which lets the
// processor overlap their cache misses.
func (f *Filter) read(b record.Batch) error {
	f.records = f.records[:0]
	var r record.Record
	it := b.Iter(f.Decompressor)
	for it.Next(&r) {
		m := recordInfo{offset: r.Offset, keyed: r.Key != nil, tombstone: r.Value == nil}
		if m.keyed {
			m.key = digestOf(r.Key)
		}
		f.records = append(f.records, m)
	}
	return it.Err()
}

// selectRecords decides which records to retain, and returns their number.
func (f *Filter) selectRecords(b record.Batch, discard bool) (n int, err error) {
	if err := f.read(b); err != nil {
		return 0, err
	}
	f.retained, f.hasTombstones, f.allRetained = f.retained[:0], false, true
	for i := range f.records {
		m := &f.records[i]
		keep := !discard && (b.IsControl() || f.retains(b, m))
		f.retained = append(f.retained, keep)
		if !keep {
			f.allRetained = false
			continue
		}
		n++
		if m.tombstone {
			f.hasTombstones = true
		}
	}
	f.Stats.MessagesRead += int64(len(f.records))
	return n, nil
}

// retains reports whether a record is the latest of its key and not an expired tombstone.
func (f *Filter) retains(b record.Batch, m *recordInfo) bool {
	if m.offset > f.Map.Latest() {
		return true
	}
	if !m.keyed {
		f.Stats.InvalidMessages++
		return false
	}
	if m.offset < f.Map.Get(m.key) {
		return false
	}
	if !m.tombstone {
		return true
	}
	horizon, ok := b.DeleteHorizon()
	return !ok || f.Now < horizon
}

// empty appends a batch without records, which preserves a producer's state or the log's last
// offset.
func (f *Filter) empty(dst []byte, b record.Batch) ([]byte, error) {
	f.header(b, record.None)
	f.builder.SetMaxTimestamp(b.MaxTimestamp())
	return f.finish(dst, b)
}

// rebuild appends b with only the retained records. newHorizon sets the delete horizon of its
// tombstones and markers (KIP-534).
func (f *Filter) rebuild(dst []byte, b record.Batch, newHorizon bool) ([]byte, error) {
	f.header(b, b.Compression())
	horizon, has := b.DeleteHorizon()
	if newHorizon {
		horizon, has = f.Now+f.DeleteRetention, true
	}
	if has {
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
	return f.finish(dst, b)
}

// header starts a batch with b's header fields.
func (f *Filter) header(b record.Batch, codec record.Compression) {
	base := b.BaseOffset()
	if first := slices.Index(f.retained, true); b.IsLegacy() && first >= 0 { // no sequence depends on its offset range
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

// leaderEpoch returns the epoch for what remains of b. Formats 0 and 1 have none, and a follower
// that runs Kafka 3.9 cannot append a batch of format 2 with epoch -1. The fallback is epoch 0, the
// lowest.
func (f *Filter) leaderEpoch(b record.Batch) int32 {
	if b.LeaderEpoch() < 0 && f.EpochAt != nil {
		return max(f.EpochAt(b.LastOffset()), 0)
	}
	return b.LeaderEpoch()
}

func (f *Filter) finish(dst []byte, b record.Batch) ([]byte, error) {
	if !b.IsLegacy() || f.builder.Count() == 0 {
		f.builder.SetLastOffset(b.LastOffset())
	}
	dst, err := f.builder.AppendTo(dst)
	if err != nil {
		return dst, fmt.Errorf("clean batch at %d: %w", b.BaseOffset(), err)
	}
	return dst, nil
}

// MapKeys adds the keys of a batch's records at or above from to the offset map. If the map is
// full, the rest is left to a later pass. Aborted batches and markers add no keys.
func (f *Filter) MapKeys(b record.Batch, from int64) (full bool, messages int64, err error) {
	obsolete, err := f.isObsolete(b)
	switch {
	case err != nil:
		return false, 0, err
	case b.IsControl():
		messages = 1
	case obsolete:
		messages = int64(b.Count())
	default:
		if err := f.read(b); err != nil {
			return false, 0, err
		}
		for i := range f.records {
			if m := &f.records[i]; m.keyed && m.offset >= from && !f.Map.Put(m.key, m.offset) {
				return true, messages, nil
			}
			messages++
		}
	}
	if b.LastOffset() >= from {
		f.Map.SetLatest(b.LastOffset())
	}
	return false, messages, nil
}
