package fetcher

import "github.com/ottla-io/ottla/internal/replica"

// reportableStart returns the log start offset to send to the leader, which acknowledges a
// DeleteRecords once the followers have reported it. A start that is not checkpointed yet is held
// back, so that the deleted records cannot return after a crash.
func (f *fetcher) reportableStart(state *partitionState, start int64) int64 {
	if start <= max(state.position.LogStart, state.savedStart) {
		return start
	}
	if !state.savingStart {
		if log := state.p.Log(); log == nil || !log.StartMoved() {
			return start
		}
		state.savingStart, f.unsavedStarts = true, append(f.unsavedStarts, unsavedStart{state, start})
	}
	return max(state.position.LogStart, state.savedStart)
}

type unsavedStart struct {
	state  *partitionState
	offset int64
}

// saveStarts checkpoints the log start offsets that this round has held back. It does so in a
// background job, while replication goes on.
func (f *fetcher) saveStarts() {
	unsaved := f.unsavedStarts
	if len(unsaved) == 0 {
		return
	}
	f.unsavedStarts = nil
	names := make([]replica.TopicPartition, len(unsaved))
	for i, u := range unsaved {
		names[i] = u.state.p.Name()
	}
	f.m.env.Go("checkpoint-log-starts", func() {
		f.m.replicas.CheckpointLogStarts(names)
		f.queue.Post("log starts checkpointed", func() {
			for _, u := range unsaved {
				u.state.savingStart, u.state.savedStart = false, u.offset
				if !u.state.removed && !f.closed {
					f.updatePosition(u.state)
					f.markDirty(u.state)
				}
			}
			f.sendNext()
		})
	})
}
