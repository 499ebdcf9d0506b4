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

// maxTimeProbes limits how many batch headers one scan of confirmLastTime reads, because the log's
// lock is held meanwhile.
const maxTimeProbes = 4096

// confirmLastTime checks t, the last entry of the time index. It reports whether t holds the
// largest timestamp of all batches up to position upTo, where the last entry of the offset index
// points. The result is false if the time index has lost its last entries. Because the number of
// headers read is limited, it scans from the batch of t, and then checks the batch at upTo
// separately.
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

// ignoreDamage returns nil for a *DamageError, and any other error unchanged. Damaged records are
// reported later, when somebody reads them.
func ignoreDamage(err error) error {
	if _, damaged := errors.AsType[*layout.DamageError](err); damaged {
		return nil
	}
	return err
}
