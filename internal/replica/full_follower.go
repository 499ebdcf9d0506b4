package replica

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/eventlog"
)

// FollowerOutOfSpace removes a follower from the ISRs of the partitions for which it has reported a
// full disk, so that acks=all writes do not wait replica.lag.time.max.ms for it.
func (m *Manager) FollowerOutOfSpace(id int32, partitions []protocol.FollowedPartition) {
	var removed []TopicPartition
	for _, followed := range partitions {
		p, err := m.PartitionByID(followed.TopicID, followed.Index)
		if err != nil {
			continue
		}
		if p.dropFullFollower(id, followed.LeaderEpoch) {
			removed = append(removed, p.Name())
		}
		p.advanceAndWake()
	}
	if len(removed) > 0 {
		m.env.Logger().Info("Removing a lagging follower from the ISR",
			eventlog.Partitions(removed, "follower", id, "reason", "its log directory is full")...)
	}
}

// dropFullFollower proposes an ISR without a follower that is behind, and reports whether it did. It
// leaves a follower that min.insync.replicas needs to the ordinary check of the lag.
func (p *Partition) dropFullFollower(id, leaderEpoch int32) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader() || p.state.LeaderEpoch != leaderEpoch {
		return false
	}
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	f := p.leader.Follower(id)
	if f == nil || p.leader.Pending() != nil {
		return false
	}
	in := p.isrInput()
	if f.LogEnd == in.LogEnd || p.leader.InISR(id) && !p.leader.CanSpare(id, in) {
		return false
	}
	p.leader.MarkLagging(id) // the high watermark also waits for a follower outside the ISR that was caught up lately
	return p.shrink(id)
}
