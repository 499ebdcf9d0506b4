package segment

import (
	"errors"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// A time index has no checksum, and timestamp lookups and retention depend on it. An entry is
// therefore compared with the segment before it is used.

// confirmTime reports whether the batch at the entry's offset has the entry's timestamp, and returns
// the position of that batch.
func (s *Segment) confirmTime(t index.TimeEntry, size int64) (position int64, valid bool, err error) {
	position, _, found, err := s.Locate(t.Offset, size)
	if found && err == nil {
		err = s.Scan(position, size, func(h record.Batch, _ int64) bool {
			valid = h.MaxTimestamp() == t.Timestamp
			return false
		})
	}
	return position, valid, ignoreDamage(err)
}

// maxTimeProbes bounds the batch headers that confirmLastTime reads under the log's lock.
const maxTimeProbes = 4096

// confirmLastTime reports whether t can be the largest timestamp up to the batch at position upTo,
// the last one in the offset index. It is not if the time index has lost entries at its end.
func (s *Segment) confirmLastTime(t index.TimeEntry, upTo int64) (bool, error) {
	size := s.Size.Load()
	position, valid, err := s.confirmTime(t, size)
	for _, from := range []int64{position, upTo} {
		if err != nil || !valid || from > upTo {
			break
		}
		probes := 0
		err = s.Scan(from, size, func(h record.Batch, p int64) bool {
			probes++
			valid = h.MaxTimestamp() <= t.Timestamp
			return valid && p < upTo && probes < maxTimeProbes
		})
	}
	return valid, ignoreDamage(err)
}

// ignoreDamage keeps only I/O errors. Damaged records are reported when they are read.
func ignoreDamage(err error) error {
	if _, damaged := errors.AsType[*layout.DamageError](err); damaged {
		return nil
	}
	return err
}
