package replica

import (
	"fmt"
	"sync"
)

// laggingSet holds the partitions that this broker leads and in which a follower has been behind at
// some time since the last ISR check. Only these partitions can need a smaller ISR, so the check
// skips all others, and idle partitions cost it nothing.
type laggingSet struct {
	mu         sync.Mutex
	partitions []*Partition
}

// watchISR adds p to the next ISR check, and schedules that check if p is the first partition in
// it. The check runs after half of replica.lag.time.max.ms.
func (m *Manager) watchISR(p *Partition) {
	if p.lagging.Load() || m.cfg.ReplicaLagMax <= 0 || m.closed.Load() || p.lagging.Swap(true) {
		return
	}
	m.lagging.mu.Lock()
	defer m.lagging.mu.Unlock()
	m.lagging.partitions = append(m.lagging.partitions, p)
	if len(m.lagging.partitions) == 1 {
		m.env.AfterFunc(m.cfg.ReplicaLagMax/2, func() { m.env.Go("shrink ISRs", m.shrinkLagging) })
	}
}

// shrinkLagging is the ISR check: it empties the lagging set, and proposes to remove the followers
// that have lagged for too long. A partition that still has a follower behind returns to the set,
// because each attempt to advance the high watermark calls watchISR.
func (m *Manager) shrinkLagging() {
	m.lagging.mu.Lock()
	partitions := m.lagging.partitions
	m.lagging.partitions = nil
	m.lagging.mu.Unlock()
	if m.closed.Load() {
		return
	}
	m.onISRCheck(partitions)
	removals := isrRemovals{}
	for _, p := range partitions {
		p.lagging.Store(false)
		for _, id := range p.removeLagging() {
			removals[id] = append(removals[id], p.Name())
		}
		// The high watermark also waits for caught-up followers outside the ISR. One of those may
		// have fallen behind by now, which lets the high watermark advance.
		p.advanceAndWake()
	}
	removals.log(m.env.Logger(), fmt.Sprintf("not caught up for %v (replica.lag.time.max.ms)", m.cfg.ReplicaLagMax))
}
