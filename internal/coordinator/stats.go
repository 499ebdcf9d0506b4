package coordinator

import "slices"

// Stats counts the shards of a runtime by state, and the events in their queues.
type Stats struct {
	Loading, Active, Failed, Queued int
	WriteErrors                     int64 // since the start
}

// Stats may be called from any goroutine.
func (r *Runtime[S]) Stats() (s Stats) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s.WriteErrors = r.writeErrors.Load()
	for _, e := range r.shards {
		s.Queued += e.shard.queue.Len()
		switch status(e.shard.status.Load()) {
		case loading:
			s.Loading++
		case active:
			s.Active++
		case failed, closed:
			s.Failed++
		}
	}
	return s
}

// Survey runs list on every active shard, concurrently, and gives done the joined results.
func Survey[S State, T any](r *Runtime[S], list func(S) []T, done func([]T)) {
	Each(r.Partitions(), func(partition int32, done func([]T)) {
		r.Do(partition, "survey", func(s S) { done(list(s)) }, func(error) { done(nil) })
	}, func(lists [][]T) { done(slices.Concat(lists...)) })
}
