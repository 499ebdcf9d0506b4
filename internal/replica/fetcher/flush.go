package fetcher

import (
	"time"

	"github.com/ottla-io/ottla/internal/replica"
)

// flush fsyncs the logs that need it before the next Fetch, because the leader treats a fetch
// offset as an acknowledgement of everything below it.
func (f *fetcher) flush() {
	var unflushed []*partitionState
	var logs []replica.Log
	for _, state := range f.dirty {
		if log := state.p.Log(); log == nil { // the replica is offline, perhaps because an fsync failed
			f.withhold(state, replica.ErrNotFollowing)
		} else if log.NeedsFlush() {
			unflushed, logs = append(unflushed, state), append(logs, log)
		}
	}
	if len(logs) > 0 {
		f.m.replicas.FlushAll(logs, func(i int, err error) { f.withhold(unflushed[i], err) })
	}
}

// withhold keeps a partition whose records may not be on disk out of the next request. It adds a
// millisecond to the backoff, so that this works even if replica.fetch.backoff.ms is 0.
func (f *fetcher) withhold(state *partitionState, err error) {
	f.onPartitionError(state, err)
	state.backoffUntil += time.Millisecond
}
