package search

import (
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// StartBefore returns the offset from which a log has count records and markers below an offset, whatever compaction has removed.
// It returns the local log's start if there are fewer. It stops early after MaxBatchBytes, stored or decompressed.
func StartBefore(log *storage.Log, before int64, count int) (int64, error) {
	p := Position{Before: before, LocalStart: log.LocalStartOffset()}
	for read := 0; count > 0 && read < MaxBatchBytes; {
		region, err := lastRegion(log, &p, 1, 1)
		if err != nil || region.Len == 0 {
			return p.LocalStart, err
		}
		offsets, base, cost, err := offsetsIn(region, p.Before)
		region.Release()
		if err != nil {
			return 0, err
		}
		if len(offsets) > count {
			return offsets[len(offsets)-count], nil
		}
		count -= len(offsets)
		read += cost
		p.Before = min(base, p.Before-1)
	}
	return max(p.Before, p.LocalStart), nil
}

// offsetsIn lists the records of a region's one batch that are below an offset. A batch that cannot be opened counts as one record.
func offsetsIn(region storage.Slice, before int64) (offsets []int64, base int64, cost int, _ error) {
	header, err := readHeader(region)
	if err != nil {
		return nil, 0, 0, err
	}
	base = header.BaseOffset()
	if region.Len > MaxBatchBytes {
		return []int64{base}, base, len(header), nil
	}
	batch, err := region.Bytes()
	if err != nil {
		return nil, 0, 0, err
	}
	cost = len(batch)
	err = eachRecord(batch, func(r *record.Record) {
		if header.Compression() != record.None {
			cost += len(r.Key) + len(r.Value)
		}
		base = min(base, r.Offset) // a compressed legacy message has the offset of its last record
		if r.Offset < before {
			offsets = append(offsets, r.Offset)
		}
	})
	if err != nil {
		return []int64{base}, base, len(batch), nil
	}
	return offsets, base, cost, nil
}
