package segment

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// ReadRequest holds the arguments of storage.Log.Read.
type ReadRequest struct {
	Offset   int64
	MaxBytes int
	MinOne   bool
	UpTo     int64
}

// Extent returns the end position and the next offset of a read whose first batch is at position.
// segmentEnd is the end offset of the segment's first size bytes.
func (s *Segment) Extent(position, size, segmentEnd int64, r ReadRequest) (end, next int64, err error) {
	limit := position + int64(r.MaxBytes)
	bounded := r.UpTo < segmentEnd
	if !bounded && limit >= size {
		return size, segmentEnd, nil
	}
	from, err := s.skip(position, limit, size, bounded, r.UpTo)
	if err != nil {
		return 0, 0, err
	}
	end, next = from, r.Offset
	err = s.Scan(from, size, func(h record.Batch, p int64) bool {
		batchEnd := p + int64(h.Length())
		matches := batchEnd <= limit || r.MinOne && p == position
		if !matches || bounded && h.BaseOffset() >= r.UpTo {
			if p > position {
				next = h.BaseOffset()
			}
			return false
		}
		end, next = batchEnd, h.NextOffset()
		return true
	})
	var damage *layout.DamageError
	if errors.As(err, &damage) && end > position { // the batches before the damage are readable
		return end, segmentEnd, nil
	}
	return end, next, err
}

// skip uses the index to find a batch boundary shortly before the end of a read.
func (s *Segment) skip(position, limit, size int64, bounded bool, upTo int64) (int64, error) {
	from := size
	if limit < size {
		p, err := s.VerifiedPosition(s.Offsets.Before(limit, size))
		if err != nil {
			return 0, err
		}
		from = p
	}
	if bounded {
		p, err := s.VerifiedPosition(s.Offsets.Lookup(upTo - 1))
		if err != nil {
			return 0, err
		}
		from = min(from, p)
	}
	return max(position, from), nil
}

// TimestampOffset is the result of a timestamp lookup.
type TimestampOffset struct {
	Timestamp, Offset int64
	LeaderEpoch       int32
}

// FirstAt finds the first record at or above start whose timestamp is at least ms.
func (s *Segment) FirstAt(ms, start, size int64) (TimestampOffset, bool, error) {
	t, ok, err := s.Times.Lookup(ms - 1) // an entry with ms itself cannot be confirmed to be the first
	if ok && err == nil {
		_, ok, err = s.confirmTime(t, size)
	}
	if err != nil {
		return TimestampOffset{}, false, err
	}
	from := start
	if ok {
		from = max(from, t.Offset)
	}
	position, err := s.VerifiedPosition(s.Offsets.Lookup(from))
	if err != nil {
		return TimestampOffset{}, false, err
	}
	return s.Search(position, size, func(h record.Batch) bool { return h.MaxTimestamp() >= ms && h.LastOffset() >= start },
		func(offset, timestamp int64) bool { return timestamp >= ms && offset >= start })
}

// Search finds the first record that matches, reading only the batches whose header passes mayHave.
func (s *Segment) Search(
	position, size int64, mayHave func(header record.Batch) bool, matches func(offset, timestamp int64) bool,
) (TimestampOffset, bool, error) {
	var found TimestampOffset
	ok := false
	f, err := s.Log.Acquire()
	if err != nil {
		return found, false, err
	}
	defer f.Unpin()
	var batchErr error
	err = ScanFile(f, position, size, func(h record.Batch, p int64) bool {
		if !mayHave(h) {
			return true
		}
		found, ok, batchErr = searchBatch(f, p, h.Length(), matches)
		return !ok && batchErr == nil
	})
	return found, ok, errors.Join(err, batchErr)
}

func searchBatch(
	f env.File, position int64, size int, matches func(offset, timestamp int64) bool,
) (TimestampOffset, bool, error) {
	b := make([]byte, size)
	if _, err := f.ReadAt(b, position); err != nil {
		return TimestampOffset{}, false, fmt.Errorf("read %s at %d: %w", f.Name(), position, err)
	}
	batch := record.Batch(b)
	dec := record.GetDecompressor()
	defer dec.Release()
	offset, timestamp, ok, err := batch.Find(dec, matches)
	if !ok {
		return TimestampOffset{}, false, err
	}
	return TimestampOffset{timestamp, offset, batch.LeaderEpoch()}, true, nil
}
