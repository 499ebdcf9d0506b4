package replica

import (
	"maps"
	"slices"
	"time"
)

// Pacing keeps a slow follower caught up, however much more the producers have to write. If their writes are refused
// again and again because of one follower, that follower is falling behind after all. It then leaves the ISRs that
// keep two replicas and their minimum without it.

// overload is the time in which the pacer has kept refusing writes to a partition. followersMu guards it.
type overload struct{ since, until time.Duration }

// noteRefusedWrite adds the partition to the next ISR check. The caller holds no lock.
func (p *Partition) noteRefusedWrite() {
	now := p.m.env.Monotonic()
	p.followersMu.Lock()
	if p.overload == nil || now-p.overload.until > 2*p.m.cfg.ReplicaLagMax {
		p.overload = &overload{since: now}
	}
	p.overload.until = now
	p.followersMu.Unlock()
	p.m.watchISR(p)
}

// slowFollowers has the followers that an ISR check finds seconds behind, although they are in the ISR.
type slowFollowers map[int32]slowFollower

type slowFollower struct {
	example TopicPartition
	// In some partition another follower keeps up, and in some another is slow too. The latter points to the leader's link.
	isOutrun, hasCompany bool
}

func (s slowFollower) isStraggler() bool { return s.isOutrun && !s.hasCompany }

// note adds the slow followers of a partition. Once one is slow, half of its lag counts too.
func (found slowFollowers) note(p *Partition, now time.Duration) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader || p.deleted {
		return
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	behind := func(lag time.Duration) (ids []int32) {
		for i := range p.followers {
			if f := &p.followers[i]; f.inISR && !f.isCaughtUp(p.log.EndOffset(), now, lag) {
				ids = append(ids, f.id)
			}
		}
		return ids
	}
	if lag := p.m.cfg.ReplicaLagMax / 15; len(behind(lag)) > 0 {
		ids := behind(lag / 2)
		for _, id := range ids {
			found[id] = slowFollower{p.Name(), found[id].isOutrun || len(ids) < len(p.state.ISR)-1, found[id].hasCompany || len(ids) > 1}
		}
	}
}

// warnOfSlowFollowers names those that the previous check has found too, at most once a minute. A dead broker is fenced sooner.
func (m *Manager) warnOfSlowFollowers(found slowFollowers, now time.Duration) {
	m.lagging.mu.Lock()
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(id int32) bool {
		_, wasSlow := m.lagging.slow[id]
		return !wasSlow || now < m.lagging.nextWarning
	})
	if m.lagging.slow = found; len(ids) > 0 {
		m.lagging.nextWarning = now + time.Minute
	}
	m.lagging.mu.Unlock()
	for _, id := range ids {
		m.env.Logger().Warn("A follower in the ISR stays seconds behind, which slows acks=all producers down; check its link and its disk",
			"follower", id, "topic", found[id].example.Topic, "partition", found[id].example.Partition)
	}
}

// withoutStraggler returns isr without a straggler, if the partition is overloaded and can spare it. The caller holds
// followersMu, and mu for reading.
func (p *Partition) withoutStraggler(isr []int32, found slowFollowers, now time.Duration, removals isrRemovals) []int32 {
	lagMax := p.m.cfg.ReplicaLagMax
	if o := p.overload; o == nil || o.until-o.since < lagMax/3 || now-o.until > lagMax || len(isr) <= max(p.effectiveMinISR(), 2) {
		return isr
	}
	for i := range p.followers {
		if f := &p.followers[i]; found[f.id].isStraggler() && slices.Contains(isr, f.id) {
			p.overload, f.mayJoinAt = nil, now+lagMax
			removals[f.id] = append(removals[f.id], p.Name())
			return slices.DeleteFunc(isr, func(id int32) bool { return id == f.id })
		}
	}
	return isr
}
