package replica

import "github.com/ottla-io/ottla/internal/replica/purgatory"

// Parked counts the requests of one kind in the purgatory, and the partitions that they wait for.
type Parked struct{ Requests, Partitions int }

// ParkedByAPI describes the purgatory for metrics.
func (m *Manager) ParkedByAPI() (produce, fetch, deleteRecords Parked) {
	m.purgatory.Each(func(op purgatory.Operation, watched int) {
		count := &fetch
		switch op.(type) {
		case *Append:
			count = &produce
		case *delayedDelete:
			count = &deleteRecords
		}
		count.Requests++
		count.Partitions += watched
	})
	return produce, fetch, deleteRecords
}

// Counts returns the number of fetch sessions, and of those that a new one has evicted.
func (s *Sessions) Counts() (open int, evicted int64) { return s.cache.Len(), s.cache.Evictions.Load() }
