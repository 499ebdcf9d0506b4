package upkeep

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env"
)

// This file decides what an expiry keeps, without I/O.

// LastState is the last checkpoint that has all of a topic.
type LastState struct {
	Topic  string
	TimeMs int64
}

// spared returns the topics that exist at the cutoff and are complete in no checkpoint from there on,
// with the oldest state first. It leaves out states that have expired already.
//
// Excluding a topic gives it up. A backup without any topic has a mistake in its pattern instead.
func spared(times archive.Times, atCutoff, newest *archive.Checkpoint) (all []LastState) {
	add := func(name string, ms int64) {
		if times.Has(ms) && ms < atCutoff.TimeMs {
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

// ended returns the names of the deleted and excluded topics whose last state expires with a new horizon.
func ended(times archive.Times, horizonMs int64, kept []LastState, newest *archive.Checkpoint) (names []string) {
	for _, d := range newest.State.Deleted {
		isKept := slices.ContainsFunc(kept, func(s LastState) bool { return s.TimeMs == d.LastMs })
		if times.Has(d.LastMs) && d.LastMs < horizonMs && !isKept {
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

// isOrdinary reports whether the uploads for a checkpoint are what one small attempt leaves: an object for
// each of the three kinds of topic at most, all by one writer. A daily expiry does not read such a checkpoint
// to look for abandoned uploads. If there are any, they go when it expires.
func isOrdinary(uploads []env.ObjectInfo) bool {
	const kinds = 3
	first, last := uploads[0].Key, uploads[len(uploads)-1].Key
	return len(uploads) <= kinds && strings.HasPrefix(last, first[:strings.LastIndex(first, "-")])
}
