package real

import (
	"net"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// This file decides which slots a read takes. internal/storage/README.md has the rule and its reasons.

const (
	// yieldingSlots is how many consumers read from a disk while the node needs it for urgent reads. The
	// device's queue is then short, and still never empty.
	yieldingSlots = 4
	// yieldFor is how long consumers yield after such a read. It bridges the gaps between a follower's reads.
	yieldFor = 2 * time.Second
	// The last freshBytes before a file's latest write are fresh for freshFor.
	freshBytes = 1 << 20
	freshFor   = 5 * time.Second
	// maxProbeBytes bounds the cost of isCached. A larger read counts as not cached.
	maxProbeBytes = 16 << 20
)

// clockStart makes the times of this file monotonic.
var clockStart = time.Now()

// stamp returns the time as a number other than 0.
func stamp() int64 { return int64(time.Since(clockStart)) | 1 }

// isWithin reports whether a stamp is set, and at most d ago.
func isWithin(at int64, d time.Duration) bool { return at != 0 && stamp()-at <= int64(d) }

// readPermit holds the slots of one read. Either may be nil.
type readPermit struct{ first, second slots }

func (p readPermit) release() {
	p.second.release()
	p.first.release()
}

// tryTake takes both slots or none.
func (p readPermit) tryTake() bool {
	if !p.first.tryTake() {
		return false
	}
	taken := p.second.tryTake()
	if !taken {
		p.first.release()
	}
	return taken
}

// take waits for the slots, until canceled is closed.
func (p readPermit) take(canceled <-chan struct{}) error {
	if !p.first.takeUnless(canceled) {
		return net.ErrClosed
	}
	if !p.second.takeUnless(canceled) {
		p.first.release()
		return net.ErrClosed
	}
	return nil
}

// beginRead takes the slots for a read of length bytes. If it must wait and may not, it returns
// env.ErrDiskBusy. If canceled closes first, it returns net.ErrClosed.
func (f *osFile) beginRead(at, length int64, mayWait bool, canceled <-chan struct{}) (readPermit, error) {
	d := f.disk
	// Asking the page cache costs more than a small read, so a read that disturbs nobody does not ask.
	if permit, ok := f.tryUnprobed(at); ok {
		return permit, nil
	}
	cached := readPermit{first: d.cachedReads}
	if err := cached.take(canceled); err != nil {
		return readPermit{}, err
	}
	if f.isCached(at, length) {
		return cached, nil
	}
	cached.release()

	var permit readPermit
	switch {
	case f.class == env.OwnRead || f.isFresh(at):
		permit = readPermit{first: d.reads}
	case f.class == env.UrgentRead:
		if d.hasManyConsumers() {
			d.contendedAt.Store(stamp())
		}
		permit = readPermit{first: d.reads}
	case f.class == env.ConsumerReadIfCached:
		return readPermit{}, env.ErrDiskBusy
	default:
		permit = d.consumerPermit()
	}
	if mayWait && f.class != env.ConsumerReadIfFree && f.class != env.ConsumerReadIfCached {
		return permit, permit.take(canceled)
	}
	if !permit.tryTake() {
		return readPermit{}, env.ErrDiskBusy
	}
	return permit, nil
}

// tryUnprobed takes the slots for a read that may go to the disk, if they are free.
func (f *osFile) tryUnprobed(at int64) (readPermit, bool) {
	permit := readPermit{first: f.disk.reads}
	if f.isFresh(at) {
		return permit, permit.tryTake()
	}
	switch f.class {
	case env.OwnRead:
	case env.UrgentRead:
		if f.disk.hasManyConsumers() {
			return readPermit{}, false // they must yield if this read needs the disk
		}
	case env.ConsumerRead, env.ConsumerReadIfFree:
		permit = f.disk.consumerPermit()
	case env.ConsumerReadIfCached:
		return readPermit{}, false
	}
	return permit, permit.tryTake()
}

// hasManyConsumers reports whether more consumers read, or are next to read, than yieldingSlots.
func (d *disk) hasManyConsumers() bool { return len(d.consumerReads) > yieldingSlots }

func (d *disk) consumerPermit() readPermit {
	if isWithin(d.contendedAt.Load(), yieldFor) {
		return readPermit{d.consumerReads, d.yieldingReads}
	}
	return readPermit{first: d.consumerReads}
}

// isFresh reports whether a position is among the bytes that have just been written. Their readers are
// live, and the page cache almost always has the bytes, also on a file system that cannot be asked.
func (f *osFile) isFresh(at int64) bool {
	return at >= f.writtenFrom.Load()-freshBytes && isWithin(f.writtenAt.Load(), freshFor)
}

func (f *osFile) noteWrite(at int64) {
	f.writtenFrom.Store(at)
	f.writtenAt.Store(stamp())
}

// WithClass implements env.SharedDisk.
func (f *osFile) WithClass(class env.ReadClass) env.File { return &f.byClass[class] }

// IsDiskContended implements env.SharedDisk.
func (f *osFile) IsDiskContended() bool { return isWithin(f.disk.contendedAt.Load(), 5*yieldFor) }
