package replica

import "hash/fnv"

// Fetchers replicates the partitions that this broker follows from their leaders. *fetcher.Manager
// implements it. The replica Manager never calls two of its methods concurrently.
type Fetchers interface {
	// Follow starts or continues to replicate p from a leader.
	Follow(p *Partition, leader, leaderEpoch int32)
	// Unfollow stops replicating p, if it is followed.
	Unfollow(p *Partition)
	// Resize sets the number of fetchers per leader, and reports whether the number has changed. If
	// it has, Resize has stopped all fetchers, and the caller must call Follow for each partition
	// again.
	Resize(n int) (changed bool)
	// CloseIdle closes the fetchers that have no partitions left.
	CloseIdle()
	// Close closes all fetchers. A response that is already being processed may still be appended.
	Close()
}

// noFetchers is the Fetchers of a Manager that does not replicate.
type noFetchers struct{}

func (noFetchers) Follow(*Partition, int32, int32) {}
func (noFetchers) Unfollow(*Partition)             {}
func (noFetchers) Resize(int) bool                 { return false }
func (noFetchers) CloseIdle()                      {}
func (noFetchers) Close()                          {}

// updateFetcher starts to replicate a partition if another broker leads it and the local log is
// online. Otherwise it stops replicating the partition.
func (m *Manager) updateFetcher(p *Partition, s State) {
	if s.Leader == m.cfg.NodeID || s.Leader == NoLeader || p.Log() == nil || m.closed.Load() {
		m.peers.Fetchers.Unfollow(p)
		return
	}
	m.peers.Fetchers.Follow(p, s.Leader, s.LeaderEpoch)
}

// SetFetchers applies a new num.replica.fetchers, and distributes the followed partitions over the
// new fetchers.
func (m *Manager) SetFetchers(n int) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	if m.closed.Load() || !m.peers.Fetchers.Resize(max(n, 1)) {
		return
	}
	for _, p := range m.All() {
		m.updateFetcher(p, p.State())
	}
}

// Shard maps the partition to an index from 0 to n-1, which selects one of n fetchers or one of n
// threads that move replicas between log directories. The partitions of a topic are spread evenly.
func (p *Partition) Shard(n int) int {
	h := fnv.New32a()
	_, _ = h.Write(p.ID[:])
	return int((h.Sum32() + uint32(p.Index)) % uint32(n))
}
