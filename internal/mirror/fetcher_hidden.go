package mirror

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// probeInterval is how long a partition gets no records before its last offsets may be hidden ones, and the
// pause between two checks of that.
const probeInterval = time.Second

// tail describes the offsets that the partition waits for.
func (p *partition) tail() (tail source.Tail, mayBeHidden bool) {
	tail = source.Tail{Partition: p.name, LeaderEpoch: p.sourceEpoch, Offset: p.offset, LastTimestamp: record.NoTimestamp}
	last, err := p.replica.LastBatch()
	if err != nil || last == nil {
		return tail, err == nil
	}
	tail.LastTimestamp = max(last.MaxTimestamp(), record.NoTimestamp)
	if log := p.replica.Log(); log != nil && source.IsFiller(last) {
		// The filler was written only because the record before it had the highest timestamp.
		if highest, ok, _ := log.MaxTimestamp(); ok {
			tail.LastTimestamp = highest.Timestamp
		}
	}
	// Only compaction can hide an offset that had a record.
	return tail, p.step != comparing || source.IsFiller(last) || p.isCompacted()
}

// isAwaitingResponse reports whether the source knows the partition's fetch offset, and owes the records there.
func (p *partition) isAwaitingResponse() bool {
	return p.session.isListed && !p.session.isDirty && p.job == noJob
}

// probeStalled fills the last offsets of partitions if the source has no batch for them.
func (f *fetcher) probeStalled() {
	now := f.m.s.Env.Monotonic()
	if f.isProbing || now < f.nextProbe {
		return
	}
	f.nextProbe = now + probeInterval
	var behind, stalled []*partition
	for _, p := range f.partitions {
		if missing := p.sourceEnd - p.offset; 0 < missing && missing <= source.MaxHiddenOffsets && now-p.lastCopy >= probeInterval && p.isAwaitingResponse() {
			behind = append(behind, p)
		}
	}
	slices.SortFunc(behind, comparePartitions)
	var tails []source.Tail
	for _, p := range behind {
		if tail, mayBeHidden := p.tail(); mayBeHidden {
			tails, stalled = append(tails, tail), append(stalled, p)
		}
	}
	if len(tails) == 0 {
		return
	}
	f.isProbing = true
	sentMs := f.m.s.nowMs()
	f.m.link.FillHidden(f.key.addr, tails, func(filled map[source.Partition]*protocol.FetchResponsePartitionData) {
		f.isProbing = false
		for i, p := range stalled {
			if d := filled[p.name]; d != nil && p.fetcher == f && p.isAwaitingResponse() && p.offset == tails[i].Offset && p.sourceEpoch == tails[i].LeaderEpoch {
				f.deliver(p, d, sentMs)
			}
		}
	})
}
