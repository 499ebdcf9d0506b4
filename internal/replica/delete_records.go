package replica

import (
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
)

// ToHighWatermark is the Offset of a Deletion that deletes all committed records.
const ToHighWatermark int64 = -1

// Deletion is the request and the result of DeleteRecords for one partition.
type Deletion struct {
	Partition *Partition // may be nil if the caller has set Err
	Offset    int64      // the new log start offset
	Reason    string     // for the log

	LowWatermark int64 // the smallest log start offset of the live replicas; -1 after an error
	Err          error

	done bool
}

// delayedDelete is a DeleteRecords that waits for the followers (Kafka's DelayedDeleteRecords).
type delayedDelete struct {
	deletions []Deletion
	waiting   int
	waiter    purgatory.Waiter
	done      func([]Deletion)
}

// DeleteRecords advances log start offsets, and calls done when all live replicas have followed or
// the timeout has passed (KIP-107). Errors: POLICY_VIOLATION for a compact-only topic,
// OFFSET_OUT_OF_RANGE above the high watermark, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT.
func (m *Manager) DeleteRecords(deletions []Deletion, timeout time.Duration, done func([]Deletion)) {
	op := &delayedDelete{deletions: deletions, done: done}
	for i := range deletions {
		d := &deletions[i]
		d.LowWatermark = -1
		if d.Err == nil {
			d.Err = d.Partition.advanceLogStart(d)
			d.Partition.wake()
		}
		d.done = d.Err != nil || d.LowWatermark >= d.Offset
		if !d.done {
			op.waiting++
		}
	}
	m.logs.LogSummaries()
	if op.waiting == 0 {
		done(deletions)
	} else {
		op.waiter.Watch(len(deletions), func(i int) *purgatory.WatchList {
			if deletions[i].done {
				return nil
			}
			return &deletions[i].Partition.deletes
		})
		m.purgatory.Wait(&op.waiter, op, m.env.Monotonic()+max(timeout, 0))
	}
}

// advanceLogStart deletes the leader's records below d.Offset.
func (p *Partition) advanceLogStart(d *Deletion) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(-1, true)
	if err != nil {
		return err
	}
	if !log.Deletable() {
		return kerr.PolicyViolation
	}
	if d.Offset == ToHighWatermark {
		d.Offset = log.HighWatermark()
	}
	if d.Offset < 0 || d.Offset > log.HighWatermark() {
		return kerr.OffsetOutOfRange
	}
	if err := log.AdvanceStartFor(d.Offset, d.Reason); err != nil {
		return diskError(err)
	}
	d.LowWatermark = p.lowWatermark()
	return nil
}

// TryComplete implements purgatory.Operation.
func (op *delayedDelete) TryComplete(i int) bool {
	d := &op.deletions[i]
	if d.done {
		return op.waiting == 0
	}
	p := d.Partition
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.deleted || !p.isLeader {
		d.Err, d.LowWatermark = kerr.NotLeaderOrFollower, -1
	} else {
		d.LowWatermark = p.lowWatermark()
	}
	d.done = d.Err != nil || d.LowWatermark >= d.Offset
	if d.done {
		op.waiting--
	}
	return op.waiting == 0
}

// OnComplete implements purgatory.Operation.
func (op *delayedDelete) OnComplete(timedOut bool) {
	for i := range op.deletions {
		if d := &op.deletions[i]; timedOut && !d.done {
			d.Err, d.LowWatermark = kerr.RequestTimedOut, -1
		}
	}
	op.done(op.deletions)
}
