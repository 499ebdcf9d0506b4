package group

import "github.com/ottla-io/ottla/internal/coordinator"

// Summary is a group in a listing.
type Summary struct {
	ID, Type, State string
	Offsets         int // partitions with a committed offset
	LastCommitMs    int64
	HasMembers      bool
	Members         int
}

// Summaries lists the groups of all partitions that this coordinator has loaded, in no particular
// order.
func (s *Service) Summaries(done func([]Summary)) {
	coordinator.Survey(s.runtime, func(sh *shard) []Summary {
		list := make([]Summary, 0, len(sh.groups))
		for id, g := range sh.groups {
			summary := Summary{ID: id, Type: g.groupType().String(), State: g.stateName(), HasMembers: !g.isEmpty(), Members: g.memberCount()}
			if offsets := sh.offsets.committed[id]; offsets != nil {
				summary.Offsets = offsets.count()
				summary.LastCommitMs = offsets.lastCommitMs
			}
			list = append(list, summary)
		}
		return list
	}, done)
}

// Stats returns the statistics of the coordinator's shards, one for each partition of
// __consumer_offsets that this node leads.
func (s *Service) Stats() coordinator.Stats { return s.runtime.Stats() }
