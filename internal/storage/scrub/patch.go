package scrub

import (
	"github.com/ottla-io/ottla/internal/record"
)

// Patch collects the batches of other replicas for one hole, without keeping them.
//
// Replicas compact at different offsets. In a compacted range, another replica may still have a value
// whose tombstone is gone here, or lack a marker that is needed here. Its batches are therefore usable
// only if they are the ones that the hole held before; see IsUsable.
type Patch struct {
	hole      Hole
	report    *Report
	old       window // the damaged bytes
	compacted bool   // compaction may have removed records from the hole's range

	next           int64 // the offset after the last batch
	bytes          int64
	hasGaps        bool
	differingBytes int // between the batches and the damaged bytes
}

// maxFlippedBytes is by how many bytes a batch may differ from a damaged one and still count as the
// same batch. Two different batches differ at least in their offsets and their CRCs.
const maxFlippedBytes = 2

// NewPatch returns an empty patch for a hole. Offsets below the log start offset are left out.
func NewPatch(r *Report, h Hole) *Patch {
	return &Patch{
		hole: h, report: r, old: window{view: r.View}, next: max(h.From, r.Log.StartOffset()),
		compacted: h.From < r.Log.CompactionHistory().GapsTo,
	}
}

// Next returns the offset at which to fetch.
func (p *Patch) Next() int64 { return p.next }

// IsComplete reports whether the patch covers the whole hole.
func (p *Patch) IsComplete() bool { return p.next >= p.hole.To }

// Add takes the valid batches at the start of records, which another replica has returned for Next. It
// passes each to write, unless that is nil, and reports whether Next has advanced.
func (p *Patch) Add(records []byte, write func(record.Batch) error) (advanced bool, err error) {
	before := p.next
	for !p.IsComplete() {
		b, rest, err := record.NextStored(records)
		if err != nil || b.CheckCRC() != nil || !p.fits(b) {
			break
		}
		p.hasGaps = p.hasGaps || b.BaseOffset() > p.next
		if b.BaseOffset() >= p.hole.To {
			p.next = p.hole.To
			break
		}
		if err := p.compare(b); err != nil {
			return false, err
		}
		if write != nil {
			if err := write(b); err != nil {
				return false, err
			}
		}
		p.hasGaps = p.hasGaps || isThinned(b)
		p.next, p.bytes, records = b.NextOffset(), p.bytes+int64(len(b)), rest
	}
	return p.next > before, nil
}

// fits checks the fields of a batch that its CRC does not cover. Equal offsets with an equal leader
// epoch also prove that the other replica's log has not diverged from this one.
func (p *Patch) fits(b record.Batch) bool {
	log := p.report.Log
	holdsLogStart := p.bytes == 0 && p.next > p.hole.From && b.LastOffset() >= p.next
	switch {
	case b.BaseOffset() < p.hole.From || b.BaseOffset() < p.next && !holdsLogStart:
		return false
	case (b.BaseOffset() > p.next || isThinned(b)) && !p.compacted && !log.Config().Compact:
		return false // the other replica lacks records too
	case b.BaseOffset() >= p.hole.To:
		return true
	}
	return b.LastOffset() >= p.next && b.LastOffset() < p.hole.To && hasLogsEpoch(log, b)
}

// compare counts the bytes in which b differs from the damaged bytes in its place.
func (p *Patch) compare(b record.Batch) error {
	if p.differingBytes > maxFlippedBytes || p.hole.Start+p.bytes+int64(len(b)) > p.hole.End {
		return nil
	}
	old, err := p.old.bytes(p.hole.Start+p.bytes, int64(len(b)))
	for i := range old {
		if old[i] != b[i] {
			p.differingBytes++
		}
	}
	return err
}

// IsUsable reports whether a complete patch has the batches that the hole held. That is so if neither
// replica has compacted the range. It is also so if the patch has the size of the damaged bytes, and
// either has no gaps or differs from those bytes only by a flipped bit.
func (p *Patch) IsUsable() bool {
	sameSize := p.bytes == p.hole.End-p.hole.Start
	switch {
	case p.hole.To <= p.report.Log.StartOffset(): // nobody reads these records any more
		return true
	case p.hasGaps:
		return sameSize && p.bytes > 0 && p.differingBytes <= maxFlippedBytes
	}
	return !p.compacted || sameSize
}
