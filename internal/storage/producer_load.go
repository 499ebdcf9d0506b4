package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// preloadProducers brings the producer state to the beginning of a segment that is recovered: its transaction index depends on it.
// The snapshot there may have been lost, and once the segments before it are deleted nothing else knows what it says.
func (ld *loading) preloadProducers(s *segment.Segment) error {
	l, base := ld.l, s.Base
	from, err := l.loadProducers(ld.segments, base, base)
	if err == nil && from != base && s != ld.segments[0] {
		err = l.writeSnapshot(base)
	}
	return err
}

// reloadProducers brings the producer state to end: from the newest snapshot, and from the log behind that. A snapshot does not say which
// transactions have ended above the high watermark; that stays known.
func (l *Log) reloadProducers(end int64) error {
	ended := l.producers.Ended
	from, err := l.loadProducers(l.published.segments, end, end)
	if err != nil {
		return err
	}
	ended = slices.DeleteFunc(ended, func(t producer.EndedTxn) bool { return t.Marker >= min(from, end) })
	l.producers.Ended = append(ended, l.producers.Ended...)
	l.producers.OnHighWatermark(l.high.Load())
	l.noteUndecided()
	return nil
}

// loadProducers brings the producer state to offset end, with the newest snapshot at or below atMost; from is the offset of that one.
func (l *Log) loadProducers(segments []*segment.Segment, atMost, end int64) (from int64, err error) {
	l.producers.Reset()
	l.producers.Expiry = l.cfg.Load().ProducerExpiry
	l.snapshotted = -1
	now := l.env.Now().UnixMilli()
	for _, offset := range slices.Backward(slices.Clone(l.snapshots)) {
		if offset > atMost {
			continue
		}
		path := l.path(layout.OffsetName(offset, layout.SnapshotSuffix))
		data, err := env.ReadFile(l.fsys, path)
		if err == nil {
			err = l.producers.LoadSnapshot(data, now)
		}
		if err == nil {
			from, l.snapshotted = offset, offset
			break
		}
		l.logger.Warn("Deleting an unreadable producer snapshot", "file", path, "err", err)
		l.producers.Reset()
		if err := l.removeSnapshot(offset); err != nil {
			return 0, err
		}
	}
	return from, l.replayProducers(segments, from, end)
}

// replayProducers takes note of the batches in [from, end).
func (l *Log) replayProducers(segments []*segment.Segment, from, end int64) error {
	for i, s := range segments {
		if s.Base >= end || i+1 < len(segments) && segments[i+1].Base <= from {
			continue
		}
		if err := l.replaySegment(s, from, end); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) replaySegment(s *segment.Segment, from, end int64) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer f.Unpin()
	position, err := s.Hint(s.Offsets.Lookup(from))
	if err != nil {
		return err
	}
	var inner error
	err = segment.ScanFile(f, position, s.Size.Load(), func(h record.Batch, p int64) bool {
		if h.LastOffset() < from || !h.HasProducerID() {
			return true
		}
		if h.BaseOffset() >= end {
			return false
		}
		inner = l.replayProducer(f, h, p)
		return inner == nil
	})
	return errors.Join(err, inner)
}

func (l *Log) replayProducer(f env.File, h record.Batch, p int64) error {
	var marker *record.EndTxn
	if h.IsControl() {
		b := make(record.Batch, h.Length())
		if _, err := f.ReadAt(b, p); err != nil {
			return fmt.Errorf("read %s at %d: %w", f.Name(), p, err)
		}
		var err error
		if marker, err = producer.MarkerOf(b); err != nil {
			return &DamageError{File: f.Name(), Position: p, Problem: err.Error()}
		}
	}
	l.producers.Update(h, marker)
	return nil
}

// StartVerification returns what a transactional batch has to present in AppendOptions.
// Errors: INVALID_PRODUCER_EPOCH.
func (l *Log) StartVerification(producerID int64, epoch int16, sequence int32, bumpsEpoch bool) (*Verification, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.StartVerification(producerID, epoch, sequence, bumpsEpoch, l.env.Now().UnixMilli())
}
