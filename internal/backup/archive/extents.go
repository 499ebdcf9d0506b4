package archive

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
)

// Piece is an extent with its place in the store.
type Piece struct {
	Extent
	Key      string // "" for a hole: offsets of which no readable checkpoint has an extent
	Position int64
}

// Offsets prints the piece's offsets.
func (p Piece) Offsets() string { return fmt.Sprintf("offsets %d to %d", p.From, p.To-1) }

// EndPosition returns the position after the piece's last byte.
func (p Piece) EndPosition() int64 { return p.Position + int64(p.Bytes) }

// Pieces returns a checkpoint's extents in their stored order, in which each copy's offsets rise.
func (c *Checkpoint) Pieces() (all []Piece) {
	for _, o := range c.Objects {
		all = slices.Grow(all, len(o.Extents))
		var position int64
		for _, e := range o.Extents {
			all = append(all, Piece{e, o.Key, position})
			position += int64(e.Bytes)
		}
	}
	return all
}

var errChecksum = errors.New("its checksum is wrong")

// Check compares a piece's bytes with its checksum.
func (p Piece) Check(batches []byte) error {
	if Checksum(batches) != p.CRC {
		return &Damage{p.Key, errChecksum}
	}
	return nil
}

// maxSkippedBytes is how much of other partitions a read downloads to save a request.
const maxSkippedBytes = 1 << 20

// Chunk holds pieces of one object that a single request reads, in their stored order.
type Chunk []Piece

// Takes reports whether a later piece can be appended.
func (c Chunk) Takes(p Piece) bool {
	return len(c) == 0 || p.Key == c[0].Key && p.Position-c[len(c)-1].EndPosition() <= maxSkippedBytes
}

// Bytes returns the size of the read.
func (c Chunk) Bytes() int { return int(c[len(c)-1].EndPosition() - c[0].Position) }

// Batches returns the bytes of piece i, given those of the read.
func (c Chunk) Batches(body []byte, i int) []byte {
	return body[c[i].Position-c[0].Position:][:c[i].Bytes:c[i].Bytes]
}

// ReadChunk fills body, which has the chunk's size. done gets the damage of each piece, or the
// failure of the store.
func (a *Archive) ReadChunk(c Chunk, body []byte, done func(damage []error, err error)) {
	key := c[0].Key
	finish := func(objectBytes int64, err error) {
		if err != nil && !IsDamage(err) {
			done(nil, fmt.Errorf("cannot read from the store: %w", err))
			return
		}
		damage := make([]error, len(c))
		for i, p := range c {
			switch {
			case err != nil:
				damage[i] = err
			case p.EndPosition() > objectBytes:
				damage[i] = &Damage{key, env.ErrObjectShort}
			default:
				damage[i] = p.Check(c.Batches(body, i))
			}
		}
		done(damage, nil)
	}
	retryPlain(a, func(done func(error)) { a.Store.ReadAt(key, body, c[0].Position, done) }, func(err error) {
		if !errors.Is(err, env.ErrObjectShort) {
			finish(math.MaxInt64, asDamage(key, err))
			return
		}
		a.Get(key, func(object []byte, err error) { // its first pieces may be intact
			size := int64(len(object))
			copy(body, object[min(c[0].Position, size):])
			finish(size, err)
		})
	})
}
