package replica

import (
	"maps"
	"slices"
	"time"
)

// A follower in the ISR is slow once it has not been caught up for slowLag. The connections that write
// to its partition then have one request in progress, as in Kafka, so that pipelined requests do not
// evict it. See docs/design/backpressure.md.
const slowLag = time.Second

// followersBehind returns the members of the ISR that have not been caught up for lag. The caller holds
// mu, and this broker leads.
func (p *Partition) followersBehind(lag time.Duration) (ids []int32) {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	end := p.log.EndOffset()
	now := p.m.env.Monotonic()
	for i := range p.followers {
		if f := &p.followers[i]; f.inISR && !f.isCaughtUp(end, now, lag) {
			ids = append(ids, f.id)
		}
	}
	return ids
}

// slowLag leaves the connections time to drain, also with a short replica.lag.time.max.ms.
func (m *Manager) slowLag() time.Duration { return min(slowLag, m.cfg.ReplicaLagMax/4) }

// slowFollowers maps a follower to one of the partitions in which it is seconds behind.
type slowFollowers map[int32]TopicPartition

func (m *Manager) findSlowFollowers(partitions []*Partition) slowFollowers {
	found := slowFollowers{}
	for _, p := range partitions {
		p.mu.RLock()
		if p.isLeader {
			for _, id := range p.followersBehind(2 * m.slowLag()) {
				found[id] = p.Name()
			}
		}
		p.mu.RUnlock()
	}
	return found
}

// warnOfSlowFollowers names the followers that this ISR check and the previous one have found seconds
// behind, at most once a minute. The controller fences a dead broker before the second check.
func (m *Manager) warnOfSlowFollowers(partitions []*Partition, now time.Duration) {
	found := m.findSlowFollowers(partitions)
	m.lagging.mu.Lock()
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(id int32) bool {
		_, wasSlow := m.lagging.slow[id]
		return !wasSlow || now < m.lagging.nextWarning
	})
	m.lagging.slow = found
	if len(ids) > 0 {
		m.lagging.nextWarning = now + time.Minute
	}
	m.lagging.mu.Unlock()
	for _, id := range ids {
		m.env.Logger().Warn("A follower in the ISR stays seconds behind, which slows acks=all producers down; check its link and its disk",
			"follower", id, "topic", found[id].Topic, "partition", found[id].Partition)
	}
}
