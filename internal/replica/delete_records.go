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
	Reason    string     // why the records are deleted; appears in the server's log message

	LowWatermark int64 // the smallest log start offset of the live replicas; -1 after an error
	Err          error

	complete bool // the result is final: the followers have deleted the records too, or there was an error
}

// delayedDelete is a DeleteRecords that waits for the followers (Kafka's DelayedDeleteRecords).
type delayedDelete struct {
	deletions  []Deletion
	incomplete int // the number of deletions that are not complete yet
	waiter     purgatory.Waiter
	done       func([]Deletion)
}

// DeleteRecords advances the log start offset of each partition on the leader. It calls done when
// all live replicas have advanced theirs too, or when the timeout has passed (KIP-107).
//
// Errors: POLICY_VIOLATION for a topic that is only compacted or belongs to a mirror, OFFSET_OUT_OF_RANGE for an offset
// above the high watermark, NOT_LEADER_OR_FOLLOWER and REQUEST_TIMED_OUT.
func (m *Manager) DeleteRecords(deletions []Deletion, timeout time.Duration, done func([]Deletion)) {
	op := &delayedDelete{deletions: deletions, done: done}
	var advanced []TopicPartition
	for i := range deletions {
		d := &deletions[i]
		d.LowWatermark = -1
		if d.Err == nil {
			d.Err = d.Partition.advanceLogStart(d)
			d.Partition.wake()
		}
		if d.Err == nil {
			advanced = append(advanced, d.Partition.Name())
		}
		d.complete = d.Err != nil || d.LowWatermark >= d.Offset
		if !d.complete {
			op.incomplete++
		}
	}
	m.logs.CheckpointLogStarts(advanced)
	m.logs.ReportSummaries()
	if op.incomplete == 0 {
		done(deletions)
	} else {
		op.waiter.Watch(len(deletions), func(i int) *purgatory.WatchList {
			if deletions[i].complete {
				return nil
			}
			return &deletions[i].Partition.deletes
		})
		m.purgatory.Wait(&op.waiter, op, m.env.Monotonic()+max(timeout, 0))
	}
}

// CheckpointLogStarts makes the log start offsets of the partitions durable. It blocks on the disk.
func (m *Manager) CheckpointLogStarts(partitions []TopicPartition) {
	m.logs.CheckpointLogStarts(partitions)
}

// advanceLogStart deletes the leader's records below d.Offset.
func (p *Partition) advanceLogStart(d *Deletion) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(noLeaderEpoch, leaderOnly)
	if err != nil {
		return err
	}
	if !log.Deletable() || p.CheckWritable() != nil {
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
	if d.complete {
		return op.incomplete == 0
	}
	p := d.Partition
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader() {
		d.Err, d.LowWatermark = kerr.NotLeaderOrFollower, -1
	} else {
		d.LowWatermark = p.lowWatermark()
	}
	d.complete = d.Err != nil || d.LowWatermark >= d.Offset
	if d.complete {
		op.incomplete--
	}
	return op.incomplete == 0
}

// OnComplete implements purgatory.Operation.
func (op *delayedDelete) OnComplete(timedOut bool) {
	for i := range op.deletions {
		if d := &op.deletions[i]; timedOut && !d.complete {
			d.Err, d.LowWatermark = kerr.RequestTimedOut, -1
		}
	}
	op.done(op.deletions)
}

// lowWatermark returns the offset below which every replica that counts has deleted its records. The caller
// holds mu, and this broker leads.
func (p *Partition) lowWatermark() int64 {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	in := p.isrInput()
	if future := p.log.future; future != nil {
		in.LogStart = min(in.LogStart, future.StartOffset())
	}
	return p.leader.LowWatermark(in)
}
