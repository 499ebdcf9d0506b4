package segment

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// maxFutureMagic is the largest magic that counts as a newer format without a matching CRC.
const maxFutureMagic = 9

// UnknownFormatAt returns a *DamageError if an intact batch with an unknown magic starts at the
// position: its CRC matches, or it has the offset that comes next and ends where the file does or
// another batch starts. Other errors are I/O errors.
func (s *Segment) UnknownFormatAt(position, nextOffset int64) error {
	h, err := s.FrameAt(position)
	if !HasUnknownMagic(h) {
		return err
	}
	b := make(record.Batch, h.Length())
	if err := s.readAt(b, position); err != nil {
		return err
	}
	end := position + int64(len(b))
	following, err := s.FrameAt(end)
	inSequence := h.BaseOffset() == nextOffset && (following != nil || end == s.Size.Load())
	if len(b) >= record.BatchHeaderSize && b.CheckCRC() == nil ||
		inSequence && uint8(h.Magic()) <= maxFutureMagic && !MayHaveTornOffset(position) {
		return s.UnknownMagicError(h, position)
	}
	return err
}

func (s *Segment) UnknownMagicError(h record.Batch, position int64) error {
	return &layout.DamageError{File: s.Path(layout.LogSuffix), Position: position,
		Problem: fmt.Sprintf("a batch has unknown magic %d, so a newer version may have written it; it is not truncated", h.Magic())}
}

func HasUnknownMagic(h record.Batch) bool { return h != nil && uint8(h.Magic()) > record.MagicV2 }

// FrameAt returns the bytes up to the magic at a position if the offset and the length, which all
// formats share, fit the segment; else nil.
func (s *Segment) FrameAt(position int64) (record.Batch, error) {
	h := make(record.Batch, record.HeaderSizeUpToMagic)
	if err := s.readAt(h, position); err != nil {
		return nil, ignoreDamage(err)
	}
	offset := int64(binary.BigEndian.Uint64(h))
	if offset < s.Base || offset-s.Base > math.MaxInt32 || h.Length() < len(h) || int64(h.Length()) > s.Size.Load()-position {
		return nil, nil
	}
	return h, nil
}

func (s *Segment) readAt(b []byte, position int64) error {
	return s.Log.Use(func(f *filecache.Handle) error { return ReadAt(f, b, position) })
}

// MayHaveTornOffset says whether a torn write can have changed the offset of the batch at a position and nothing else that is checked. No checksum
// covers the offset, but a disk writes whole sectors, and the CRC is 17 bytes behind it: a sector has to end between them. Elsewhere
// it is the next batch that is torn if both do not fit, and this one may have been durable for long.
func MayHaveTornOffset(position int64) bool {
	const sector, crc = 512, 17
	return position/sector != (position+crc)/sector
}

// Unsound says what is wrong with a batch that follows on the offset last.
func Unsound(b record.Batch, last int64) string {
	switch {
	case b.CheckCRC() != nil:
		return "a batch whose CRC is wrong"
	case b.BaseOffset() <= last || b.LastOffset() < b.BaseOffset():
		return fmt.Sprintf("a batch with offsets %d to %d behind offset %d", b.BaseOffset(), b.LastOffset(), last)
	}
	return ""
}
