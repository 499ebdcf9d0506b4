package tiered

import (
	"slices"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// inventory relates a partition's remote segments to its log. Taking one visits every segment, so
// the tasks keep it until the segments, the log's start offsets or its leader epochs change.
type inventory struct {
	basis  inventoryBasis
	epochs []checkpoint.EpochStart

	spans catalog.Spans // that hold records of the log
	whole catalog.Spans // that hold no other records
	// unused are the segments that serve no record of the log. Only they can be garbage while the
	// topic is tiered.
	unused []*catalog.Segment
}

// inventoryBasis is all that an inventory depends on, except the leader epochs.
type inventoryBasis struct {
	known             *catalog.Partition // a replay of the metadata from its start replaces it
	version           uint64
	start, localStart int64
	end               int64 // as far as any segment reaches, so that appends do not change it
}

// inventoryAt returns the inventory for an extent of the log.
func (p *partition) inventoryAt(e storage.Extent) *inventory {
	known := p.catalog()
	basis := inventoryBasis{known, known.Version, e.Start, e.LocalStart, min(e.End, known.HighestNext)}
	if last := p.inventory; last != nil && last.basis == basis && slices.Equal(last.epochs, e.Epochs) {
		return last
	}
	p.m.inventories.Add(1)
	lineage := lineageOf(e)
	inv := &inventory{basis: basis, epochs: e.Epochs, spans: known.Spans(lineage, false)}
	inv.whole = inv.spans
	if slices.ContainsFunc(inv.spans, func(s catalog.Span) bool { return s.To != s.Next }) {
		inv.whole = known.Spans(lineage, true)
	}
	for _, s := range known.Segments {
		if s.State != catalog.CopyFinished || lineage.SharedTo(s) <= max(s.Base, e.Start) {
			inv.unused = append(inv.unused, s)
		}
	}
	p.inventory = inv
	return inv
}

// view is the part of the metadata that belongs to the replica's lineage. It is immutable.
type view struct {
	inventory   *inventory // that it was made from
	spans       catalog.Spans
	logBytes    int64 // of the spans, in which an overlap counts once
	storedBytes int64 // of the spans' segments
	tieredTo    int64 // one above the highest offset that was uploaded; 0 if none was
	copiedTo    int64 // the first local offset that no whole upload holds
	deleting    int   // segments whose deletion is due
	gap         gap   // the first one, if there is any
}

// viewAt returns the view for an extent of the log, which may be the published one.
func (p *partition) viewAt(extent storage.Extent) *view {
	known, published := p.catalog(), p.view.Load()
	inv := p.inventoryAt(extent)
	if published.inventory == inv {
		return published
	}
	v := &view{inventory: inv, spans: inv.spans.After(extent.Start), copiedTo: inv.whole.Reach(extent.LocalStart)}
	v.gap = firstGap(v.spans, extent)
	if lost := lostSegments(published.spans.After(extent.Start), known); len(lost) > 0 {
		v.spans = known.With(lost).Spans(lineageOf(extent), false).After(extent.Start)
	}
	for _, s := range v.spans {
		v.logBytes += s.Bytes()
		v.storedBytes += s.Size
	}
	if len(inv.whole) > 0 {
		v.tieredTo = inv.whole[len(inv.whole)-1].To
	} else if known.DeletedTo <= extent.Start {
		v.tieredTo = known.DeletedTo
	}
	for _, s := range inv.unused {
		if s.Next <= extent.Start || s.State == catalog.DeleteStarted {
			v.deleting++
		}
	}
	return v
}

// after returns the spans that end above an offset, and their size.
func (v *view) after(offset int64) (catalog.Spans, int64) {
	spans, bytes := v.spans.After(offset), v.logBytes
	for _, s := range v.spans[:len(v.spans)-len(spans)] {
		bytes -= s.Bytes()
	}
	return spans, bytes
}
