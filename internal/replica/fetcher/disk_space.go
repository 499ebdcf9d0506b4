package fetcher

import "github.com/ottla-io/ottla/internal/protocol"

// onDiskFull makes a partition back off after its log has refused records for lack of space. The log
// may have taken the first of them. The log directory reports its state, so nothing is logged here.
func (f *fetcher) onDiskFull(state *partitionState) {
	f.updatePosition(state)
	state.outOfSpace, state.caughtUp = true, false
	state.backoffUntil = f.m.env.Monotonic() + f.m.cfg.Backoff
}

// outOfSpace lists the partitions whose last append was refused, for the next request. They are
// dirty, because they are backing off.
func (f *fetcher) outOfSpace() (partitions []protocol.FollowedPartition) {
	for _, state := range f.dirty {
		if state.outOfSpace {
			partitions = append(partitions,
				protocol.FollowedPartition{TopicID: state.p.ID, Index: state.p.Index, LeaderEpoch: state.leaderEpoch})
		}
	}
	return partitions
}
