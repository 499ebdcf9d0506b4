package fetcher

import (
	"cmp"
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
)

// needsRebuild reports whether a Fetch error means that the follower must skip the records in
// tiered storage, and rebuild its leader epochs and producer state from there. The leader asks for
// that with OFFSET_MOVED_TO_TIERED_STORAGE. A new replica of a tiered topic also rebuilds after
// OFFSET_OUT_OF_RANGE, if it is configured to skip all records that are already uploaded.
func (f *fetcher) needsRebuild(state *partitionState, err error) bool {
	tier := f.m.replicas.Tier()
	if tier != nil && errors.Is(err, kerr.OffsetOutOfRange) && state.position.Offset == 0 && tier.SkipsTieredRecords() {
		log := state.p.Log()
		return log != nil && log.Config().Tier != nil
	}
	return tier != nil && errors.Is(err, kerr.OffsetMovedToTieredStorage)
}

// rebuild pauses a partition while the state of its remote records is downloaded from tiered
// storage. It then restarts the local log after those records, and resumes fetching.
func (f *fetcher) rebuild(state *partitionState) {
	epoch, offset := state.leaderEpoch, state.position.Offset
	state.backoffUntil = f.m.env.Monotonic() + time.Hour // in effect until the callback below resets it
	logIsEmpty := offset == state.position.LogStart
	f.m.replicas.Tier().Rebuild(state.p.RemoteID(), f.id.leader, epoch, logIsEmpty, func(prefix storage.Prefix, err error) {
		f.queue.Post("rebuilt", func() {
			if state.removed || state.leaderEpoch != epoch || state.position.Offset != offset {
				return
			}
			state.backoffUntil = 0
			if err == nil { // otherwise the tier has logged the error and backed off
				err = cmp.Or(state.p.RestartAfter(epoch, prefix), f.checkProgress(state, true /* expectProgress */))
				if err != nil {
					f.onPartitionError(state, err)
				}
			}
			f.markDirty(state)
			f.sendNext()
		})
	})
}
