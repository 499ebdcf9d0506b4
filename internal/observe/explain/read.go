package explain

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/record"
)

// Batches gives one batch after the other, and io.EOF behind the last. A batch lasts until the next call.
type Batches func() (record.Batch, error)

// NewLedger returns an empty ledger. With history it keeps records and elections, not only the images.
func NewLedger(history bool) *Ledger {
	return &Ledger{Start: image.Empty, End: image.Empty, history: history}
}

// ReadSnapshot begins the ledger with a snapshot.
func (l *Ledger) ReadSnapshot(id raft.SnapshotID, batches Batches) error {
	d, written := image.NewDelta(image.Empty), int64(-1)
	err := each(batches, func(b record.Batch) error {
		if !b.IsControl() {
			return eachRecord(b, func(_ int64, rec metadata.Record) error { return d.Replay(rec) })
		}
		eachControl(b, func(t record.ControlType, r *record.Record) {
			h := protocol.NewSnapshotHeaderRecord()
			if t == record.SnapshotHeader && h.Decode(wire.NewDecoder(r.Value), 0) == nil {
				written = h.LastContainedLogTimestamp
			}
		})
		return nil
	})
	if err != nil {
		return err
	}
	l.End = d.Apply(image.Provenance{Offset: id.EndOffset - 1, Epoch: id.Epoch, Time: written, BatchAligned: true})
	l.Start, l.Entries = l.End, nil
	return nil
}

// ReadLog adds what a part of the log has behind the end of the ledger.
func (l *Ledger) ReadLog(batches Batches) error {
	d, p := image.NewDelta(l.End), l.End.Provenance
	err := each(batches, func(b record.Batch) error {
		at := time.UnixMilli(b.MaxTimestamp())
		if b.IsControl() {
			l.control(b, at)
		}
		if b.LastOffset() <= l.Start.Provenance.Offset {
			l.noteCovered(b)
		}
		if b.LastOffset() <= p.Offset {
			return nil
		}
		p = image.Provenance{Offset: b.LastOffset(), Epoch: b.LeaderEpoch(), Time: b.MaxTimestamp(), BatchAligned: true}
		if b.IsControl() {
			return nil
		}
		return eachRecord(b, func(offset int64, rec metadata.Record) error {
			l.note(Entry{Offset: offset, Time: at, Record: rec})
			return d.Replay(rec)
		})
	})
	if err != nil {
		return err
	}
	l.End = d.Apply(p)
	return nil
}

// ReadCovered adds the history below the snapshot, to a ledger that has read only the log above it.
func (l *Ledger) ReadCovered(batches Batches) error {
	earlier := &Ledger{Start: l.Start, End: l.Start, history: true}
	if err := earlier.ReadLog(earlier.Committed(batches, l.Start.Provenance.Offset+1)); err != nil {
		return err
	}
	l.Entries = slices.Concat(earlier.Entries, l.Entries)
	l.Elections = slices.Concat(earlier.Elections, l.Elections)
	return nil
}

// noteCovered keeps the records of a batch that the snapshot covers. The state does not depend on
// them, so it skips what it cannot parse.
func (l *Ledger) noteCovered(b record.Batch) {
	if !l.history || b.IsControl() {
		return
	}
	_ = eachRecord(b, func(offset int64, rec metadata.Record) error {
		l.note(Entry{Offset: offset, Time: time.UnixMilli(b.MaxTimestamp()), Record: rec})
		return nil
	})
}

func (l *Ledger) note(e Entry) {
	if _, idle := e.Record.(*metadata.NoOpRecord); l.history && !idle {
		l.Entries = append(l.Entries, e)
	}
}

// Committed is batches up to a high watermark. If there are more the ledger notes it.
func (l *Ledger) Committed(batches Batches, highWatermark int64) Batches {
	return func() (record.Batch, error) {
		b, err := batches()
		if err == nil && b.LastOffset() >= highWatermark {
			l.Uncommitted = true
			return nil, io.EOF
		}
		return b, err
	}
}

// control notes who was elected.
func (l *Ledger) control(b record.Batch, at time.Time) {
	if !l.history {
		return
	}
	eachControl(b, func(t record.ControlType, r *record.Record) {
		m := protocol.NewLeaderChangeMessage()
		if t == record.LeaderChange && m.Decode(wire.NewDecoder(r.Value), 0) == nil {
			l.Elections = append(l.Elections, Election{r.Offset, at, ControlText(m, b.LeaderEpoch())})
		}
	})
}

func each(batches Batches, fn func(record.Batch) error) error {
	for {
		b, err := batches()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = fn(b)
		}
		if err != nil {
			return err
		}
	}
}

func eachRecord(b record.Batch, fn func(offset int64, rec metadata.Record) error) error {
	it := b.Iter(nil)
	var r record.Record
	for it.Next(&r) {
		rec, _, err := metadata.ParseRecord(slices.Clone(r.Value))
		if err == nil {
			err = fn(r.Offset, rec)
		}
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", r.Offset, err)
		}
	}
	return it.Err()
}

func eachControl(b record.Batch, fn func(t record.ControlType, r *record.Record)) {
	it := b.Iter(nil)
	var r record.Record
	for it.Next(&r) {
		if t, err := record.ParseControlKey(r.Key); err == nil {
			fn(t, &r)
		}
	}
}
