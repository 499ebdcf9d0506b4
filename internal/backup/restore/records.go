package restore

import (
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
)

// recordsOf returns the batches of consecutive pieces from an offset on, as the restored log has them.
func (p *partition) recordsOf(pieces []queued, offset int64) (parts [][]byte) {
	for _, q := range pieces {
		k, batches := q.piece(), q.batches()
		if batches == nil {
			parts = append(parts, appendFillers(nil, max(k.From, offset), k.To))
			continue
		}
		for b, rest := range record.StoredBatches(batches) {
			if b.NextOffset() > offset {
				break
			}
			batches = rest
		}
		if len(p.Aborts) > 0 && k.To > p.Aborts[0] {
			batches = p.withAborts(batches)
		}
		parts = append(parts, batches)
	}
	return parts
}

// withAborts replaces the commit markers of the transactions that are too late for the checkpoint.
func (p *partition) withAborts(batches []byte) (changed []byte) {
	for b := range record.StoredBatches(batches) {
		if slices.Contains(p.Aborts, b.BaseOffset()) {
			changed = appendMarker(changed, b.BaseOffset(), b.MaxTimestamp(), b.ProducerID(), b.ProducerEpoch(), false)
		} else {
			changed = append(changed, b...)
		}
	}
	return changed
}

// markersFrom returns the markers that end the open transactions, from an offset after the stored records on.
func (p *partition) markersFrom(offset, timestamp int64) []byte {
	markers := []byte{}
	for ; offset < p.end(); offset++ {
		t := p.Current.Open[offset-p.Current.End]
		markers = appendMarker(markers, offset, timestamp, t.ProducerID, t.Epoch, slices.Contains(p.Commits, t.ProducerID))
	}
	return markers
}

// appendMarker uses the highest coordinator epoch, which no earlier marker fences. The mirror maps the
// producer id, so no coordinator ever writes for it again.
func appendMarker(dst []byte, offset, timestamp, producerID int64, epoch int16, commit bool) []byte {
	b := record.NewBuilder(offset, record.None)
	b.AppendEndTxn(timestamp, producerID, epoch, record.EndTxn{Commit: commit, CoordinatorEpoch: math.MaxInt32})
	dst, _ = b.AppendTo(dst) // one record without compression always builds
	return dst
}

// appendFillers adds batches without records for lost offsets, so that the later records keep theirs.
func appendFillers(dst []byte, from, to int64) []byte {
	for from < to {
		last := min(to-1, from+math.MaxInt32-1)
		b := record.NewBuilder(from, record.None)
		b.SetLastOffset(last)
		dst, _ = b.AppendTo(dst) // the range fits
		from = last + 1
	}
	return dst
}
