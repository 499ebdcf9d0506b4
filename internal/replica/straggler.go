package replica

import (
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

// stragglers says of each follower that is seconds behind whether it is the only such one in all its partitions. If
// another is behind too, the bottleneck is more likely the leader's link.
type stragglers map[int32]bool

func findStragglers(partitions []*Partition, now time.Duration) stragglers {
	found := stragglers{}
	for _, p := range partitions {
		behind := p.followersBehind(now)
		for _, id := range behind {
			isAlone, isKnown := found[id]
			found[id] = (isAlone || !isKnown) && len(behind) == 1
		}
	}
	return found
}

// followersBehind returns the members of the ISR that are seconds behind, if there are several to compare. Once one is,
// half of that time counts too.
func (p *Partition) followersBehind(now time.Duration) (ids []int32) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader || p.deleted || len(p.state.ISR) < 3 {
		return nil
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	end, lag, isAnyBehind := p.log.EndOffset(), p.m.cfg.ReplicaLagMax/15, false
	for i := range p.followers {
		if f := &p.followers[i]; f.inISR && !f.isCaughtUp(end, now, lag/2) {
			ids, isAnyBehind = append(ids, f.id), isAnyBehind || !f.isCaughtUp(end, now, lag)
		}
	}
	if !isAnyBehind {
		return nil
	}
	return ids
}

// withoutStraggler returns isr without a straggler, if the partition is overloaded and can spare it. The caller holds
// followersMu, and mu for reading.
func (p *Partition) withoutStraggler(isr []int32, found stragglers, now time.Duration, removals isrRemovals) []int32 {
	lagMax := p.m.cfg.ReplicaLagMax
	if o := p.overload; o == nil || o.until-o.since < lagMax/3 || now-o.until > lagMax || len(isr) <= max(p.effectiveMinISR(), 2) {
		return isr
	}
	for i := range p.followers {
		if f := &p.followers[i]; found[f.id] && slices.Contains(isr, f.id) {
			p.overload, f.mayJoinAt = nil, now+lagMax
			removals[f.id] = append(removals[f.id], p.Name())
			return slices.DeleteFunc(isr, func(id int32) bool { return id == f.id })
		}
	}
	return isr
}
