package source

import (
	"maps"
	"slices"
)

// Kafka stores a share group's start offset late: a group that has processed every record can report one that is
// hundreds of records old, with a lag of 0. A copy of that offset would deliver those records again.

// advanceFinished moves the start offsets of share groups without a lag to the partitions' ends. It reads the ends first,
// and the groups once more, so a lag of 0 covers every record below them. After any failure, the reported offsets stay.
func (r *commitReader) advanceFinished(m *Metadata, shares []Group, done func()) {
	partitions, topics := map[Partition]bool{}, map[string]bool{}
	finished := slices.DeleteFunc(slices.Clone(shares), func(g Group) bool {
		hasLagEverywhere := true
		for p, start := range r.results[g.ID].Offsets {
			if start.Unfinished == 0 {
				partitions[p], topics[p.Topic], hasLagEverywhere = true, true, false
			}
		}
		return hasLagEverywhere
	})
	if len(finished) == 0 {
		done()
		return
	}
	r.Metadata(slices.Sorted(maps.Keys(topics)), func(leaders *Metadata, err error) {
		if err != nil {
			done()
			return
		}
		r.Offsets(leaders, slices.SortedFunc(maps.Keys(partitions), Partition.Compare), Latest, func(ends map[Partition]int64, _ error) {
			again := &commitReader{Cluster: r.Cluster, stable: r.stable, isWanted: r.isWanted, results: map[string]Commits{}}
			for _, g := range finished {
				again.results[g.ID] = Commits{Err: errLeftOut}
			}
			inBatches(m, finished, again.fetchShares, func(error) {
				for id, result := range again.results {
					for p, start := range result.Offsets {
						if start.Unfinished == 0 && result.Err == nil && r.results[id].Err == nil {
							start.Offset = max(start.Offset, ends[p])
							r.results[id].Offsets[p] = start
						}
					}
				}
				done()
			})
		})
	})
}
