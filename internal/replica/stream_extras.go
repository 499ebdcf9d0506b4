package replica

import (
	"cmp"
	"slices"
)

// The partitions of a stream take turns, so a small write would wait for a push of each busy partition. A
// full push therefore ends with extras: the partitions with the fewest unsent bytes, read out of turn. They
// come on top of the push and keep their place in the order, so every partition still gets its turn.
// After a copy, busy partitions are extras too, or they would wait for a push of each copy.

// These bound the records of all extras of one push. The second has room for a batch of the default maximum size.
const maxExtraBytes, maxExtraBytesAfterCopy = 512 << 10, 1<<20 + 1<<10

// unsentSize says that a partition has at least bytes from offset on. It saves reading the index of each
// waiting partition for each push.
type unsentSize struct{ offset, bytes int64 }

func (p *pushState) isExtra(part int) bool { return p.firstExtra <= part && part < p.endOfExtras }

// isCrowded reports whether a push was full while partitions with a backlog still waited for their turn.
func (f *Fetch) isCrowded() bool {
	return f.push.firstExtra > 0 && (f.push.endOfExtras < len(f.Parts) || len(f.Results) < len(f.Parts))
}

// continueFullPush reports whether a full push reads its part i, and how many of remainingBytes it may still
// use. After a probe it reads every part, for the offsets and errors that each Fetch response would have.
func (f *Fetch) continueFullPush(i, remainingBytes int) (bytes int, ok bool) {
	if f.push.firstExtra == 0 {
		f.push.followsCopy = f.push.load.IsMostlyCopied()
		f.push.firstExtra, f.push.endOfExtras = i, i+f.sortExtras(f.Parts[i:])
	}
	if f.push.isExtra(i) && f.push.followsCopy && remainingBytes > 0 {
		return min(remainingBytes, maxExtraBytesAfterCopy), true
	}
	bytes = min(remainingBytes, maxExtraBytes)
	if f.push.isExtra(i) && f.Parts[i].entry.unsent.bytes <= int64(bytes) {
		return bytes, true
	}
	return 0, f.push.probed
}

// sortExtras moves the parts that may be extras to the front, smallest first, and returns their number.
// Copies and throttled partitions always wait for their turn.
func (f *Fetch) sortExtras(parts []FetchPart) (count int) {
	for i := range parts {
		part, unsent := &parts[i], &parts[i].entry.unsent
		if part.class.IsLimited() {
			continue
		}
		if unsent.offset != part.Offset || unsent.bytes == 0 {
			*unsent = unsentSize{part.Offset, f.unsentBytes(part)}
		}
		if unsent.bytes <= maxExtraBytes || f.push.followsCopy {
			parts[count], parts[i] = parts[i], parts[count]
			count++
		}
	}
	slices.SortFunc(parts[:count], func(a, b FetchPart) int { return cmp.Compare(a.entry.unsent.bytes, b.entry.unsent.bytes) })
	return count
}

// unsentBytes is 0 after an error, so that the part is read at once and the read reports it.
func (f *Fetch) unsentBytes(part *FetchPart) int64 {
	p, err := f.m.Partition(TopicPartition{Topic: part.Topic, Partition: part.Index})
	if err != nil {
		return 0
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(part.CurrentLeaderEpoch, f.onlyLeader())
	if err != nil {
		return 0
	}
	bytes, err := log.BytesBetween(part.Offset, log.EndOffset())
	if err != nil {
		return 0
	}
	return bytes
}
