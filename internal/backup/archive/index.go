package archive

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/ottla-io/ottla/internal/env"
)

// A week of 1,000 busy partitions has 60 million extents, so no reader keeps them. It walks back
// through the checkpoints to build an Index, and goes through them again in their order along with the data.

// blockCheckpoints is the resolution at which an index finds the checkpoint of an offset.
const blockCheckpoints = 256

// Span is a range of a copy's offsets, and what a walk back through the checkpoints has found of it.
type Span struct {
	Name     string // of the partition, for messages
	Copy     uint64
	From, To int64
	Bytes    int64
	Holes    []Piece // in order, after Finish

	passed int64 // the number of offsets below To that the walk has passed
	marks  []mark
}

// mark is a span's first piece in a block of checkpoints.
type mark struct{ from, number int64 }

// Span returns the offsets that a restore of a topic's partition has.
func (s State) Span(topic string, index int32) *Span {
	p := s.Partition(s.Topics[topic], index)
	return &Span{Name: fmt.Sprintf("%s-%d", topic, index), Copy: p.Current.ID, From: p.Start, To: p.Current.End}
}

func (s *Span) isCovered() bool { return s.To-s.passed <= s.From }

// Prepend takes the next piece of a walk back, and reports whether the span uses it.
func (s *Span) Prepend(p Piece, number int64) bool {
	if s.isCovered() || p.To > s.To-s.passed { // a writer that could not read a checkpoint has copied its records again
		return false
	}
	s.skipTo(p.To)
	if s.isCovered() {
		return false
	}
	s.passed = s.To - p.From
	s.Bytes += int64(p.Bytes)
	if n := len(s.marks); n > 0 && s.marks[n-1].number/blockCheckpoints == number/blockCheckpoints {
		s.marks = s.marks[:n-1]
	}
	s.marks = append(s.marks, mark{p.From, number})
	return true
}

func (s *Span) skipTo(offset int64) {
	if hole := (Extent{Copy: s.Copy, From: max(offset, s.From), To: s.To - s.passed}); hole.From < hole.To {
		s.Holes = append(s.Holes, Piece{Extent: hole})
		s.passed = s.To - hole.From
	}
}

// Finish ends the walk back.
func (s *Span) Finish() {
	s.skipTo(s.From)
	slices.Reverse(s.Holes)
	slices.Reverse(s.marks)
}

// HoleAt returns the hole that has an offset.
func (s *Span) HoleAt(offset int64) (Piece, bool) {
	i := sort.Search(len(s.Holes), func(i int) bool { return s.Holes[i].To > offset })
	if i == len(s.Holes) || s.Holes[i].From > offset {
		return Piece{}, false
	}
	return s.Holes[i], true
}

// FirstNumber returns the checkpoint from which Index.Block leads to an offset, which must be in a piece.
func (s *Span) FirstNumber(offset int64) int64 {
	return s.marks[sort.Search(len(s.marks), func(i int) bool { return s.marks[i].from > offset })-1].number
}

// Index knows which checkpoints have the pieces of some spans.
type Index struct {
	Numbers []int64 // ascending
	// Damage is that of the checkpoints that could not be read, if they may explain a hole.
	Damage []error
	// Width is how many checkpoints a reader should have in flight.
	Width int

	cache      *pieceCache
	spans      map[uint64]*Span
	open       int            // the spans that are not covered yet
	superseded map[Piece]bool // by later pieces with the same offsets
	lastPieces []Piece        // the last needed one of each object
}

func newIndex(spans []*Span, scratch Scratch) *Index {
	ix := &Index{cache: newPieceCache(scratch), spans: map[uint64]*Span{}, superseded: map[Piece]bool{}}
	for _, s := range spans {
		if !s.isCovered() {
			ix.spans[s.Copy] = s
		}
	}
	ix.open = len(ix.spans)
	return ix
}

// prepend takes the next checkpoint of a walk back.
func (ix *Index) prepend(c *Checkpoint) {
	var lastKey string
	pieces := c.Pieces()
	firstUsed := len(pieces) // the used ones gather at the end
	for _, p := range slices.Backward(pieces) {
		s := ix.spans[p.Copy]
		if s == nil || s.isCovered() {
			continue
		}
		isUsed := s.Prepend(p, c.Number)
		if isUsed {
			firstUsed--
			pieces[firstUsed] = p
		} else {
			ix.superseded[p] = true
		}
		if isUsed && p.Key != lastKey {
			lastKey = p.Key
			ix.lastPieces = append(ix.lastPieces, p)
		}
		if s.isCovered() {
			ix.open--
		}
	}
	if lastKey != "" {
		ix.Numbers = append(ix.Numbers, c.Number)
		ix.cache.put(c.Number, pieces[firstUsed:])
	}
}

func (ix *Index) finish(suspects []error) {
	slices.Reverse(ix.Numbers)
	for _, s := range ix.spans {
		s.Finish()
		if len(s.Holes) > 0 {
			ix.Damage = suspects
		}
	}
}

// Pieces returns those of a checkpoint that the spans use, in their stored order.
func (ix *Index) Pieces(c *Checkpoint) []Piece {
	return slices.DeleteFunc(c.Pieces(), func(p Piece) bool {
		s := ix.spans[p.Copy]
		return s == nil || len(s.marks) == 0 || c.Number < s.marks[0].number || p.To <= s.From || ix.superseded[p]
	})
}

// ReadPieces is Index.Pieces for the checkpoint with a number.
func (a *Archive) ReadPieces(ix *Index, number int64, done func([]Piece, error)) {
	if pieces := ix.cache.get(number); pieces != nil {
		done(pieces, nil)
		return
	}
	a.ReadExtents(number, func(c *Checkpoint, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(ix.Pieces(c), nil)
	})
}

// Block returns the needed checkpoints from a number to the end of its block.
func (ix *Index) Block(first int64) []int64 {
	from, _ := slices.BinarySearch(ix.Numbers, first)
	to, _ := slices.BinarySearch(ix.Numbers, (first/blockCheckpoints+1)*blockCheckpoints)
	return ix.Numbers[from:to]
}

// Locate indexes spans of a checkpoint or of earlier ones. It reads no further back than it must.
func (a *Archive) Locate(last *Checkpoint, spans []*Span) (*Index, error) {
	return a.LocateCached(last, spans, Scratch{})
}

// LocateCached is Locate for a caller of ReadPieces.
func (a *Archive) LocateCached(last *Checkpoint, spans []*Span, scratch Scratch) (*Index, error) {
	const entriesInFlight, minWidth, maxWidth = 100_000, 4, 64
	ix := newIndex(spans, scratch)
	ix.Width = min(max(entriesInFlight/(last.State.Len()+1), minWidth), maxWidth)
	if ix.open == 0 {
		return ix, nil
	}
	var suspects []error // unreadable or absent
	next := last.Number
	err := a.BackExtents(next, ix.Width, func(n int64, c *Checkpoint, unreadable error) bool {
		if n < next {
			suspects = append(suspects, &Damage{NumberedKey(CheckpointPrefix, next), env.ErrObjectMissing})
		}
		next = n - 1
		if c == nil {
			suspects = append(suspects, unreadable)
			return true
		}
		ix.prepend(c)
		if a.OnLocate != nil && n%maxWidth == 0 {
			a.OnLocate(ix.progress())
		}
		return ix.open > 0
	})
	if ix.open > 0 && next > 0 {
		suspects = append(suspects, &Damage{NumberedKey(CheckpointPrefix, next), env.ErrObjectMissing})
	}
	ix.finish(suspects)
	return ix, err
}

func (ix *Index) progress() (offsets, total int64) {
	for _, s := range ix.spans {
		offsets += min(s.passed, s.To-s.From)
		total += s.To - s.From
	}
	return offsets, total
}

// MissingObjects lists the store, and names the needed data objects that are missing or too short.
func (a *Archive) MissingObjects(ix *Index) (losses []string, _ error) {
	needed := ix.lastPieces
	if len(needed) == 0 {
		return nil, nil
	}
	slices.SortFunc(needed, func(a, b Piece) int { return cmp.Compare(a.Key, b.Key) })
	lose := func(p Piece, cause error) {
		losses = append(losses, fmt.Sprintf("%s, %s, and possibly more: %v", ix.spans[p.Copy].Name, p.Offsets(), &Damage{p.Key, cause}))
	}
	err := a.List(DataPrefix, DataKeyPrefix(ix.Numbers[0]), func(objects []env.ObjectInfo) bool {
		for _, o := range objects {
			for ; len(needed) > 0 && needed[0].Key <= o.Key; needed = needed[1:] {
				if p := needed[0]; p.Key < o.Key {
					lose(p, env.ErrObjectMissing)
				} else if p.EndPosition() > o.Size {
					lose(p, env.ErrObjectShort)
				}
			}
		}
		return len(needed) > 0
	})
	if err != nil {
		return nil, err
	}
	for _, p := range needed {
		lose(p, env.ErrObjectMissing)
	}
	return losses, nil
}
