package segment

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// maxFutureMagic is the largest magic that is plausible for a future record format. A batch with a
// larger magic is taken for garbage, unless its CRC matches.
const maxFutureMagic = 9

// UnknownFormatAt returns a *DamageError if the bytes at position look like an intact batch of a
// newer format. They do if they have an unknown magic and either the CRC matches, or the batch fits
// its place: it starts at nextOffset, and it ends at the end of the file or at the start of another
// batch. Any other error is an I/O error.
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

// FrameAt reads the part of a batch header that all formats share: the offset, the length, and the
// bytes up to the magic. It returns nil if the offset or the length at position is impossible for
// this segment.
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

// MayHaveTornOffset reports whether a torn write could have changed the base offset of the batch at
// position while leaving the batch's CRC valid. The CRC covers only the bytes after it. Disks write
// whole sectors, so this can only happen if a sector boundary lies within the 17 bytes before the
// CRC.
//
// Recovery uses this when the offsets of two consecutive batches conflict. If the first batch
// cannot have a torn offset, the second is the damaged one, and the first must be kept: it may have
// been durable for a long time.
func MayHaveTornOffset(position int64) bool {
	const sectorBytes, bytesBeforeCRC = 512, 17
	return position/sectorBytes != (position+bytesBeforeCRC)/sectorBytes
}

// BatchProblem describes why b is not a valid batch to follow the offset last, or returns "" if it
// is.
func BatchProblem(b record.Batch, last int64) string {
	switch {
	case b.CheckCRC() != nil:
		return "a batch has a wrong CRC"
	case b.BaseOffset() <= last || b.LastOffset() < b.BaseOffset():
		return fmt.Sprintf("a batch with offsets %d to %d cannot follow offset %d", b.BaseOffset(), b.LastOffset(), last)
	}
	return ""
}
