package reader

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
	"github.com/ottla-io/ottla/internal/uuid"
)

// walk is the search for the abort markers of a span's records in later segments. The Reader remembers
// how far it has got, so that a cache miss does not restart it. A walk is immutable.
type walk struct {
	reached int64
	last    uuid.UUID // the segment that ends at reached, which identifies the lineage
	stable  int64     // all transactions that begin below it end below reached
	aborted []index.TxnEntry
}

// aborted collects the aborted transactions with records in [f.Offset, to), which lie in the first span.
func (a *attempt) aborted(f Fetch, to int64) (txns []storage.AbortedTxn, incomplete bool, err error) {
	collect := func(entries []index.TxnEntry, end int64) (complete bool) {
		for _, e := range index.TxnsFrom(entries, f.Offset) {
			if e.Last >= end {
				break
			}
			if e.First < to {
				txns = append(txns, storage.AbortedTxn{ProducerID: e.ProducerID, FirstOffset: e.First})
			}
			if e.LastStable >= to {
				return true
			}
		}
		return false
	}
	own, err := a.txnIndex(f.Spans[0].Segment, nil)
	if err != nil || collect(own, min(f.Spans[0].To, f.LocalStart)) {
		return txns, false, err
	}
	w, err := a.walkTo(f, to)
	if err != nil || collect(w.aborted, f.LocalStart) {
		return txns, false, err
	}
	return txns, w.stable < to || w.reached > f.LocalStart, nil
}

// walkTo continues the walk of the first span until the transactions below an offset are decided, or
// the local segments begin.
func (a *attempt) walkTo(f Fetch, to int64) (walk, error) {
	first, next := f.Spans[0], 0
	w, known := a.r.walks.get(first.Segment)
	if rest := f.Spans.After(w.reached - 1); known && len(rest) > 0 && rest[0].ID == w.last && rest[0].To == w.reached {
		next = len(f.Spans) - len(rest) + 1
	} else {
		w = walk{reached: first.From}
	}
	for ; w.stable < to && w.reached < f.LocalStart; next++ {
		if next == len(f.Spans) || f.Spans[next].From > w.reached {
			return walk{}, fmt.Errorf("%w %d", ErrNoSegment, w.reached)
		}
		span := f.Spans[next]
		entries, err := a.txnIndex(span.Segment, f.Spans[:next])
		if err != nil {
			return walk{}, err
		}
		if w = w.over(span, entries, first); w.stable >= to && !a.vouchedFor(span.Segment) {
			return w, nil // enough for this read even if the index is cut, but not for later reads
		}
		if err := a.finishSpan(&w, span, entries, f.Spans[:next], to); err != nil {
			return walk{}, err
		}
		if span.To == span.Next && (!span.TxnIndexEmpty || w.reached >= f.LocalStart) {
			a.r.walks.put(first.Segment, w)
		}
	}
	return w, nil
}

// over returns the walk after a span with these entries.
func (w walk) over(span catalog.Span, entries []index.TxnEntry, first catalog.Span) walk {
	w.aborted = slices.Clip(w.aborted)
	for _, e := range entries {
		if e.Last < w.reached || e.Last >= span.To {
			continue
		}
		if w.stable = max(w.stable, e.LastStable); span != first && e.First < first.Next {
			w.aborted = append(w.aborted, e)
		}
	}
	w.reached, w.last = span.To, span.ID
	return w
}

// finishSpan makes sure that a span's index was whole. It then tries to end the walk with the span's
// producer snapshot, because without TxnIndexEmpty each further segment costs a download.
func (a *attempt) finishSpan(w *walk, span catalog.Span, entries []index.TxnEntry, earlier catalog.Spans, to int64) error {
	if len(entries) > 0 && !a.vouchedFor(span.Segment) {
		switch cut, err := a.abortsAfter(span.Segment, entries[len(entries)-1].Last, earlier); {
		case err != nil:
			return err
		case cut:
			return corruptIndex(span.Segment, "transaction index", errors.New("it ends before the segment's last abort marker"))
		}
	}
	if w.stable >= to || span.TxnIndexEmpty || span.To != span.Next {
		return nil
	}
	producers, err := a.producersAfter(span.Segment)
	if err == nil {
		undecided, _ := producers.FirstUndecided()
		w.stable = max(w.stable, min(undecided, span.Next))
	} else if !lost(err) {
		return err
	}
	return nil
}

// vouchedFor reports whether a checksum or a size proves that a transaction index is whole.
func (a *attempt) vouchedFor(s *catalog.Segment) bool {
	_, noted := s.Notes()
	return noted || a.r.layout.RecordsIndexSizes()
}

// lost reports whether an object is missing or damaged, as opposed to out of reach.
func lost(err error) bool {
	return errors.Is(err, env.ErrObjectMissing) || errors.Is(err, env.ErrObjectShort) || errors.Is(err, objects.ErrCorrupt)
}

var errChecksum = errors.New("its checksum is not that of the upload")

// txnIndex returns the transaction index of a segment that a read reaches after the earlier spans.
func (a *attempt) txnIndex(s *catalog.Segment, earlier catalog.Spans) ([]index.TxnEntry, error) {
	if s.TxnIndexEmpty {
		return nil, nil
	}
	if scan, ok := a.r.abortScans.get(s); ok && scan.foundNoAbort() {
		return nil, nil
	}
	data, err := a.r.layout.Index(s, objects.TxnIndex, a.source)
	switch _, noted := s.Notes(); {
	case !noted && lost(err):
		if needed, scanErr := a.abortsAfter(s, -1, earlier); needed || scanErr != nil {
			return nil, cmp.Or(scanErr, err)
		}
		return nil, nil
	case err != nil:
		return nil, err
	}
	if entries := a.parsedTxns(data); entries != nil {
		return entries, nil
	}
	if notes, noted := s.Notes(); noted && catalog.Checksum(data) != notes.TxnIndexCRC {
		return nil, corruptIndex(s, "transaction index", errChecksum)
	}
	entries, err := index.ParseTxns(data, s.Base)
	if err != nil {
		return nil, corruptIndex(s, "transaction index", err)
	}
	a.keepParsedTxns(entries)
	return entries, nil
}

// parsedTxns returns the entries of the transaction index that source has just returned, if an earlier read has
// verified and parsed that download.
func (a *attempt) parsedTxns(data []byte) []index.TxnEntry {
	if len(data) == 0 { // the layout may have read only the manifest
		return nil
	}
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	return a.index.txns
}

// keepParsedTxns stores the entries with their download, and charges them to its cache.
func (a *attempt) keepParsedTxns(entries []index.TxnEntry) {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	if e := a.index; len(entries) > 0 && e.element != nil {
		before := e.cost()
		e.txns = entries
		e.cache.bytes += e.cost() - before
	}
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
