package replica

import (
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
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
	defer m.unfollowOffline()
	var names []string
	for _, tp := range partitions {
		if p := m.topic(tp.Topic).partition(tp.Partition); p != nil {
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
		if p.Log() != nil {
			names = append(names, p.Name())
			m.endMove(p)
			p.goOffline()
		}
	}
	if len(names) > 0 {
		m.unfollowOffline()
		m.env.Logger().Error("Replicas of a tiered topic are offline",
			"count", len(names), "partitions", logattr.List(names), "error", storage.ErrTiered)
	}
}

// unfollowOffline removes the offline replicas from their fetchers. A quiet partition would otherwise stay
// in its fetch session, where the leader sees it as caught up. It works in the background, because the
// caller may hold applyMu, or Apply may be waiting for the failed disk.
func (m *Manager) unfollowOffline() {
	m.env.Go("unfollow offline replicas", func() {
		m.applyMu.Lock()
		defer m.applyMu.Unlock()
		if m.closed.Load() {
			return
		}
		for _, p := range m.All() {
			if p.Log() == nil {
				m.peers.Fetchers.Unfollow(p)
			}
		}
		m.peers.Fetchers.CloseIdle()
	})
}

// reportIfLost tells the controller of a replica that is offline although its assigned directory is not.
// A directory has then failed before the controller learned that it holds the replica, so the failure
// alone would leave the replica in the ISR, or even as the leader.
func (m *Manager) reportIfLost(img *image.Image, p *Partition, assigned uuid.UUID) {
	if !p.IsOffline() || assigned == uuid.DirLost {
		return
	}
	online := m.logs.DirectoryIDs()
	if len(online) < len(m.logs.DirectoriesWithoutLogs()) && (assigned.Reserved() || slices.Contains(online, assigned)) &&
		!storage.TierUnavailable(m.cfg.Settings(img, p.Topic)) {
		m.reportDirectory(p, uuid.DirLost, nil)
	}
}

// isOfflineOn reports whether the metadata has another broker's replica in a directory that is offline.
func (p *Partition) isOfflineOn(broker int32) bool {
	img := p.m.img.Load()
	b, state := img.Cluster.Broker(broker), img.Topics.Partition(p.Topic, p.Index)
	return b != nil && state != nil && state.HasReplica(broker) && !b.HasOnlineDirectory(state.Directory(broker))
}
