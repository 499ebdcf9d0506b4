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

// UnknownMagicError returns the error for the batch with header h at position.
func (s *Segment) UnknownMagicError(h record.Batch, position int64) error {
	return &layout.DamageError{File: s.Path(layout.LogSuffix), Position: position,
		Problem: fmt.Sprintf("a batch has unknown magic %d, so a newer version may have written it; it is not truncated",
			h.Magic())}
}

// HasUnknownMagic reports whether h, which may be nil, has a magic above the latest known one.
func HasUnknownMagic(h record.Batch) bool { return h != nil && uint8(h.Magic()) > record.MagicV2 }

// FrameAt returns the bytes up to the magic at position, if the offset and length there, which all
// formats share, fit the segment. Otherwise it returns nil.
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

// MayHaveTornOffset reports whether a torn write could have changed only the base offset of the
// batch at position. The CRC does not cover that field. Disks write whole sectors, so this needs a
// sector boundary within the 17 bytes before the CRC. Elsewhere, an offset conflict means that the
// next batch is torn, and this one may have been durable for a long time.
func MayHaveTornOffset(position int64) bool {
	const sector, crc = 512, 17
	return position/sector != (position+crc)/sector
}

// BatchProblem describes why b cannot follow the offset last, or returns "".
func BatchProblem(b record.Batch, last int64) string {
	switch {
	case b.CheckCRC() != nil:
		return "a batch has a wrong CRC"
	case b.BaseOffset() <= last || b.LastOffset() < b.BaseOffset():
		return fmt.Sprintf("a batch with offsets %d to %d cannot follow offset %d", b.BaseOffset(), b.LastOffset(), last)
	}
	return ""
}
