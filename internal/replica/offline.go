package replica

import (
	"slices"

	"github.com/ottla-io/ottla/internal/logattr"
	"github.com/ottla-io/ottla/internal/storage"
)

// Offline takes the replicas in a failed log directory out of service (KIP-112), and completes the
// requests that wait for them. Requests for these replicas fail with KAFKA_STORAGE_ERROR until the
// broker restarts or their topic is recreated. futures lists the replicas that were being moved
// into the failed directory: they stay online, and their moves are cancelled.
func (m *Manager) Offline(partitions, futures []TopicPartition) {
	for _, tp := range slices.Concat(partitions, futures) {
		if p, err := m.Partition(tp); err == nil {
			m.endMove(p)
		}
	}
	var names []string
	for _, tp := range partitions {
		m.mu.RLock()
		p := m.byName[tp.Topic].partition(tp.Partition)
		m.mu.RUnlock()
		if p != nil {
			p.goOffline()
			names = append(names, tp.String())
		}
	}
	if len(names) > 0 {
		m.env.Logger().Warn("Replicas are offline because their log directory failed; repair it and restart the broker",
			"broker", m.cfg.NodeID, "count", len(names), "partitions", logattr.List(names))
	}
}

// offlineTiered takes a topic's replicas offline. It is called when the topic enables remote
// storage although tiered storage is not enabled on this broker. The replicas' files are left
// untouched.
func (m *Manager) offlineTiered(partitions []*Partition) {
	var names []TopicPartition
	for _, p := range partitions {
		if p != nil && p.Log() != nil {
			names = append(names, p.Name())
			m.endMove(p)
			p.goOffline()
		}
	}
	if len(names) > 0 {
		m.env.Logger().Error("Replicas of a tiered topic are offline",
			"count", len(names), "partitions", logattr.List(names), "error", storage.ErrTiered)
	}
}

// goOffline drops the replica's log and its leadership, and completes the requests that wait for
// it.
func (p *Partition) goOffline() {
	p.mu.Lock()
	p.log, p.isLeader = nil, false
	p.followersMu.Lock()
	p.followers, p.pendingISR = nil, nil
	p.followersMu.Unlock()
	p.mu.Unlock()
	p.wake()
}
