package archive

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
)

// Piece is an extent with its place in the store.
type Piece struct {
	From, To int64
	Key      string // "" for a hole: offsets of which no readable checkpoint has an extent
	Position int64
	Bytes    int32
	CRC      uint32
}

// IsHole reports whether the piece stands for records that are lost.
func (p Piece) IsHole() bool { return p.Key == "" }

// Offsets prints the piece's offsets.
func (p Piece) Offsets() string { return fmt.Sprintf("offsets %d to %d", p.From, p.To-1) }

// Pieces passes each extent of a checkpoint to visit, with the id of its copy.
func (c *Checkpoint) Pieces(visit func(copyID uint64, p Piece)) {
	for _, o := range c.Objects {
		var position int64
		for _, e := range o.Extents {
			visit(e.Copy, Piece{e.From, e.To, o.Key, position, e.Bytes, e.CRC})
			position += int64(e.Bytes)
		}
	}
}

// CopyPiece is a piece with the id of its copy.
type CopyPiece struct {
	Copy uint64
	Piece
}

// PiecesDownwards returns the pieces of some copies, with the highest offsets first.
func (c *Checkpoint) PiecesDownwards(isWanted func(copyID uint64) bool) (all []CopyPiece) {
	c.Pieces(func(id uint64, p Piece) {
		if isWanted(id) {
			all = append(all, CopyPiece{id, p})
		}
	})
	slices.SortStableFunc(all, func(a, b CopyPiece) int { return cmp.Compare(b.To, a.To) })
	return all
}

// Span is a range of a copy's offsets, and the pieces that cover it.
type Span struct {
	Copy     uint64
	From, To int64
	Pieces   []Piece // in order and without gaps; the first may begin before From
}

// Span returns the offsets that a restore of the partition has.
func (p *Partition) Span() *Span {
	return &Span{Copy: p.Current.ID, From: p.Start, To: p.Current.End}
}

// Lowest returns the offset down to which the span is covered while its pieces are in reverse.
func (s *Span) Lowest() int64 {
	if len(s.Pieces) == 0 {
		return s.To
	}
	return s.Pieces[len(s.Pieces)-1].From
}

// Locate finds the pieces of spans in the checkpoints up to a number. It reads no further back than it
// must. It returns the damage of the checkpoints that it needed and could not read, which may explain holes.
func (a *Archive) Locate(number int64, spans []*Span) (damage []error, _ error) {
	open := map[uint64]*Span{}
	for _, s := range spans {
		if s.From < s.To {
			open[s.Copy] = s
		}
	}
	if len(open) == 0 {
		return nil, nil
	}
	var suspects []error // unreadable or absent since the last checkpoint that was read
	next := number
	err := a.Back(number, Width, func(n int64, c *Checkpoint, unreadable error) bool {
		if n < next {
			suspects = append(suspects, &Damage{NumberedKey(CheckpointPrefix, next), env.ErrObjectMissing})
		}
		if next = n - 1; c == nil {
			suspects = append(suspects, unreadable)
			return true
		}
		for _, p := range c.PiecesDownwards(func(id uint64) bool { return open[id] != nil }) {
			if s := open[p.Copy]; s != nil {
				if s.Prepend(p.Piece); s.Lowest() <= s.From {
					delete(open, p.Copy)
				}
			}
		}
		return len(open) > 0
	})
	if len(open) > 0 && next > 0 {
		suspects = append(suspects, &Damage{NumberedKey(CheckpointPrefix, next), env.ErrObjectMissing})
	}
	for _, s := range spans {
		if low := s.Lowest(); low > s.From {
			s.Pieces = append(s.Pieces, Piece{From: s.From, To: low})
		}
		if slices.Reverse(s.Pieces); slices.ContainsFunc(s.Pieces, Piece.IsHole) {
			damage = suspects
		}
	}
	return damage, err
}

// Prepend adds a piece below those that the span has, and a hole if they do not meet. The pieces are in
// reverse until Locate returns.
func (s *Span) Prepend(p Piece) {
	low := s.Lowest()
	if p.To > low || low <= s.From { // a writer that could not read a checkpoint has copied its records again
		return
	}
	if p.To < low {
		s.Pieces = append(s.Pieces, Piece{From: max(p.To, s.From), To: low})
	}
	if p.To > s.From {
		s.Pieces = append(s.Pieces, p)
	}
}

var errChecksum = errors.New("its checksum is wrong")

// Check compares a piece's bytes with its checksum.
func (p Piece) Check(batches []byte) error {
	if Checksum(batches) != p.CRC {
		return &Damage{p.Key, errChecksum}
	}
	return nil
}

// ReadPiece fills batches, which has the piece's size, and checks it.
func (a *Archive) ReadPiece(p Piece, batches []byte, done func(error)) {
	retryPlain(a, func(done func(error)) { a.Store.ReadAt(p.Key, batches, p.Position, done) }, func(err error) {
		if err == nil {
			err = p.Check(batches)
		}
		done(asDamage(p.Key, err))
	})
}
