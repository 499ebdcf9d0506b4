package source

import "github.com/ottla-io/ottla/internal/record"

// BatchFrom returns the part of a batch that begins at an offset within it. A source that builds its
// batches for each fetch can put records that a reader already has into one batch with new ones.
func BatchFrom(batch record.Batch, offset int64) (record.Batch, error) {
	b := record.NewBuilder(offset, batch.Compression())
	b.SetLeaderEpoch(batch.LeaderEpoch())
	b.SetProducer(batch.ProducerID(), batch.ProducerEpoch(), SequenceAt(batch, offset))
	if batch.IsControl() {
		b.SetControl()
	}
	if batch.IsTransactional() {
		b.SetTransactional()
	}
	if batch.TimestampType() == record.LogAppendTime {
		b.SetLogAppendTime(batch.MaxTimestamp())
	}
	var r record.Record
	it := batch.IterToKeep()
	for it.Next(&r) {
		if r.Offset >= offset {
			b.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers...)
		}
	}
	if it.Err() != nil {
		return nil, it.Err()
	}
	b.SetLastOffset(batch.LastOffset())
	return b.Build()
}

// WithoutBatchesBelow drops the batches at the start of a response that end below the fetch offset. Kafka sends none,
// but consumers skip them, so a source that stores its records in larger units may.
func WithoutBatchesBelow(records []byte, offset int64) []byte {
	for batch, rest := range record.StoredBatches(records) {
		if batch.IsLegacy() || batch.LastOffset() >= offset || batch.CheckCRC() != nil {
			break
		}
		records = rest
	}
	return records
}

// SequenceAt returns the producer's sequence number at an offset within a batch, if the batch has any.
func SequenceAt(batch record.Batch, offset int64) int32 {
	if batch.BaseSequence() < 0 {
		return record.NoSequence
	}
	return record.IncrementSequence(batch.BaseSequence(), int32(offset-batch.BaseOffset()))
}

// IsFiller reports whether a batch only stands for offsets that have no records.
func IsFiller(batch record.Batch) bool {
	return batch.Count() == 0 && !batch.HasProducerID() && batch.MaxTimestamp() == record.NoTimestamp
}
