package archive

import (
	"encoding/binary"
	"io"
)

// Scratch is a temporary file, of which an index may fill MaxBytes. The zero value has no space.
type Scratch struct {
	File interface {
		io.ReaderAt
		io.WriterAt
	}
	MaxBytes int64
}

// pieceCache keeps the pieces that a walk back has found, in about 15 bytes each. Fetching and inflating
// their checkpoints again would take a third of a restore's CPU time. A failure is only a cache miss.
type pieceCache struct {
	Scratch
	size    int64
	entries map[int64]cacheEntry // by checkpoint
	copies  []uint64
	indexOf map[uint64]int64 // in copies
	buffer  []byte
}

type cacheEntry struct {
	position      int64
	bytes, pieces int
	crc           uint32
}

func newPieceCache(s Scratch) *pieceCache {
	return &pieceCache{Scratch: s, entries: map[int64]cacheEntry{}, indexOf: map[uint64]int64{}}
}

// put takes a checkpoint's pieces in their stored order.
func (c *pieceCache) put(number int64, pieces []Piece) {
	if c.size >= c.MaxBytes {
		return
	}
	b := c.buffer[:0]
	var previous Piece
	for _, p := range pieces {
		var newKey string
		if p.Key != previous.Key {
			newKey = p.Key
		}
		for _, n := range [...]int64{c.copyIndex(p.Copy), p.From, p.To - p.From, int64(p.Bytes), p.Position - previous.EndPosition(), int64(len(newKey))} {
			b = binary.AppendVarint(b, n)
		}
		b = binary.LittleEndian.AppendUint32(append(b, newKey...), p.CRC)
		previous = p
	}
	c.buffer = b
	if _, err := c.File.WriteAt(b, c.size); err != nil {
		c.MaxBytes = 0
		return
	}
	c.entries[number] = cacheEntry{c.size, len(b), len(pieces), Checksum(b)}
	c.size += int64(len(b))
}

func (c *pieceCache) copyIndex(id uint64) int64 {
	i, isKnown := c.indexOf[id]
	if !isKnown {
		i = int64(len(c.copies))
		c.indexOf[id] = i
		c.copies = append(c.copies, id)
	}
	return i
}

// get returns nil for a miss.
func (c *pieceCache) get(number int64) []Piece {
	e, isCached := c.entries[number]
	if !isCached {
		return nil
	}
	b := c.buffer[:e.bytes] // it has held every entry
	if _, err := c.File.ReadAt(b, e.position); err != nil || Checksum(b) != e.crc {
		return nil
	}
	next := func() int64 {
		n, size := binary.Varint(b)
		b = b[size:]
		return n
	}
	pieces := make([]Piece, e.pieces)
	var p Piece
	for i := range pieces {
		end := p.EndPosition()
		p.Copy = c.copies[next()]
		p.From = next()
		p.To = p.From + next()
		p.Bytes = int32(next())
		p.Position = end + next()
		keyBytes := next()
		if keyBytes > 0 {
			p.Key = string(b[:keyBytes])
		}
		p.CRC = binary.LittleEndian.Uint32(b[keyBytes:])
		b = b[keyBytes+4:]
		pieces[i] = p
	}
	return pieces
}
