package replica

import "sync"

// laggingSet holds the partitions led here in which a follower has been behind since the last ISR
// check. No other ISR can shrink, so the check costs nothing for idle partitions.
type laggingSet struct {
	mu         sync.Mutex
	partitions []*Partition
}

// watchISR adds p to the next ISR check. Checks are half of replica.lag.time.max.ms apart.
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

// shrinkLagging is the ISR check. advanceHighWatermark puts back the partitions that still lag.
func (m *Manager) shrinkLagging() {
	m.lagging.mu.Lock()
	partitions := m.lagging.partitions
	m.lagging.partitions = nil
	m.lagging.mu.Unlock()
	if m.closed.Load() {
		return
	}
	now := m.env.Monotonic()
	removals := isrRemovals{}
	for _, p := range partitions {
		p.lagging.Store(false)
		p.maybeShrink(now, removals)
	}
	removals.log(m.env.Logger(), m.cfg.ReplicaLagMax)
}
