package storage

import (
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Recovery normally truncates a log at the first batch that it cannot read. A batch with an unknown
// magic needs more care. It may have been written by a newer version, and must then be kept. It may
// also be garbage from a torn write, and must then not stop the node from starting. If the batch
// looks intact, recovery refuses to open the log. Otherwise it saves a copy of the segments, and
// truncates.

// protectUnknownFormat runs before recovery truncates segment i at position and removes the later
// segments. If a batch with an unknown magic starts there, it either fails or saves a copy of the
// segments.
func (ld *loader) protectUnknownFormat(i int, position int64) error {
	s := ld.segments[i]
	if h, err := s.FrameAt(position); !segment.HasUnknownMagic(h) {
		return err
	}
	if err := s.UnknownFormatAt(position, ld.replayedEnds[s]); err != nil {
		return err
	}
	return ld.saveFrom(i)
}

// protectMetadata saves a copy of the segments before recovery truncates the metadata log, because
// a single voter has no other copy of that log. It saves nothing if only a small incomplete batch
// at the very end is cut off, which is the normal result of a crash.
func (ld *loader) protectMetadata(i int, position int64) error {
	if !ld.opts.Gapless {
		return nil
	}
	const smallTail = 4 << 10
	s := ld.segments[i]
	h, err := s.FrameAt(position)
	incomplete := h == nil && i == len(ld.segments)-1 && s.Size.Load()-position < smallTail
	// For an unknown magic, protectUnknownFormat has already saved a copy.
	if err != nil || incomplete || segment.HasUnknownMagic(h) {
		return err
	}
	return ld.saveFrom(i)
}

// protectMetadataAfterGap saves a copy of the metadata log's segments after segment i, before recovery
// deletes them for a gap. A crash can leave an empty segment there, which needs no copy.
func (ld *loader) protectMetadataAfterGap(i int) error {
	if !ld.opts.Gapless {
		return nil
	}
	info, err := ld.l.fsys.Stat(ld.segments[i+1].Path(layout.LogSuffix))
	if err != nil || (info.Size() == 0 && i+2 == len(ld.segments)) {
		return err
	}
	return ld.saveFrom(i + 1)
}

// saveFrom saves a copy of segment i, and of the later ones unless recovery will set those aside.
func (ld *loader) saveFrom(i int) error {
	if !ld.opts.Gapless {
		return ld.saveCopy(ld.segments[i])
	}
	for _, s := range ld.segments[i:] {
		if err := ld.saveCopy(s); err != nil {
			return err
		}
	}
	return nil
}
