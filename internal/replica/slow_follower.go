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

// hasSlowFollower reports whether a member of the ISR is slow. The caller holds mu, and this broker leads.
func (p *Partition) hasSlowFollower() bool {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	end := p.log.EndOffset()
	now := p.m.env.Monotonic()
	for i := range p.followers {
		if f := &p.followers[i]; f.inISR && !f.isCaughtUp(end, now, p.m.slowLag()) {
			return true
		}
	}
	return false
}

// slowLag leaves the connections time to drain, also with a short replica.lag.time.max.ms.
func (m *Manager) slowLag() time.Duration { return min(slowLag, m.cfg.ReplicaLagMax/4) }

// slowPeriod is the time in which a follower has kept falling behind. It catches up in between, whenever
// the connections drain.
type slowPeriod struct{ first, last time.Duration }

// noteLag extends the slow period of a follower whose fetch arrives late. Its previous fetch may have
// waited for records. The caller holds followersMu.
func (m *Manager) noteLag(f *follower, leaderEnd int64, now time.Duration) {
	if !f.inISR || f.isCaughtUp(leaderEnd, now, m.slowLag()+m.cfg.FetchWait) {
		return
	}
	if f.slow.last == 0 || now-f.slow.last > m.cfg.ReplicaLagMax {
		f.slow.first = now
	}
	f.slow.last = now
}

// limitingFollowers returns the members of the ISR whose slow period has lasted from one ISR check to the
// next, and goes on.
func (p *Partition) limitingFollowers(now time.Duration) (ids []int32) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	interval := p.m.cfg.ReplicaLagMax / 2
	for i := range p.followers {
		f := &p.followers[i]
		if p.isLeader && f.inISR && f.slow.last-f.slow.first >= interval && now-f.slow.last < interval {
			ids = append(ids, f.id)
		}
	}
	return ids
}

// warnOfSlowFollowers names each limiting follower with one of its partitions, at most once a minute.
func (m *Manager) warnOfSlowFollowers(partitions []*Partition, now time.Duration) {
	found := map[int32]TopicPartition{}
	for _, p := range partitions {
		for _, id := range p.limitingFollowers(now) {
			found[id] = p.Name()
		}
	}
	m.lagging.mu.Lock()
	isDue := len(found) > 0 && now >= m.lagging.nextWarning
	if isDue {
		m.lagging.nextWarning = now + time.Minute
	}
	m.lagging.mu.Unlock()
	if !isDue {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		m.env.Logger().Warn("A follower in the ISR stays seconds behind, which slows acks=all producers down; check its link and its disk",
			"follower", id, "topic", found[id].Topic, "partition", found[id].Partition)
	}
}
