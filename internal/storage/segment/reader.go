package segment

import (
	"errors"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Reader finds batches in a segment with reads of one class.
type Reader struct {
	*Segment
	class env.ReadClass
}

// Reader returns a Reader. The segment's own methods read with env.OwnRead.
func (s *Segment) Reader(class env.ReadClass) Reader { return Reader{s, class} }

// Scan calls fn with the header of each batch from position, a batch boundary, up to end, until fn
// returns false. An invalid header is a *DamageError.
func (s Reader) Scan(position, end int64, fn func(header record.Batch, position int64) bool) error {
	f, err := s.Log.Acquire()
	if err != nil {
		return err
	}
	defer f.Unpin()
	return ScanFile(env.WithReadClass(f.File, s.class), position, end, fn)
}

// Locate finds the first batch that ends at or above offset, within the first size bytes. It
// returns the batch's file position and base offset.
func (s Reader) Locate(offset, size int64) (position int64, base int64, found bool, err error) {
	var from int64
	// The first batch needs no index, whose file may be closed. For an empty segment, only the index shows lost batches.
	if offset > s.Base || size == 0 {
		if from, err = s.VerifiedPosition(s.Offsets.LookupAs(s.class, offset)); err != nil {
			return 0, 0, false, err
		}
	}
	err = s.Scan(from, size, func(h record.Batch, p int64) bool {
		if h.LastOffset() < offset {
			return true
		}
		position, base, found = p, h.BaseOffset(), true
		return false
	})
	return position, base, found, err
}

// VerifiedPosition takes the three results of an offset index lookup, and returns the position from
// which to scan. That is the entry's position, or 0 if there is no entry. It is also 0 if the entry
// does not point to its batch, and the entry is then stored in Suspect.
func (s Reader) VerifiedPosition(e index.OffsetEntry, ok bool, err error) (int64, error) {
	if err != nil || !ok {
		return 0, err
	}
	valid, err := s.ConfirmEntry(e)
	if err != nil {
		return 0, err
	}
	if !valid {
		wrong := e // taking the address of e would allocate on every call
		s.Suspect.Store(&wrong)
		return 0, nil
	}
	return e.Position, nil
}

// ConfirmEntry reports whether an index entry points to its batch. An entry at or past Size counts
// as valid, because an append adds its index entries before it increases Size.
func (s Reader) ConfirmEntry(e index.OffsetEntry) (valid bool, err error) {
	size := s.Size.Load()
	if e.Position >= size {
		return true, nil
	}
	err = s.Scan(e.Position, size, func(h record.Batch, _ int64) bool {
		valid = h.BaseOffset() >= s.Base && h.BaseOffset() <= e.Offset
		return false
	})
	var damage *layout.DamageError
	if errors.As(err, &damage) {
		return false, nil
	}
	return valid, err
}

// Scan is Reader.Scan.
func (s *Segment) Scan(position, end int64, fn func(header record.Batch, position int64) bool) error {
	return s.Reader(env.OwnRead).Scan(position, end, fn)
}

// Locate is Reader.Locate.
func (s *Segment) Locate(offset, size int64) (position int64, base int64, found bool, err error) {
	return s.Reader(env.OwnRead).Locate(offset, size)
}

// VerifiedPosition is Reader.VerifiedPosition.
func (s *Segment) VerifiedPosition(e index.OffsetEntry, ok bool, err error) (int64, error) {
	return s.Reader(env.OwnRead).VerifiedPosition(e, ok, err)
}

// ConfirmEntry is Reader.ConfirmEntry.
func (s *Segment) ConfirmEntry(e index.OffsetEntry) (valid bool, err error) {
	return s.Reader(env.OwnRead).ConfirmEntry(e)
}
