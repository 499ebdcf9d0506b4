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

// preloadProducers loads the producer state as of the start of a segment that is about to be
// reindexed, because rebuilding the transaction index needs that state. If the snapshot at that
// offset is missing, preloadProducers writes it again: once the earlier segments are deleted, the
// snapshot is the only source of the state.
func (ld *loader) preloadProducers(s *segment.Segment) error {
	l, base := ld.l, s.Base
	snapshotOffset, err := l.loadProducers(ld.segments, base)
	if err == nil && snapshotOffset != base && s != ld.segments[0] {
		err = l.writeSnapshot(base)
	}
	return err
}

// reloadProducers replaces the producer state with the state at offset end. A snapshot does not
// list the transactions that have ended but whose markers are not committed yet. Those that ended
// before the snapshot are therefore carried over from the current state.
func (l *Log) reloadProducers(end int64) error {
	ended := l.producers.state.Ended
	snapshotOffset, err := l.loadProducers(l.views.published.segments, end)
	if err != nil {
		return err
	}
	ended = slices.DeleteFunc(ended, func(t producer.EndedTxn) bool { return t.Marker >= min(snapshotOffset, end) })
	l.producers.state.Ended = append(ended, l.producers.state.Ended...)
	l.producers.state.OnHighWatermark(l.highWatermark.Load())
	l.updateFirstUnstable()
	return nil
}

// loadProducers replaces the log's producer state with the state at offset end, by loading a
// snapshot and replaying the later batches. from is the offset of that snapshot, or 0 if there was
// none.
func (l *Log) loadProducers(segments []*segment.Segment, end int64) (from int64, err error) {
	l.producers.state.Reset()
	l.producers.state.Expiry = l.cfg.Load().ProducerExpiry
	l.producers.snapshotOffset, err = l.loadLatestSnapshot(l.producers.state, end, l.removeSnapshot)
	if err != nil {
		return 0, err
	}
	from = max(l.producers.snapshotOffset, 0)
	if l.gapless { // the metadata log has no producers, and may have a week of batches since that snapshot
		return from, nil
	}
	return from, replayProducers(l.producers.state, segments, from, end)
}

// producersAt returns an encoded snapshot of the producer state at a segment boundary, without
// changing the log's own state. If the snapshot file at that offset is missing or damaged, it
// replays the log to compute the state. mu is held.
func (l *Log) producersAt(offset int64) ([]byte, error) {
	state := producer.NewState(l.cfg.Load().ProducerExpiry)
	from, err := l.loadLatestSnapshot(state, offset, l.unlinkSnapshot)
	if err == nil {
		err = replayProducers(state, l.views.published.segments, max(from, 0), offset)
	}
	return state.EncodeSnapshot(), err
}

// loadLatestSnapshot loads the newest readable snapshot at or below end into state, and returns its
// offset, or -1. It passes the offsets of unreadable snapshots to discard.
func (l *Log) loadLatestSnapshot(state *producer.State, end int64, discard func(offset int64) error) (int64, error) {
	now := env.ExpiryTime(l.env).UnixMilli()
	for _, offset := range slices.Backward(slices.Clone(l.producers.snapshots)) {
		if offset > end {
			continue
		}
		path := l.path(layout.OffsetName(offset, layout.SnapshotSuffix))
		data, err := env.ReadFile(l.fsys, path)
		if err == nil {
			err = state.LoadSnapshot(data, now)
		}
		if err == nil {
			return offset, nil
		}
		l.logger.Warn("Deleting an unreadable producer snapshot and replaying the log instead", "file", path, "error", err)
		state.Reset()
		if err := discard(offset); err != nil {
			return -1, err
		}
	}
	return -1, nil
}

// replayProducers applies the batches in [from, end) to state.
func replayProducers(state *producer.State, segments []*segment.Segment, from, end int64) error {
	for i, s := range segments {
		if s.Base >= end || i+1 < len(segments) && segments[i+1].Base <= from {
			continue
		}
		if err := replaySegment(state, s, from, end); err != nil {
			return err
		}
	}
	return nil
}

func replaySegment(state *producer.State, s *segment.Segment, from, end int64) error {
	handle, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer handle.Unpin()
	f := &segment.ReadAhead{File: handle}
	defer f.Release()
	position, err := s.VerifiedPosition(s.Offsets.Lookup(from))
	if err != nil {
		return err
	}
	var batchErr error
	err = segment.ScanFile(f, position, s.Size.Load(), func(h record.Batch, p int64) bool {
		if h.LastOffset() < from || !h.HasProducerID() {
			return true
		}
		if h.BaseOffset() >= end {
			return false
		}
		batchErr = replayProducerBatch(state, f, h, p)
		return batchErr == nil
	})
	return errors.Join(err, batchErr)
}

// replayProducerBatch applies the batch with header h at position p to state. It reads the batch's
// records only for a transaction marker; for other batches the header is enough.
func replayProducerBatch(state *producer.State, f env.File, h record.Batch, p int64) error {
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
	state.Update(h, marker)
	return nil
}

// StartVerification begins the check that this partition belongs to a producer's transaction
// (KIP-890). The caller asks the transaction coordinator, and then passes the result to the append
// in AppendOptions. It fails with INVALID_PRODUCER_EPOCH, or with producer.ErrMemoryLimit.
func (l *Log) StartVerification(producerID int64, epoch int16, sequence int32, bumpsEpoch bool) (*Verification, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.state.StartVerification(producerID, epoch, sequence, bumpsEpoch, l.env.Now().UnixMilli())
}
