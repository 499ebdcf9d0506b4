package replica

import (
	"cmp"
	"slices"
)

// The partitions of a stream take turns, so a small write would wait for a push of each busy partition. A
// full push therefore ends with extras: partitions that have few unsent records, and are read out of turn.
// They come on top of the push and keep their place in the order, so every partition still gets its turn.

// The extras of one push.
const (
	maxExtraBytes = 128 << 10
	maxExtraParts = 64
)

func (p *pushState) isExtra(part int) bool { return p.firstExtra <= part && part < p.endOfExtras }

// spaceForExtra returns how many of remainingBytes a full push has for its parts from i on. The push ends at 0.
func (f *Fetch) spaceForExtra(i, remainingBytes int) int {
	if f.push.firstExtra == 0 {
		f.push.firstExtra, f.push.endOfExtras = i, i+chooseExtras(f.Parts[i:], f.unsentRecords)
	}
	if !f.push.isExtra(i) {
		return 0
	}
	return min(remainingBytes, maxExtraBytes)
}

// chooseExtras moves the extras to the front of parts, those with the fewest unsent records first, and
// returns their number. Copies and throttled partitions always wait for their turn.
func chooseExtras(parts []FetchPart, unsentRecords func(*FetchPart) int64) (count int) {
	for i := range parts {
		part := &parts[i]
		if part.class.isLimited() || part.tooLargeForExtra {
			continue
		}
		part.unsent = unsentRecords(part)
		if part.unsent <= 0 || count == maxExtraParts && part.unsent >= parts[count-1].unsent {
			continue
		}
		// Insert the part behind its equals, which have waited longer.
		at, _ := slices.BinarySearchFunc(parts[:count], part.unsent+1, func(p FetchPart, n int64) int { return cmp.Compare(p.unsent, n) })
		count = min(count+1, maxExtraParts)
		extra := *part
		*part = parts[count-1]
		copy(parts[at+1:count], parts[at:])
		parts[at] = extra
	}
	return count
}

// skipLargeExtras finds the extras that got nothing although at least half of the space was free. They
// wait for their turn, because a few large records would otherwise keep the places of the small partitions.
// The caller holds the session's mu.
func (f *Fetch) skipLargeExtras() {
	bytes := 0
	for i := f.push.firstExtra; f.push.isExtra(i) && i < len(f.Results) && bytes <= maxExtraBytes/2; i++ {
		size := f.Results[i].Records.Len
		f.Parts[i].entry.part.tooLargeForExtra = size == 0
		bytes += size
	}
}

// unsentRecords is 0 for a partition that cannot be read. Its turn reports the error.
func (f *Fetch) unsentRecords(part *FetchPart) int64 {
	if p, err := f.m.Partition(TopicPartition{Topic: part.Topic, Partition: part.Index}); err == nil {
		if log := p.Log(); log != nil {
			return log.EndOffset() - part.Offset
		}
	}
	return 0
}
