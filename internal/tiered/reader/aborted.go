package reader

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// aborted collects the aborted transactions with records in [f.Offset, to). Their markers can be in
// any later segment.
func (a *attempt) aborted(f Fetch, to int64) (txns []storage.AbortedTxn, incomplete bool, err error) {
	reached := f.Offset
	for i, span := range f.Spans {
		if reached >= f.LocalStart || span.From > reached {
			break
		}
		entries, stable, err := a.txnIndex(span.Segment, f.Spans[:i])
		if err != nil {
			return nil, false, err
		}
		end := min(span.To, f.LocalStart)
		for _, e := range entries {
			if e.Last < reached || e.Last >= end {
				continue
			}
			if e.First < to {
				txns = append(txns, storage.AbortedTxn{ProducerID: e.ProducerID, FirstOffset: e.First})
			}
			if e.LastStable >= to {
				return txns, false, nil
			}
		}
		if end == span.Next && stable >= to {
			return txns, false, nil
		}
		reached = span.To
	}
	if reached < f.LocalStart {
		return nil, false, fmt.Errorf("%w %d", ErrNoSegment, reached)
	}
	return txns, true, nil
}

// txnIndex returns the transaction index of a segment that a read reaches after the earlier spans.
// stable is the last stable offset at the segment's end, or 0 if that is unknown.
func (a *attempt) txnIndex(s *catalog.Segment, earlier catalog.Spans) (entries []index.TxnEntry, stable int64, err error) {
	if s.TxnIndexEmpty {
		return nil, 0, nil
	}
	scan, started := a.r.abortScans.get(s)
	if started && scan.done.Load() && !scan.aborted && len(scan.leading) == 0 {
		return nil, scan.stable, nil
	}
	data, err := a.r.layout.Index(s, objects.TxnIndex, a.source)
	switch {
	case errors.Is(err, env.ErrObjectMissing), errors.Is(err, objects.ErrCorrupt):
		if !started {
			scan = &abortScan{open: map[int64]bool{}, leading: map[int64]int64{}}
			a.r.abortScans.put(s, scan)
		}
		if needed, scanErr := scan.needsIndex(a, s, earlier); needed || scanErr != nil {
			return nil, 0, cmp.Or(scanErr, err)
		}
		return nil, scan.stable, nil
	case err != nil:
		return nil, 0, err
	}
	if entries, err = index.ParseTxns(data, s.Base); err != nil {
		return nil, 0, corruptIndex(s, "transaction index", err)
	}
	return entries, 0, nil
}

// abortScan tells a transaction index that was lost from one that never existed. Older Kafka
// versions do not set TxnIndexEmpty, so their metadata is the same in both cases. The segment's
// markers differ.
type abortScan struct {
	mu     sync.Mutex // taken before Reader.mu
	cursor *cursor
	open   map[int64]bool // by producer: its latest transactional batch is not a marker

	// The result is immutable once done is set.
	done    atomic.Bool
	aborted bool            // a marker aborts records of this segment
	leading map[int64]int64 // by producer: the offset of an abort marker that is its first batch
	stable  int64           // the last stable offset at the segment's end
}

// needsIndex reports whether a marker of s aborts records of s or of the earlier spans.
func (x *abortScan) needsIndex(a *attempt, s *catalog.Segment, earlier catalog.Spans) (bool, error) {
	if err := x.run(a, s); err != nil {
		return false, err
	}
	if x.aborted || len(x.leading) == 0 || len(earlier) == 0 {
		return x.aborted, nil
	}
	previous := earlier[len(earlier)-1]
	if previous.To != previous.Next { // its snapshot is of another lineage
		return true, nil
	}
	producers, err := a.producersAfter(previous.Segment)
	if err != nil {
		return false, err
	}
	for _, p := range producers.All() {
		if p.TxnStart >= 0 && x.leading[p.ID] >= previous.To {
			return true, nil
		}
	}
	return false, nil // the abort of a transaction without records has no index entry
}

// run continues the scan.
func (x *abortScan) run(a *attempt, s *catalog.Segment) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.done.Load() {
		return nil
	}
	if x.cursor == nil {
		c, err := a.seek(s, s.Base)
		if err != nil {
			return err
		}
		x.cursor = c
	}
	err := a.scan(x.cursor, x.note)
	if a.consume(x.cursor.position); err != nil {
		return err
	}
	producers, err := a.producersAfter(s)
	if err != nil {
		return err
	}
	undecided, _ := producers.FirstUndecided()
	x.stable, x.open = min(undecided, s.Next), nil
	x.done.Store(true)
	return nil
}

func (x *abortScan) note(b record.Batch) (more bool, err error) {
	if !b.IsTransactional() {
		return true, nil
	}
	marker, err := producer.MarkerOf(b)
	if err != nil {
		return false, err
	}
	if open, seen := x.open[b.ProducerID()]; marker != nil && !marker.Commit {
		if x.aborted = x.aborted || open; !seen {
			x.leading[b.ProducerID()] = b.BaseOffset()
		}
	}
	x.open[b.ProducerID()] = marker == nil
	return !x.aborted, nil
}

// producersAfter returns the producer state at the end of a segment.
func (a *attempt) producersAfter(s *catalog.Segment) (*producer.State, error) {
	data, err := a.r.layout.Index(s, objects.ProducerSnapshot, a.source)
	if err != nil {
		return nil, err
	}
	producers := producer.NewState(math.MaxInt64)
	if err := producers.LoadSnapshot(data, 0); err != nil {
		return nil, corruptIndex(s, "producer snapshot", err)
	}
	return producers, nil
}
