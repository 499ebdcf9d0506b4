package replica

import (
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/replica/isr"
)

// A follower in the ISR is slow once it has not been caught up for slowLag. The connections that write
// to its partition then have one request in progress, as in Kafka, so that pipelined requests do not
// evict it. See docs/design/4-streaming.md.
const slowLag = time.Second

// isAnyFollowerSlow reports whether a member of the ISR is slow. The caller holds mu, and this broker leads.
func (p *Partition) isAnyFollowerSlow() bool {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	in := p.isrInput()
	in.LagMax = p.m.slowLag()
	return len(p.leader.Lagging(in)) > 0
}

// slowLag leaves the connections time to drain, also with a short replica.lag.time.max.ms.
func (m *Manager) slowLag() time.Duration { return min(slowLag, m.cfg.ReplicaLagMax/4) }

// slowPeriod is the time in which a follower has kept falling behind. It catches up in between, whenever
// the connections drain.
type slowPeriod struct{ first, last time.Duration }

// slowPeriods has the last slow period of each follower that has had one.
type slowPeriods map[int32]slowPeriod

// noteLag extends the slow period of a follower whose fetch arrives late. Its previous fetch may have
// waited for records. The caller holds isrMu.
func (p *Partition) noteLag(fetch isr.Fetch, now time.Duration) {
	f := p.leader.Follower(fetch.Follower)
	if !p.leader.InISR(f.ID) || f.IsCaughtUp(fetch.LeaderEnd, now, p.m.slowLag()+p.m.cfg.FetchWait) {
		return
	}
	if p.leader.ext.slow == nil {
		p.leader.ext.slow = slowPeriods{}
	}
	slow := p.leader.ext.slow[f.ID]
	if slow.last == 0 || now-slow.last > p.m.cfg.ReplicaLagMax {
		slow.first = now
	}
	slow.last = now
	p.leader.ext.slow[f.ID] = slow
}

// limitingFollowers returns the members of the ISR whose slow period has lasted from one ISR check to the
// next, and goes on.
func (p *Partition) limitingFollowers(now time.Duration) (ids []int32) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	if !p.isLeader() {
		return nil
	}
	interval := p.m.cfg.ReplicaLagMax / 2
	for _, id := range p.state.ISR {
		if slow := p.leader.ext.slow[id]; slow.last-slow.first >= interval && now-slow.last < interval {
			ids = append(ids, id)
		}
	}
	return ids
}

// warnOfSlowFollowers names each limiting follower with one of its partitions, at most once a minute.
func (m *Manager) warnOfSlowFollowers(partitions []*Partition, now time.Duration) {
	found := map[int32]*Partition{}
	for _, p := range partitions {
		for _, id := range p.limitingFollowers(now) {
			found[id] = p
		}
	}
	if len(found) == 0 || int64(now) < m.nextSlowWarning.Load() {
		return
	}
	m.nextSlowWarning.Store(int64(now + time.Minute))
	for _, id := range slices.Sorted(maps.Keys(found)) {
		name, log := found[id].Name(), found[id].Log()
		if log != nil && log.IsDiskContended() {
			m.env.Logger().Warn("A follower in the ISR stays seconds behind, because it shares the leader's disk with consumers of old records; "+
				"check that disk, or give them a quota", "follower", id, "topic", name.Topic, "partition", name.Partition, "dir", filepath.Dir(log.Dir()))
			continue
		}
		m.env.Logger().Warn("A follower in the ISR stays seconds behind, which slows acks=all producers down; check its link and its disk",
			"follower", id, "topic", name.Topic, "partition", name.Partition)
	}
}
