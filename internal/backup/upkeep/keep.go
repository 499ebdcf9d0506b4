package upkeep

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
)

// This file decides what an expiry keeps, without I/O.

// LastState is the last checkpoint that has all of a topic.
type LastState struct {
	Topic  string
	TimeMs int64
}

// spared returns the topics that exist at the cutoff and are complete in no checkpoint from there on,
// with the oldest state first. firstMs is the time of the first checkpoint that has not expired.
//
// Excluding a topic gives it up. A backup without any topic has a mistake in its pattern instead.
func spared(firstMs int64, atCutoff, newest *archive.Checkpoint) (all []LastState) {
	add := func(name string, ms int64) {
		if firstMs <= ms && ms < atCutoff.TimeMs {
			all = append(all, LastState{name, ms})
		}
	}
	for name, t := range newest.State.Topics {
		if t.Lacks != "" {
			add(name, t.WholeMs)
		}
	}
	for id, d := range newest.State.Deleted {
		then := atCutoff.State.Topics[d.Name]
		existed := then != nil && then.ID.String() == id
		if !d.IsExcluded && existed || d.IsExcluded && len(newest.State.Topics) == 0 {
			add(d.Name, d.LastMs)
		}
	}
	slices.SortFunc(all, func(a, b LastState) int {
		return cmp.Or(cmp.Compare(a.TimeMs, b.TimeMs), cmp.Compare(a.Topic, b.Topic))
	})
	return all
}

// ended returns the names of the deleted and excluded topics whose last state is in a range of time.
func ended(fromMs, toMs int64, newest *archive.Checkpoint) (names []string) {
	for _, d := range newest.State.Deleted {
		if fromMs <= d.LastMs && d.LastMs < toMs {
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// neededOffsets returns, by copy, the offset from which the first kept checkpoint or a later one needs
// earlier extents. No other copy matters: one that ends never returns, and log start offsets only rise.
func neededOffsets(kept *archive.Checkpoint) map[uint64]int64 {
	starts := map[uint64]int64{}
	for _, p := range kept.State.Partitions {
		starts[p.Current.ID] = p.Start
		if p.Next != nil {
			starts[p.Next.ID] = p.Start
		}
	}
	return starts
}
