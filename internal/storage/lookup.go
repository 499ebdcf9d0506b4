package storage

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// OffsetForTimestamp finds the first record at or after the log start offset whose timestamp is at
// least ms.
func (l *Log) OffsetForTimestamp(ms int64) (found TimestampOffset, ok bool, err error) {
	l.host.stalls.BeginRead()
	defer l.host.stalls.EndRead()
	err = l.readStable(func(v view) (err error) {
		found, ok, err = l.offsetForTimestamp(v, ms)
		return err
	})
	return found, ok, err
}

func (l *Log) offsetForTimestamp(v view, ms int64) (TimestampOffset, bool, error) {
	start := l.start.Load()
	for i, s := range v.segments {
		size, end := v.bounds(i)
		largest, err := l.largestTimestamp(s)
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if largest.Timestamp < ms || end <= start {
			continue
		}
		found, ok, err := s.FirstAt(ms, start, size)
		err = errors.Join(err, l.recheckIndex(s))
		if ok || err != nil {
			return found, ok, err
		}
	}
	return TimestampOffset{}, false, nil
}

// largestTimestamp returns a segment's largest timestamp and its offset.
func (l *Log) largestTimestamp(s *segment.Segment) (index.TimeEntry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.ensureTimestamps(s)
	return s.MaxTimestamp, err
}

// ensureTimestamps makes the segment's timestamp fields valid, like Segment.EnsureScanned. Unlike
// that method, it tolerates a segment other than the active one that ends in the middle of a batch,
// and takes the timestamps from the complete batches. Reads of the incomplete batch still fail. mu
// is held.
func (l *Log) ensureTimestamps(s *segment.Segment) error {
	_, err := s.EnsureScanned()
	damage, damaged := errors.AsType[*DamageError](err)
	if !damaged || damage.Problem != layout.EndsInside || s == l.views.published.active() {
		return err
	}
	l.logger.Error("Sealed segment ends inside a batch; shut the node down and run ottla storage check",
		"partition", l.tp, "file", damage.File, "position", damage.Position)
	s.Scanned, s.EndsMidBatch = true, true
	return nil
}

// MaxTimestamp finds the first record with the largest timestamp (KIP-734). ok is false for an
// empty log.
func (l *Log) MaxTimestamp() (found TimestampOffset, ok bool, err error) {
	l.host.stalls.BeginRead()
	defer l.host.stalls.EndRead()
	err = l.readStable(func(v view) (err error) {
		found, ok, err = l.maxTimestamp(v)
		return err
	})
	return found, ok, err
}

func (l *Log) maxTimestamp(v view) (TimestampOffset, bool, error) {
	bestSegment, largest := 0, index.TimeEntry{Timestamp: -1}
	for i, s := range v.segments {
		t, err := l.largestTimestamp(s)
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if t.Timestamp > largest.Timestamp {
			bestSegment, largest = i, t
		}
	}
	if largest.Timestamp < 0 {
		return TimestampOffset{}, false, nil
	}
	s := v.segments[bestSegment]
	size, _ := v.bounds(bestSegment)
	position, err := s.VerifiedPosition(s.Offsets.Lookup(largest.Offset))
	if err != nil {
		return TimestampOffset{}, false, err
	}
	found, ok, err := s.Search(position, size, func(h record.Batch) bool { return h.MaxTimestamp() == largest.Timestamp },
		func(_, timestamp int64) bool { return timestamp == largest.Timestamp })
	if ok || err != nil {
		return found, ok, err
	}
	return l.maxRemainingTimestamp(v)
}

// maxRemainingTimestamp is maxTimestamp for a log whose largest timestamp belongs to a batch that compaction has
// emptied. The indexes do not know the next largest, so it reads the headers of the segments that may have it.
func (l *Log) maxRemainingTimestamp(v view) (TimestampOffset, bool, error) {
	bestSegment, best := 0, int64(-1)
	for i, s := range slices.Backward(v.segments) {
		largest, err := l.largestTimestamp(s)
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if largest.Timestamp < best {
			continue
		}
		size, _ := v.bounds(i)
		remaining, err := s.LargestRecordTimestamp(size)
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if remaining >= best {
			bestSegment, best = i, remaining
		}
	}
	if best < 0 {
		return TimestampOffset{}, false, nil
	}
	size, _ := v.bounds(bestSegment)
	return v.segments[bestSegment].FirstAt(best, 0, size)
}
