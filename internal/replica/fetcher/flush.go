package fetcher

import (
	"time"

	"github.com/ottla-io/ottla/internal/replica"
)

// flush runs before a request, whose fetch offsets confirm everything below them.
func (f *fetcher) flush() {
	var owing []*partitionState
	var logs []replica.Log
	for _, state := range f.pending {
		if log := state.p.Log(); log == nil { // offline, perhaps because the fsync failed
			f.withhold(state, replica.ErrNotFollowing)
		} else if log.NeedsFlush() {
			owing, logs = append(owing, state), append(logs, log)
		}
	}
	if len(logs) == 0 {
		return
	}
	errs := make([]error, len(logs))
	f.m.replicas.FlushEach(len(logs), func(i int) { errs[i] = logs[i].GroupFlush() })
	for i, err := range errs {
		if err != nil {
			f.withhold(owing[i], err)
		}
	}
}

// withhold keeps a partition out of the next request, even if replica.fetch.backoff.ms is 0.
func (f *fetcher) withhold(state *partitionState, err error) {
	f.onPartitionError(state, err)
	state.backoffUntil += time.Millisecond
}
