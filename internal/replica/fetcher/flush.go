package fetcher

import (
	"time"

	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/replica/divergence"
)

// flush fsyncs the logs that need it before the next Fetch, because the leader treats a fetch
// offset as an acknowledgement of everything below it.
func (f *fetcher) flush() {
	var unflushed []*partitionState
	var logs []replica.Log
	for _, state := range f.dirty {
		if state.sent.wantsToStartOver != state.p.WantsToStartOver() {
			state.run.Next = divergence.NoOffset // the leader learns of that by a seek
		}
		switch log := state.p.Log(); {
		case log == nil: // the replica is offline, perhaps because an fsync failed
			f.withhold(state, replica.ErrNotFollowing)
		case !log.NeedsFlush():
			state.flushed = state.position
		default:
			isDeferred := f.transport.flushLater(state)
			if !isDeferred {
				unflushed = append(unflushed, state)
				logs = append(logs, log)
			}
		}
	}
	f.flushInBackground()
	if len(logs) > 0 {
		f.m.replicas.FlushAll(logs, func(i int, err error) { f.withhold(unflushed[i], err) })
	}
}

// maxFlushes is how many background flushes of a fetcher may run. They share fsyncs by group commit. With only
// one, records that the journal has already made durable would wait for the next commit.
const maxFlushes = 8

// maxReportDelay is how long the report of a push waits for the fsync of its records. One update then has both.
// On a short link the leader's next push waits too, so its records share their fsyncs, as with Fetch.
const maxReportDelay = 2 * time.Millisecond

// flushInBackground starts one flush for the partitions in f.unflushed, unless too many are running. It
// includes the partitions that the fetcher has lost meanwhile, since this broker may now lead them.
func (f *fetcher) flushInBackground() {
	if f.flushes == maxFlushes || len(f.unflushed) == 0 {
		return
	}
	type pending struct {
		state    *partitionState
		position replica.Position
		seekedIn uint64
		err      error
	}
	var partitions []pending
	var logs []replica.Log
	for _, state := range f.unflushed {
		state.unflushed, state.flushingTo = false, state.position.Offset
		if log := state.p.Log(); log != nil {
			partitions, logs = append(partitions, pending{state, state.position, state.run.SeekedIn, nil}), append(logs, log)
		}
	}
	startedOn := f.transport
	if st, ok := startedOn.(*stream); ok {
		st.reportBy = f.m.env.Monotonic() + maxReportDelay
	}
	f.unflushed, f.flushes = f.unflushed[:0], f.flushes+1
	f.m.env.Go("flush", func() {
		f.m.replicas.FlushAll(logs, func(i int, err error) { partitions[i].err = err })
		f.queue.run(func() {
			f.flushes--
			for _, p := range partitions {
				switch state := p.state; {
				case state.removed:
					continue
				case p.err != nil:
					f.withhold(state, p.err)
				case f.transport == startedOn && state.run.SeekedIn == p.seekedIn && state.flushed.Offset < p.position.Offset:
					state.flushed = p.position // without a seek, the log has only grown since
				}
				f.markDirty(p.state)
			}
			f.flushInBackground()
			f.sendNext()
		})
	})
}

// withhold keeps a partition whose records may not be on disk out of the next request. It adds a
// millisecond to the backoff, so that this works even if replica.fetch.backoff.ms is 0.
func (f *fetcher) withhold(state *partitionState, err error) {
	f.onPartitionError(state, err)
	state.backoffUntil += time.Millisecond
}
