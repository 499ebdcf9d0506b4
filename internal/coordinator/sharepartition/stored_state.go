package sharepartition

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
)

const (
	// confirmTimeout is how long an acknowledgement waits to be stored. It is well below the clients'
	// request.timeout.ms, at which they would close the connection and lose their locks.
	confirmTimeout = 15 * time.Second
	stateBackoff   = 500 * time.Millisecond
)

// errStale says that the coordinator has newer state. The broker may still lead the partition.
var errStale = fmt.Errorf("the share-partition has to be read again: %w", kerr.NotLeaderOrFollower)

// call runs an operation of the share coordinator. An error for which coordinator.Unavailable holds
// is worth a retry; any other is one that clients are to see.
func (p *partition) call(op share.Op, in share.State, done func(share.State, error)) {
	in.StateEpoch, in.LeaderEpoch = p.stateEpoch, p.leaderEpoch
	p.lane.host.RunStateOp(op, p.key, in, func(out share.State, err error) {
		switch {
		case errors.Is(err, kerr.FencedLeaderEpoch), errors.Is(err, kerr.FencedStateEpoch):
			err = kerr.NotLeaderOrFollower
		case coordinator.Unavailable(err):
			p.reportOutage(StateTopic, err)
		case err != nil && !kerr.Retriable(err):
			err = coordinator.Errorf(kerr.UnknownServerError, "The share coordinator refused: %v", err)
		}
		p.lane.queue.Post("share state", func() { done(out, err) })
	})
}

// load reads the state, which fences earlier leaders. Fetches get no records until it has. kept is what a rewind
// has to write back.
func (p *partition) load(kept []share.Batch) {
	p.call(share.Read, share.State{}, func(s share.State, err error) {
		if coordinator.Unavailable(err) && p.err == nil && p.users > 0 {
			p.lane.queue.After(stateBackoff, "retry reading share state", func() { p.load(kept) })
			return
		}
		start := s.StartOffset
		if err == nil && start < 0 {
			start, err = p.resetOffset()
		}
		if err != nil {
			p.drop(err)
			return
		}
		isRewound := len(kept) > 0 && s.StateEpoch == p.stateEpoch && s.StartOffset <= kept[0].FirstOffset && len(s.Batches) == 0
		p.stateEpoch = s.StateEpoch
		if epochStart, end := p.log.Ends(); storedEnd(s) > end && !s.Untouched {
			p.rewind(s, start, epochStart, end)
			return
		}
		p.window, p.storedStart = newWindow(start, s.Batches), s.StartOffset
		if isRewound {
			p.window = restoredWindow(start, kept)
		}
		if p.err == nil {
			p.tally = p.lane.tallies.open(p.key, p.stateEpoch, p.lane.env.Monotonic())
		}
		p.recoverLetters()
		p.save(nil)
		p.wake()
	})
}

// storedEnd returns the offset after the last record of which the state knows.
func storedEnd(s share.State) int64 {
	end := s.StartOffset
	for _, b := range s.Batches {
		end = max(end, b.LastOffset+1)
	}
	return end
}

// rewind resets state that names records beyond the log end, as after an unclean election. New records take
// those offsets, and would count as delivered. A write cannot lower the start offset, so rewind initializes
// the state again, and then reads it. The records from before this leader epoch keep their state.
func (p *partition) rewind(stored share.State, start, epochStart, logEnd int64) {
	start = min(start, epochStart)
	p.lane.env.Logger().Warn("Rewinding a share group whose state is beyond the end of the log; records may be delivered again",
		"sharePartition", p.key, "storedEndOffset", storedEnd(stored), "logEndOffset", logEnd, "startOffset", start)
	p.call(share.Initialize, share.State{StartOffset: start}, func(_ share.State, err error) {
		if err != nil || p.err != nil {
			p.drop(errStale)
			return
		}
		p.load(batchesBelow(epochStart, share.Merge(start, stored.Batches)))
	})
}

func batchesBelow(end int64, batches []share.Batch) (below []share.Batch) {
	for _, b := range batches {
		if b.FirstOffset < end {
			b.LastOffset = min(b.LastOffset, end-1)
			below = append(below, b)
		}
	}
	return below
}

// verify drops the share-partition if its offsets were reset or another leader has taken it over,
// which it would otherwise learn only from its next write.
func (p *partition) verify(holdAcquisitions bool) {
	if holdAcquisitions {
		p.verifying++
	}
	p.call(share.Read, share.State{}, func(s share.State, err error) {
		if holdAcquisitions {
			p.verifying--
		}
		if !coordinator.Unavailable(err) && (err != nil || s.StateEpoch != p.stateEpoch) {
			if !kerr.Retriable(err) { // otherwise another leader has the letters
				p.abandonLetters()
			}
			p.drop(errStale)
		}
		p.wake()
	})
}

// save stores what has changed, one write at a time. done, unless it is nil, is called when all
// changes up to now are stored, or after confirmTimeout.
func (p *partition) save(done func(error)) {
	if done != nil {
		p.confirm = append(p.confirm, p.withTimeout(done))
	}
	if p.tidy(); p.writing {
		return
	}
	change, confirm := p.takeUnsaved(), p.confirm
	if p.confirm = nil; p.err != nil || len(change.Batches) == 0 && change.StartOffset == p.storedStart {
		p.ready = p.ready || p.err == nil
		callAll(confirm, p.err)
		p.forwardDeadLetters()
		p.dropIfUnused()
		return
	}
	p.writing = true
	p.hideArchiving(change.Batches)
	p.call(share.Write, change, func(_ share.State, err error) {
		if coordinator.Unavailable(err) && p.err == nil {
			p.retryWrite(confirm, err)
			return
		}
		if p.writing, p.storedStart = false, change.StartOffset; err != nil {
			p.drop(err)
		}
		p.ready = p.ready || p.err == nil
		p.markSaved()
		callAll(confirm, err)
		p.forwardDeadLetters()
		p.save(nil)
		p.wake()
	})
}

// retryWrite fails the acknowledgements that wait, but keeps their changes and all locks.
func (p *partition) retryWrite(confirm []func(error), err error) {
	confirm, p.confirm = append(confirm, p.confirm...), nil
	p.markUnsaved()
	callAll(confirm, err)
	p.lane.queue.After(stateBackoff, "retry writing share state", func() {
		p.writing = false
		p.save(nil)
	})
}

// withTimeout returns a function that passes on its first result, or else the timeout.
func (p *partition) withTimeout(done func(error)) func(error) {
	once := func(err error) {
		if first := done; first != nil {
			done = nil
			first(err)
		}
	}
	timer := p.lane.queue.After(confirmTimeout, "acknowledgement timeout", func() {
		p.reportOutage(StateTopic, kerr.RequestTimedOut)
		once(kerr.CoordinatorNotAvailable)
	})
	return func(err error) {
		timer.Stop()
		once(err)
	}
}

func callAll(callbacks []func(error), err error) {
	for _, done := range callbacks {
		done(err)
	}
}
