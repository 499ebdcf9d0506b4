package sharepartition

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/share"
)

// deliveryState is the state of a record. The numbers are those of the share coordinator's records.
type deliveryState int8

const (
	available deliveryState = iota
	acquired
	acknowledged
	archiving // on its way to the dead-letter topic
	archived
)

func (s deliveryState) final() bool { return s == acknowledged || s == archived }

// delivery is all that is known of a record.
type delivery struct {
	state      deliveryState
	count      int16
	cohort     offsets       // the records that were first acquired together with it; zero if unknown or final
	owner      string        // the member that has acquired it
	ackedBy    string        // the member whose acknowledgement is not stored yet, and may be repeated
	deadline   time.Duration // of the owner's lock
	acquiredAt time.Duration // which a renewal leaves as it is
	rejected   bool          // why it is archiving; else it reached the delivery limit
	unsaved    bool          // changed since the last write began
	saving     bool          // part of the write that is in flight
}

func (d delivery) stored() bool     { return !d.unsaved && !d.saving }
func (d delivery) acquirable() bool { return d.state == available && d.stored() }

// become ends the lock, if there is one, and has the new state stored.
func (d *delivery) become(s deliveryState) {
	next := delivery{state: s, count: d.count, unsaved: true}
	if s == available {
		next.cohort = d.cohort
	}
	*d = next
}

// offsets is the range from <= offset < to.
type offsets struct{ from, to int64 }

func (o offsets) size() int64 { return o.to - o.from }

// span is the offsets first to last.
type span struct {
	first, last int64
	delivery
}

func (s span) size() int64 { return s.last - s.first + 1 }

// window is the records in flight. Its spans cover start <= offset < end without gaps. Records below
// are done with; those from end on were never delivered.
type window struct {
	start, end int64
	spans      []span
}

func newWindow(start int64, batches []share.Batch) window {
	w := window{start: start, end: start}
	for _, b := range share.Merge(start, batches) {
		d := delivery{state: deliveryState(b.DeliveryState), count: b.DeliveryCount}
		if d.state != archiving && !d.state.final() {
			d.state, d.cohort = available, offsets{b.FirstOffset, b.LastOffset + 1}
		}
		w.extend(b.FirstOffset, delivery{})
		w.extend(b.LastOffset+1, d)
	}
	w.tidy()
	return w
}

// restoredWindow is newWindow for batches that the coordinator does not have.
func restoredWindow(start int64, batches []share.Batch) window {
	w := newWindow(start, batches)
	for s := range w.all() {
		s.unsaved = true
	}
	return w
}

func (w *window) extend(end int64, d delivery) {
	if end > w.end {
		w.spans, w.end = append(w.spans, span{w.end, end - 1, d}), end
	}
}

// cut makes a span begin at offset, and returns its index.
func (w *window) cut(offset int64) int {
	i, _ := slices.BinarySearchFunc(w.spans, offset, func(s span, o int64) int { return cmp.Compare(s.last, o) })
	if i == len(w.spans) || w.spans[i].first >= offset {
		return i
	}
	w.spans = slices.Insert(w.spans, i, w.spans[i])
	w.spans[i].last, w.spans[i+1].first = offset-1, offset
	return i + 1
}

// between yields the spans of the offsets from <= offset < to. The loop must not cut others.
func (w *window) between(from, to int64) iter.Seq[*span] {
	return func(yield func(*span) bool) {
		if from >= to {
			return
		}
		for i, end := w.cut(from), w.cut(to); i < end; i++ {
			if !yield(&w.spans[i]) {
				return
			}
		}
	}
}

func (w *window) all() iter.Seq[*span] { return w.between(w.start, w.end) }

func (w *window) find(match func(delivery) bool) (span, bool) {
	for _, s := range w.spans {
		if match(s.delivery) {
			return s, true
		}
	}
	return span{}, false
}

// skip archives the offsets from <= offset < to that nobody holds: there is nothing to deliver at them.
func (w *window) skip(from, to int64) {
	w.extend(to, delivery{})
	for s := range w.between(from, to) {
		if s.state == available {
			s.become(archived)
		}
	}
}

// tidy moves the start past what is done with, and joins neighbours that are alike.
func (w *window) tidy() {
	kept := w.spans[:0]
	for _, s := range w.spans {
		switch n := len(kept); {
		case n == 0 && s.state.final():
			w.start = s.last + 1
		case n > 0 && kept[n-1].delivery == s.delivery:
			kept[n-1].last = s.last
		default:
			kept = append(kept, s)
		}
	}
	w.spans = kept
}

// takeUnsaved returns the next write, and marks its spans as saving.
func (w *window) takeUnsaved() share.State {
	change, completed := share.State{StartOffset: w.start}, int64(0)
	for s := range w.all() {
		if s.state.final() {
			completed += s.size()
		}
		if s.unsaved {
			s.unsaved, s.saving = false, true
			change.Batches = append(change.Batches, share.Batch{FirstOffset: s.first, LastOffset: s.last, DeliveryState: int8(s.state), DeliveryCount: s.count})
		}
	}
	change.Completed = int32(min(completed, math.MaxInt32))
	return change
}

// markSaved ends a write that has succeeded.
func (w *window) markSaved() {
	for s := range w.all() {
		if s.saving = false; !s.unsaved {
			s.ackedBy = ""
		}
	}
}

// markUnsaved has the next write repeat one that has failed.
func (w *window) markUnsaved() {
	for s := range w.all() {
		s.unsaved, s.saving = s.unsaved || s.saving, false
	}
}
