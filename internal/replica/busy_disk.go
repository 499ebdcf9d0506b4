package replica

import (
	"math"

	"github.com/ottla-io/ottla/internal/env"
)

// A consumer of old records can queue for a busy disk for many seconds. It does so only on the goroutine of its
// own connection, and without the partition's lock. The goroutine that ends a wait in the purgatory belongs
// to a producer or a follower, and the lock would hold up the next change of the ISR, and all requests behind that.

// queueForDisk follows a consumer's read that has found the disk busy. If the consumer may not queue for the disk,
// the fetch goes on as if the partition had no new records.
func (p *Partition) queueForDisk(f *Fetch, part *FetchPart, maxBytes int, minOne, firstRead bool, r *FetchResult) error {
	log := p.Log()
	if !firstRead || log == nil || !log.AdmitsRead() {
		if f.deferred == nil {
			f.deferred = map[*Partition]bool{}
		}
		f.deferred[p] = true
		return nil
	}
	// This read brings what the next one needs into the page cache. The next one also repeats its error.
	region, _ := log.ReadForConsumer(env.ConsumerRead, part.Offset, maxBytes, minOne, math.MaxInt64)
	region.Release()
	r.IsDeferred = false
	f.isQueued = true
	defer func() { f.isQueued = false }()
	return p.fetchOnce(f, part, maxBytes, minOne, firstRead, r)
}

// readFiles reads a log's files with the class that fits the reader. For a consumer, it can fail with env.ErrDiskBusy.
// The caller holds mu for reading.
func (p *Partition) readFiles(log Log, f *Fetch, part *FetchPart, maxBytes int, minOne bool, upTo int64) (Slice, error) {
	offset := part.Offset
	switch {
	case f.isFollower() && !p.isThrottledFor(f.ReplicaID) && !part.class.IsThrottled():
		return log.ReadUrgently(offset, maxBytes, minOne, upTo, f.kind == pushOnly)
	case f.kind == pushOnly:
		return log.ReadAhead(offset, maxBytes, minOne, upTo)
	case f.isFollower() || f.ReplicaID == AnyReplicaReader:
		return log.Read(offset, maxBytes, minOne, upTo)
	case f.isQueued:
		return log.ReadForConsumer(env.ConsumerRead, offset, maxBytes, minOne, upTo)
	case log.AdmitsRead():
		return log.ReadForConsumer(env.ConsumerReadIfFree, offset, maxBytes, minOne, upTo)
	case log.AdmitsCachedRead():
		return log.ReadForConsumer(env.ConsumerReadIfCached, offset, maxBytes, minOne, upTo)
	}
	return Slice{}, env.ErrDiskBusy
}
