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
	// ExactNext makes the read continue right after its last batch, instead of after any gap that follows.
	ExactNext bool
	Class     env.ReadClass
}

// OffsetAfter returns the offset after the last batch between two file positions, which are the bounds of a
// read. It considers only the first size bytes of the segment.
func (s Reader) OffsetAfter(position, end, size int64) (next int64, err error) {
	from, err := s.VerifiedPosition(s.Offsets.Before(s.class, end-1, size))
	if err != nil {
		return 0, err
	}
	err = s.Scan(max(position, from), end, func(h record.Batch, _ int64) bool {
		next = h.NextOffset()
		return true
	})
	return next, err
}

// Extent finds where a read ends, given the position of its first batch. It returns the file
// position after the last batch to read, and the offset at which the next read continues. It
// considers only the first size bytes of the segment, and segmentEnd is the offset at which those
// bytes end.
func (s Reader) Extent(position, size, segmentEnd int64, r ReadRequest) (end, next int64, err error) {
	maxPosition := position + int64(r.MaxBytes)
	stopsAtOffset := r.UpTo < segmentEnd
	if !stopsAtOffset && maxPosition >= size {
		return size, segmentEnd, nil
	}
	from, err := s.boundaryNearEnd(position, maxPosition, size, stopsAtOffset, r.UpTo)
	if err != nil {
		return 0, 0, err
	}
	end, next = from, r.Offset
	err = s.Scan(from, size, func(h record.Batch, p int64) bool {
		batchEnd := p + int64(h.Length())
		fits := batchEnd <= maxPosition || r.MinOne && p == position
		if !fits || stopsAtOffset && h.BaseOffset() >= r.UpTo {
			if p > position {
				next = h.BaseOffset()
			}
			return false
		}
		end, next = batchEnd, h.NextOffset()
		return true
	})
	var damage *layout.DamageError
	if errors.As(err, &damage) && end > position { // return the batches before the damage
		return end, segmentEnd, nil
	}
	return end, next, err
}

// boundaryNearEnd uses the offset index to find a batch boundary shortly before the end of a read,
// so that Extent has to scan only the last few batches. The read ends at maxPosition or, if
// stopsAtOffset is set, at offset upTo, whichever comes first.
func (s Reader) boundaryNearEnd(position, maxPosition, size int64, stopsAtOffset bool, upTo int64) (int64, error) {
	from := size
	if maxPosition < size {
		p, err := s.VerifiedPosition(s.Offsets.Before(s.class, maxPosition, size))
		if err != nil {
			return 0, err
		}
		from = p
	}
	if stopsAtOffset {
		p, err := s.VerifiedPosition(s.Offsets.LookupAs(s.class, upTo-1))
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

// FirstAt finds the first record at or above offset start whose timestamp is at least ms, within
// the first size bytes.
func (s *Segment) FirstAt(ms, start, size int64) (TimestampOffset, bool, error) {
	// Start from an index entry strictly below ms. An entry with exactly ms might skip an earlier
	// record with the same timestamp, and checking the entry against its batch would not reveal
	// that.
	t, ok, err := s.Times.Lookup(ms - 1)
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

// LargestRecordTimestamp returns the largest timestamp in the first size bytes, or -1. Unlike MaxTimestamp, it
// leaves out the batches without records.
func (s *Segment) LargestRecordTimestamp(size int64) (int64, error) {
	largest := int64(-1)
	_, _, err := s.Search(0, size, func(h record.Batch) bool {
		if h.IsLegacy() || h.Count() > 0 {
			largest = max(largest, h.MaxTimestamp())
		}
		return false
	}, nil)
	return largest, err
}

// Search finds the first record between position and size for which matches is true. It reads the
// records of a batch only if mayHave is true for the batch's header.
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
