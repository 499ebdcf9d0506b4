package storage

import (
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// A batch with an unknown magic may come from a newer version, and then it must not be truncated.
// It may also be garbage from a torn write, and then the node must start. Recovery rejects the log
// where garbage is implausible, and saves a copy when in doubt.

// protectUnknownFormat runs before recovery truncates segment i at a position and removes the later
// segments.
func (ld *loader) protectUnknownFormat(i int, position int64) error {
	s := ld.segments[i]
	if h, err := s.FrameAt(position); !segment.HasUnknownMagic(h) {
		return err
	}
	if err := s.UnknownFormatAt(position, ld.replayed[s]); err != nil {
		return err
	}
	return ld.saveFrom(i)
}

// protectMetadata saves what recovery is about to cut from the metadata log, unless that is just an
// incomplete last batch. That log is recovered at every start, and a single voter has no other copy.
func (ld *loader) protectMetadata(i int, position int64) error {
	if !ld.o.Gapless {
		return nil
	}
	const smallTail = 4 << 10
	s := ld.segments[i]
	h, err := s.FrameAt(position)
	incomplete := h == nil && i == len(ld.segments)-1 && s.Size.Load()-position < smallTail
	if err != nil || incomplete || segment.HasUnknownMagic(h) { // protectUnknownFormat has saved the last kind
		return err
	}
	return ld.saveFrom(i)
}

// saveFrom saves a copy of segment i and of all later ones.
func (ld *loader) saveFrom(i int) error {
	for _, s := range ld.segments[i:] {
		if err := ld.saveCopy(s); err != nil {
			return err
		}
	}
	return nil
}
