package storage

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/record"
)

// A batch with an unknown magic may come from a newer version, and then it must not be truncated. It
// may also be noise from a torn write, and then the node has to start. Recovery refuses the log where
// noise is no plausible explanation, and saves a copy where it is in doubt.

// maxFutureMagic is the largest magic that counts as a newer format without a matching CRC.
const maxFutureMagic = 9

// protectUnknownFormat runs before recovery truncates segment i at a position and removes the later
// segments.
func (ld *loading) protectUnknownFormat(i int, position int64) error {
	s := ld.segments[i]
	if h, err := s.frameAt(position); !hasUnknownMagic(h) {
		return err
	}
	if err := s.unknownFormatAt(position, ld.replayed[s]); err != nil {
		return err
	}
	return ld.saveFrom(i)
}

// protectMetadata saves what recovery is about to cut from the metadata log, unless that is just an
// incomplete last batch. That log is recovered at every start, and a single voter has no other copy.
func (ld *loading) protectMetadata(i int, position int64) error {
	if !ld.o.Gapless {
		return nil
	}
	const smallRest = 4 << 10
	s := ld.segments[i]
	h, err := s.frameAt(position)
	incomplete := h == nil && i == len(ld.segments)-1 && s.size.Load()-position < smallRest
	if err != nil || incomplete || hasUnknownMagic(h) { // protectUnknownFormat has saved the last kind
		return err
	}
	return ld.saveFrom(i)
}

// saveFrom saves a copy of segment i and of all later ones.
func (ld *loading) saveFrom(i int) error {
	for _, s := range ld.segments[i:] {
		if err := ld.saveCopy(s); err != nil {
			return err
		}
	}
	return nil
}

// unknownFormatAt returns a *DamageError if an intact batch with an unknown magic starts at the
// position: its CRC matches, or it has the offset that comes next and ends where the file does or
// another batch starts. Other errors are I/O errors.
func (s *segment) unknownFormatAt(position, nextOffset int64) error {
	h, err := s.frameAt(position)
	if !hasUnknownMagic(h) {
		return err
	}
	b := make(record.Batch, h.Length())
	if err := s.readAt(b, position); err != nil {
		return err
	}
	end := position + int64(len(b))
	following, err := s.frameAt(end)
	inSequence := h.BaseOffset() == nextOffset && (following != nil || end == s.size.Load())
	if len(b) >= record.BatchHeaderSize && b.CheckCRC() == nil ||
		inSequence && uint8(h.Magic()) <= maxFutureMagic && !mayHaveTornOffset(position) {
		return s.unknownMagicError(h, position)
	}
	return err
}

func (s *segment) unknownMagicError(h record.Batch, position int64) error {
	return &DamageError{s.path(logSuffix), position,
		fmt.Sprintf("a batch has unknown magic %d, so a newer version may have written it; it is not truncated", h.Magic())}
}

func hasUnknownMagic(h record.Batch) bool { return h != nil && uint8(h.Magic()) > record.MagicV2 }

// frameAt returns the bytes up to the magic at a position if the offset and the length, which all
// formats share, fit the segment; else nil.
func (s *segment) frameAt(position int64) (record.Batch, error) {
	h := make(record.Batch, record.HeaderSizeUpToMagic)
	if err := s.readAt(h, position); err != nil {
		return nil, ignoreDamage(err)
	}
	offset := int64(binary.BigEndian.Uint64(h))
	if offset < s.base || offset-s.base > math.MaxInt32 || h.Length() < len(h) || int64(h.Length()) > s.size.Load()-position {
		return nil, nil
	}
	return h, nil
}

func (s *segment) readAt(b []byte, position int64) error {
	return s.log.use(func(f *openFile) error { return readSegmentAt(f, b, position) })
}
