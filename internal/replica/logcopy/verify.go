package logcopy

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// ValidPrefix returns the size of the leading batches of b that have valid CRCs and ascending offsets
// below end, and the offset after them, or 0.
func ValidPrefix(b []byte, end int64) (size int, next int64) {
	previousSize, previousNext := 0, int64(0)
	for batch := range record.StoredBatches(b) {
		if batch.CheckCRC() != nil || batch.LastOffset() >= end || batch.BaseOffset() < 0 {
			return size, next
		}
		if batch.BaseOffset() < next { // the CRC does not cover base offsets, so either batch may be the damaged one
			return previousSize, previousNext
		}
		previousSize, previousNext = size, next
		size, next = size+len(batch), batch.NextOffset()
	}
	return size, next
}

// ReadVerified returns the valid batches from offset on, up to about maxBytes. If the first one is
// damaged, it reports that, and fails with OFFSET_NOT_AVAILABLE while a repair is under way, and
// otherwise with CORRUPT_MESSAGE. The read is urgent, because clients wait while a coordinator loads.
func ReadVerified(log *storage.Log, offset int64, maxBytes int, end int64) ([]byte, error) {
	region, err := log.ReadUrgently(offset, maxBytes, true, end, false /* ahead */)
	var b []byte
	if err == nil {
		b, err = region.Bytes()
		region.Release()
	}
	if _, damaged := errors.AsType[*storage.DamageError](err); err != nil && !damaged {
		return nil, err
	}
	if size, _ := ValidPrefix(b, log.EndOffset()); err == nil && (size > 0 || len(b) == 0) {
		return b[:size], nil
	}
	code := kerr.CorruptMessage
	if log.ReportBadRead(offset) {
		code = kerr.OffsetNotAvailable
	}
	return nil, fmt.Errorf("the batch at offset %d of %s is damaged: %w", offset, log.TopicPartition(), code)
}
