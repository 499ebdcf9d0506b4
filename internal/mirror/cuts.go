package mirror

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// A topic's entry holds where each partition was promoted, and where a failback has cut it. This file keeps both
// up to date; failback.go plans the cuts.

// cutFurther moves a partition's cut back by one leader epoch, and reports whether it has done so. It is called when
// the last batch differs from the fetched one. If both are from before the cut, this cluster has lost records
// that the source had copied, and a later leader has written others.
func (p *partition) cutFurther(fetched record.Batch) bool {
	cut, exists := p.topic.Cut(p.name.Index)
	log := p.replica.Log()
	if !exists || log == nil || log.EpochAt(p.end-1) >= cut.Epoch || fetched.LeaderEpoch() > cut.SourceEpoch {
		return false
	}
	_, offset := log.EndOffsetForEpoch(log.EpochAt(p.end-1) - 1)
	offset = min(max(offset, log.StartOffset()), cut.Offset)
	from := min(offset, cut.Offset-cut.Open)
	entry := p.topic.Topic
	entry.Cuts, entry.HasOldOffsets, entry.CreatedMs = slices.Clone(entry.Cuts), true, 0
	entry.Cuts[p.name.Index] = mirrorledger.Cut{Offset: offset, Open: offset - from, Whole: replica.CompactedTo(log) > from, SourceEpoch: cut.SourceEpoch}
	p.fail(fmt.Errorf("the records here differ from the source's before offset %d; setting aside those from offset %d on", p.end, offset))
	p.storeEntry(entry, func() {}) // the next comparison retries
	return true
}

// cutsWithin returns a topic's cuts, lowered to the ends of its logs. A log that was set aside whole is shorter than its
// cut until it has been copied again, and a group beyond its end would skip the records that are written after a failover.
func cutsWithin(t *topic, partitions []mirrorapi.Partition) (cuts []mirrorledger.Cut, isLower bool) {
	cuts = slices.Clone(t.Cuts)
	for i, cut := range cuts {
		if end := partitions[i].End; end >= 0 && end < cut.Offset {
			cuts[i].Offset, cuts[i].Open, isLower = end, max(end-(cut.Offset-cut.Open), 0), true
		}
	}
	return cuts, isLower
}

// unfinishedCopies names the logs that a failback has set aside whole, and has not copied again.
func unfinishedCopies(topics []*topic, status clusterStatus) (notes []string) {
	for _, t := range topics {
		for i, p := range status.of(t)[:len(t.Cuts)] {
			if t.Cuts[i].Whole && (p.SourceEnd < 0 || p.End < p.SourceEnd) {
				notes = append(notes, fmt.Sprintf("%s has set aside its whole log for a failback, and has copied it again only up to offset %d; "+
					"its unmirrored.* directories have the old log.", p.Name(), p.End))
			}
		}
	}
	return notes
}

// origin returns how much of a promoted partition was copied, or nil if that is unknown.
func (p *partition) origin() *mirrorapi.Origin {
	if p.topic.Phase != mirrorledger.Promoted || len(p.topic.Ends) == 0 {
		return nil
	}
	if int(p.name.Index) >= len(p.topic.Ends) { // it was added later
		return &mirrorapi.Origin{SourceEpoch: -1}
	}
	end, isKnown := p.replica.MirroredEnd()
	if !isKnown {
		return nil
	}
	stored := p.topic.Ends[p.name.Index]
	origin := &mirrorapi.Origin{End: end, FirstOpen: end, SourceEpoch: stored.SourceEpoch}
	if stored.Offset >= 0 {
		origin.FirstOpen = min(end, stored.Offset-stored.Open)
	}
	return origin
}

// recordEnds stores in the entry of a topic that is being promoted where its copied records end.
func recordEnds(entry *mirrorledger.Topic, t *topic, partitions []mirrorapi.Partition) {
	entry.Ends = make([]mirrorledger.End, len(partitions))
	for i, p := range partitions {
		if p.End < 0 { // any later leader has a higher epoch
			entry.Ends[i] = mirrorledger.End{Offset: -1, LeaderEpoch: t.local.Partitions[i].LeaderEpoch, SourceEpoch: -1}
			continue
		}
		entry.Ends[i] = mirrorledger.End{Offset: p.End, LeaderEpoch: p.LeaderEpoch, SourceEpoch: p.SourceEpoch}
		if len(p.Open) > 0 {
			entry.Ends[i].Open = p.End - slices.MinFunc(p.Open, func(a, b mirrorapi.Transaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) }).FirstOffset
		}
	}
	if len(entry.Text()) > mirrorledger.MaxBytes {
		entry.Ends = nil
	}
}

// forReplicas returns what the replicas of a topic must know of its entry.
func forReplicas(entry mirrorledger.Topic) replica.MirrorTopic {
	t := replica.MirrorTopic{Mirror: cmp.Or(entry.Mirror, "(unknown)"), ReadOnly: entry.Phase != mirrorledger.Promoted}
	for _, end := range entry.Ends {
		t.Ends = append(t.Ends, replica.MirrorEnd{Offset: end.Offset, LeaderEpoch: end.LeaderEpoch})
	}
	for _, cut := range entry.Cuts {
		t.Cuts = append(t.Cuts, replica.MirrorCut{Offset: cut.Offset, SaveFrom: cut.Offset - cut.Open, Epoch: cut.Epoch, Whole: cut.Whole})
	}
	return t
}
