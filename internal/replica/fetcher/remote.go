package fetcher

import (
	"cmp"
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
)

// needsRebuild reports whether a Fetch error sends the follower to the remote tier.
func (f *fetcher) needsRebuild(state *partitionState, err error) bool {
	tier := f.m.replicas.Tier()
	if tier != nil && errors.Is(err, kerr.OffsetOutOfRange) && state.position.Offset == 0 && tier.SkipsTieredRecords() {
		log := state.p.Log()
		return log != nil && log.Config().Tier != nil
	}
	return tier != nil && errors.Is(err, kerr.OffsetMovedToTieredStorage)
}

// rebuild pauses a partition until its log can restart where the leader has local records.
func (f *fetcher) rebuild(state *partitionState) {
	epoch, offset := state.epoch, state.position.Offset
	state.backoffUntil = f.m.env.Monotonic() + time.Hour
	empty := offset == state.position.LogStart
	f.m.replicas.Tier().Rebuild(state.p.RemoteID(), f.id.leader, epoch, empty, func(prefix storage.Prefix, err error) {
		f.queue.Post("rebuilt", func() {
			if state.removed || state.epoch != epoch || state.position.Offset != offset {
				return
			}
			state.backoffUntil = 0
			if err == nil { // otherwise the tier has logged the error and backed off
				if err := cmp.Or(state.p.RestartAfter(epoch, prefix), f.checkProgress(state, true)); err != nil {
					f.onPartitionError(state, err)
				}
			}
			f.markPending(state)
			f.sendNext()
		})
	})
}
