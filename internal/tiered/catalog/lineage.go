package catalog

import (
	"cmp"
	"slices"
	"sort"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// Lineage is the history of a log: its leader epochs and its end offset. An epoch and an offset
// identify a record and all before it, so the lineage tells which remote records are the log's.
// The others were written by a leader that an unclean election has overruled.
type Lineage struct {
	Epochs []checkpoint.EpochStart
	End    int64
}

// Lineage returns the segment's own history.
func (s *Segment) Lineage() Lineage { return Lineage{s.Epochs(), s.Next} }

// EpochAt returns the epoch of the record at an offset, or -1.
func (l Lineage) EpochAt(offset int64) int32 {
	for _, e := range slices.Backward(l.Epochs) {
		if e.Start <= offset {
			return e.Epoch
		}
	}
	return -1
}

// bounds returns the offsets of an epoch; the range is empty for an unknown one.
func (l Lineage) bounds(epoch int32) (from, to int64) {
	i, ok := slices.BinarySearchFunc(l.Epochs, epoch, func(e checkpoint.EpochStart, epoch int32) int { return cmp.Compare(e.Epoch, epoch) })
	switch {
	case !ok:
		return 0, 0
	case i+1 < len(l.Epochs):
		return l.Epochs[i].Start, min(l.Epochs[i+1].Start, l.End)
	}
	return l.Epochs[i].Start, l.End
}

// Between returns the epochs with records in [from, to); the first starts at from or later.
func (l Lineage) Between(from, to int64) (epochs []checkpoint.EpochStart) {
	for _, e := range l.Epochs {
		if start, end := l.bounds(e.Epoch); max(start, from) < min(end, to) {
			epochs = append(epochs, checkpoint.EpochStart{Epoch: e.Epoch, Start: max(start, from)})
		}
	}
	return epochs
}

// SharedTo returns the offset up to which the records of s are in the lineage; s.Base if none is.
func (l Lineage) SharedTo(s *Segment) int64 {
	own := Lineage{s.Epochs(), s.Next}
	for _, e := range slices.Backward(own.Epochs) {
		from, to := l.bounds(e.Epoch)
		start, end := own.bounds(e.Epoch)
		if max(from, start) < min(to, end) {
			return min(to, end)
		}
	}
	return s.Base
}

// Span is the range of a log's offsets that one remote segment serves.
type Span struct {
	*Segment
	From, To int64
}

// Spans are ascending and do not overlap.
type Spans []Span

// Spans returns the finished segments that hold records of the lineage. With whole, it leaves out
// those that hold other records too.
func (p *Partition) Spans(l Lineage, whole bool) (spans Spans) {
	var reached int64
	spans = slices.Grow(spans, len(p.Segments))
	for _, s := range p.Segments {
		from, to := max(s.Base, reached), l.SharedTo(s)
		if s.State == CopyFinished && from < to && (!whole || to == s.Next) {
			spans, reached = append(spans, Span{s, from, to}), to
		}
	}
	return spans
}

// After returns the spans that end above an offset.
func (s Spans) After(offset int64) Spans {
	return s[sort.Search(len(s), func(i int) bool { return s[i].To > offset }):]
}

// Reach returns the first offset from the given one on that no span covers.
func (s Spans) Reach(offset int64) int64 {
	for _, span := range s.After(offset) {
		if span.From > offset {
			break
		}
		offset = span.To
	}
	return offset
}

// StartOf returns where the span of a new segment will begin.
func (s Spans) StartOf(segment *Segment) int64 {
	from := segment.Base
	for _, span := range s.After(from) {
		if compareSegments(span.Segment, segment) < 0 {
			from = span.To
		}
	}
	return from
}

// Containing returns the finished segments, of any lineage, that hold an offset.
func (p *Partition) Containing(offset int64) (found []*Segment) {
	for _, s := range p.Segments {
		if s.State == CopyFinished && s.Base <= offset && offset < s.Next {
			found = append(found, s)
		}
	}
	return found
}

// EpochsBefore recovers the epochs between start and the first one that a log still knows. Where
// lineages compete for an offset, the latest epoch that can precede the known ones wins.
func (p *Partition) EpochsBefore(first checkpoint.EpochStart, start int64) (epochs []checkpoint.EpochStart) {
	for first.Start > start {
		var best []checkpoint.EpochStart
		for _, s := range p.Containing(first.Start - 1) {
			epoch := s.Lineage().EpochAt(first.Start - 1)
			if epoch >= 0 && epoch <= first.Epoch && (best == nil || epoch > best[len(best)-1].Epoch) {
				best = s.Lineage().Between(start, first.Start)
			}
		}
		if best == nil {
			break
		}
		epochs, first = append(best, epochs...), best[0]
	}
	return epochs
}

// Bytes returns the span's share of its segment, so that an overlap does not count twice. It is an
// estimate if the upload has not noted that overlap.
func (s Span) Bytes() int64 {
	if s.From == s.Base && s.To == s.Next {
		return s.Size
	}
	if n, ok := s.Notes(); ok && n.OverlapTo == s.From && s.To == s.Next {
		return s.Size - n.OverlapBytes
	}
	return int64(float64(s.Size) * (float64(s.To-s.From) / float64(s.Next-s.Base)))
}
