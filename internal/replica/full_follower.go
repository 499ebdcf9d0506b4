package replica

import (
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/eventlog"
	"github.com/ottla-io/ottla/internal/storage"
)

// ErrDiskFull is the error of an append that was refused for lack of disk space.
var ErrDiskFull = storage.ErrDiskFull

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
	if !p.isLeader || p.deleted || p.state.LeaderEpoch != leaderEpoch {
		return false
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	i := slices.IndexFunc(p.followers, func(f follower) bool { return f.id == id })
	if i < 0 || p.pendingISR != nil {
		return false
	}
	f := &p.followers[i]
	if f.logEnd == p.log.EndOffset() || f.inISR && len(p.state.ISR) <= p.effectiveMinISR() {
		return false
	}
	// The high watermark also waits for a follower outside the ISR that was caught up lately.
	f.lastCaughtUp, f.lastFetchLeaderEnd, f.entry = 0, math.MaxInt64, nil
	if f.inISR {
		isr := slices.DeleteFunc(slices.Clone(p.state.ISR), func(member int32) bool { return member == id })
		p.propose(&pendingChange{isr: isr, joining: NoLeader})
	}
	return f.inISR
}
