package mirror

import (
	"fmt"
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
	// Only compaction can hide an offset that had a record.
	return tail, p.step != comparing || source.IsFiller(last) || p.isCompacted()
}

// isAwaitingResponse reports whether the source knows the partition's fetch offset, and owes the records there.
func (p *partition) isAwaitingResponse() bool {
	return p.session.isListed && !p.session.isDirty && p.job == noJob
}

// limitation says why the partition is copied slowly or not at all, although no request fails.
func (p *partition) limitation() string {
	if p.withheld == nil || p.withheld.Offset != p.offset || p.offset >= p.sourceEnd {
		return p.fetcher.limitation()
	}
	return fmt.Sprintf("the source returns no records for offsets %d to %d; if it hides offsets from consumers, as Redpanda does, "+
		"run ottla mirror alter --mirror %s --skip-hidden-offsets", p.offset, p.sourceEnd-1, p.m.name)
}

// probeStalled finds the partitions for whose last offsets the source has no batch, and fills those if it may.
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
				if f.m.def.SkipsHidden {
					f.deliver(p, d, sentMs)
				} else {
					p.withheld = &tails[i]
				}
			}
		}
	})
}
