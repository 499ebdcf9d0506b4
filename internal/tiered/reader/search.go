package reader

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// TimestampSearch finds the first record in [From, To) whose timestamp is at least Timestamp.
type TimestampSearch struct {
	Spans     catalog.Spans
	Timestamp int64
	From, To  int64

	// Found is the result; nil if there is no such record.
	Found  *storage.TimestampOffset
	cursor *cursor
}

// Search runs s. If it returns ErrPending, later gets the outcome.
func (r *Reader) Search(s *TimestampSearch, later func(error)) error { return r.run(s.read, later) }

func (s *TimestampSearch) read(a *attempt) error {
	defer a.consume(math.MaxInt64)
	for ; s.From < s.To && s.Found == nil; s.From, s.cursor = s.Spans[0].To, nil {
		if s.Spans = s.Spans.After(s.From); len(s.Spans) == 0 || s.Spans[0].From > s.From {
			return fmt.Errorf("%w %d", ErrNoSegment, s.From)
		}
		if s.Spans[0].MaxTimestamp >= s.Timestamp {
			if err := s.searchSpan(a, s.Spans[0]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *TimestampSearch) searchSpan(a *attempt, span catalog.Span) (err error) {
	if s.cursor == nil {
		if s.cursor, err = a.seekTime(span.Segment, s.Timestamp); err != nil {
			return err
		}
	}
	dec := record.GetDecompressor()
	defer dec.Release()
	return a.scan(s.cursor, func(b record.Batch) (bool, error) {
		if b.BaseOffset() >= span.To || b.MaxTimestamp() < s.Timestamp {
			return b.BaseOffset() < span.To, nil
		}
		offset, timestamp, ok, err := b.Find(dec, func(offset, timestamp int64) bool { return timestamp >= s.Timestamp && offset >= s.From })
		if ok {
			s.Found = &storage.TimestampOffset{Timestamp: timestamp, Offset: offset, LeaderEpoch: b.LeaderEpoch()}
		}
		return !ok, err
	})
}

// seekTime returns a cursor before which all records are older than ms.
func (a *attempt) seekTime(s *catalog.Segment, ms int64) (*cursor, error) {
	entries, err := a.r.layout.Index(s, objects.TimeIndex, a.source)
	if err != nil && !lost(err) {
		return nil, err
	}
	e, ok := index.TimeBefore(entries, s.Base, ms)
	c, err := a.seek(s, e.Offset)
	confirmed := !ok
	if ok && err == nil {
		err = a.scan(c, func(b record.Batch) (bool, error) {
			confirmed = b.MaxTimestamp() == e.Timestamp
			return b.LastOffset() < e.Offset, nil
		})
	}
	if err == nil && !confirmed { // the index has no checksum
		c, err = a.seek(s, s.Base)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// StateSearch rebuilds the leader epochs and the producer state of a log at an offset.
type StateSearch struct {
	Segment *catalog.Segment // holds Offset-1
	Offset  int64
	// Earlier are the finished segments that hold the offset before Segment's base.
	Earlier []*catalog.Segment

	// Epochs and Producers are the result.
	Epochs    []checkpoint.EpochStart
	Producers *producer.State

	replayFrom int64
	cursor     *cursor
}

// Rebuild runs s. If it returns ErrPending, later gets the outcome.
func (r *Reader) Rebuild(s *StateSearch, later func(error)) error { return r.run(s.read, later) }

func (s *StateSearch) read(a *attempt) error {
	defer a.consume(math.MaxInt64)
	if s.cursor == nil {
		if err := s.readEpochs(a); err != nil {
			return err
		}
		if err := s.readSnapshot(a); err != nil || s.replayFrom == s.Offset {
			return err
		}
		c, err := a.seek(s.Segment, s.replayFrom)
		if err != nil {
			return err
		}
		s.cursor = c
	}
	return a.scan(s.cursor, func(b record.Batch) (bool, error) {
		marker, err := producer.MarkerOf(b)
		if err == nil && b.BaseOffset() >= s.replayFrom && b.BaseOffset() < s.Offset {
			s.Producers.Update(b, marker)
			s.Producers.OnHighWatermark(s.Offset)
		}
		return b.NextOffset() < s.Offset, err
	})
}

func (s *StateSearch) readEpochs(a *attempt) error {
	text, err := a.r.layout.Index(s.Segment, objects.LeaderEpochs, a.source)
	if err != nil {
		return err
	}
	if notes, noted := s.Segment.Notes(); noted && catalog.Checksum(text) != notes.LeaderEpochsCRC {
		return corruptIndex(s.Segment, "leader epochs", errChecksum)
	}
	epochs, err := checkpoint.ParseLeaderEpochs(text)
	lineage := catalog.Lineage{Epochs: epochs, End: s.Offset}
	if err != nil || lineage.SharedTo(s.Segment) != s.Offset {
		return corruptIndex(s.Segment, "leader epochs", cmp.Or(err, errors.New("they contradict the segment's metadata")))
	}
	s.Epochs = lineage.Between(0, s.Offset)
	return nil
}

// readSnapshot loads the segment's snapshot if that is for Offset, and else that of a predecessor.
// A segment without a predecessor starts the log.
func (s *StateSearch) readSnapshot(a *attempt) error {
	s.Producers, s.replayFrom = producer.NewState(math.MaxInt64), s.Segment.Base
	lineage := catalog.Lineage{Epochs: s.Epochs, End: s.Offset}
	for _, source := range append([]*catalog.Segment{s.Segment}, s.Earlier...) {
		if lineage.SharedTo(source) != source.Next {
			continue
		}
		producers, err := a.producersAfter(source)
		if err != nil {
			return err
		}
		s.Producers, s.replayFrom = producers, source.Next
		break
	}
	return nil
}
