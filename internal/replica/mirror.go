package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/isr"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
	"github.com/ottla-io/ottla/internal/structures/tree"
	"github.com/ottla-io/ottla/internal/uuid"
)

// FirstMirroredProducerID is the lowest producer id of a mirrored batch. No controller hands out ids
// that high, so a local producer never meets the state of a mirrored one.
const FirstMirroredProducerID int64 = 1 << 48

// MirrorTopic says that a mirror has created a topic.
type MirrorTopic struct {
	Mirror   string
	ReadOnly bool        // the topic has not been promoted
	Ends     []MirrorEnd // by partition
	Cuts     []MirrorCut // by partition
}

// mirroring is the state of mirrors on one broker.
type mirroring struct {
	topics atomic.Pointer[tree.Map[uuid.UUID, MirrorTopic]] // nil until there is a mirror; copied on write
}

// SetMirrorTopics adds, changes and removes mirror topics at once, and keeps the others. One goroutine calls it,
// before Apply sees a new mirror topic.
func (m *Manager) SetMirrorTopics(topics map[uuid.UUID]MirrorTopic, removed ...uuid.UUID) {
	next := tree.New[uuid.UUID, MirrorTopic](uuid.UUID.Compare)
	if current := m.mirroring.topics.Load(); current != nil {
		next = current.Copy()
	}
	for _, id := range removed {
		tree.Delete(next, id)
	}
	for id, t := range topics {
		tree.Set(next, id, t)
	}
	m.mirroring.topics.Store(next)
}

func (p *Partition) mirrorTopic() (t MirrorTopic, exists bool) {
	if topics := p.m.mirroring.topics.Load(); topics != nil {
		t, exists = topics.Get(p.ID)
	}
	return t, exists
}

func (p *Partition) isMirrorTopic() bool {
	_, exists := p.mirrorTopic()
	return exists
}

// ReadOnlyError is the POLICY_VIOLATION with which a mirror topic refuses a change.
type ReadOnlyError struct{ Topic, Mirror string }

func (e *ReadOnlyError) Error() string {
	return fmt.Sprintf("topic %s belongs to mirror %s and is read-only; write to the source, or run ottla mirror promote", e.Topic, e.Mirror)
}

// Unwrap returns the error code, which clients do not retry.
func (e *ReadOnlyError) Unwrap() error { return kerr.PolicyViolation }

// CheckWritable returns a *ReadOnlyError for a partition of a mirror topic, and nil for any other.
func (p *Partition) CheckWritable() error {
	if t, _ := p.mirrorTopic(); t.ReadOnly {
		return &ReadOnlyError{p.Topic, t.Mirror}
	}
	return nil
}

// skipsAppend reports whether the partition is read-only, and gives the entry its result if so. The
// marker of a local transaction succeeds without an append: that transaction has no records here, and
// its coordinator would retry for ever.
func (p *Partition) skipsAppend(a *Append, e *AppendEntry) bool {
	err := p.CheckWritable()
	if err == nil {
		return false
	}
	batch, _, malformed := record.Next(e.Records)
	if a.Options.Origin != FromCoordinator || malformed != nil || !batch.IsControl() || batch.ProducerID() >= FirstMirroredProducerID {
		e.Err = err
	}
	return true
}

// ErrMirrorMoved means that a mirror partition does not end where its mirror has left it.
var ErrMirrorMoved = errors.New("the log has changed since the mirror read it")

// asMirrorLeader runs fn on the log if this broker leads the mirror partition in leaderEpoch.
func (p *Partition) asMirrorLeader(leaderEpoch int32, fn func(log Log) error) error {
	defer p.wake()
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(leaderEpoch, leaderOnly)
	if err != nil {
		return err
	}
	if p.CheckWritable() == nil {
		return ErrMirrorMoved
	}
	return fn(log)
}

// AppendMirrored appends batches of format 2 that keep their offsets, if the log still ends at end. It
// stamps them with leaderEpoch. If restartAt is not negative, it first empties the log and continues it
// at that offset, to which the followers then move as after OFFSET_OUT_OF_RANGE.
func (p *Partition) AppendMirrored(leaderEpoch int32, end, restartAt int64, batches []byte) error {
	return p.asMirrorLeader(leaderEpoch, func(log Log) error {
		if log.EndOffset() != end {
			return ErrMirrorMoved
		}
		if restartAt >= 0 {
			if err := log.TruncateFullyAndStartAt(restartAt); err != nil {
				return err
			}
			if err := log.AssignEpochStart(leaderEpoch, restartAt); err != nil {
				return err
			}
			p.m.scheduleCheckpoint()
		}
		var records int64
		for rest := batches; len(rest) > 0; rest = rest[record.Batch(rest).Length():] {
			record.Batch(rest).SetLeaderEpoch(leaderEpoch)
			records += int64(record.Batch(rest).Count())
		}
		if err := log.AppendMirrored(batches); err != nil {
			return err
		}
		p.countAppend(records, int64(len(batches)))
		p.advanceOnceFlushed()
		return nil
	})
}

// ISRHasReached reports whether every follower in the ISR has fetched from offset or beyond. The high
// watermark does not say so after AppendMirrored has restarted the log.
func (p *Partition) ISRHasReached(offset int64) bool {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	isBehind := func(f isr.Follower) bool { return p.leader.InISR(f.ID) && f.LogEnd < offset }
	return !p.isLeader() || !slices.ContainsFunc(p.leader.Followers(), isBehind)
}

// IsUnderMinISR reports whether the ISR is too small for the high watermark to move.
func (p *Partition) IsUnderMinISR() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.isUnderMinISR()
}

// FollowMirroredStart raises the log start offset to the source's, as far as records are committed.
func (p *Partition) FollowMirroredStart(leaderEpoch int32, start int64) error {
	return p.asMirrorLeader(leaderEpoch, func(log Log) error {
		return log.AdvanceStartFor(min(start, log.HighWatermark()), "the log start offset of the mirror's source moved")
	})
}

// LastBatch returns the verified batch that holds the log's last offset, or nil if there is none.
func (p *Partition) LastBatch() (record.Batch, error) {
	log := p.Log()
	if log == nil {
		return nil, kerr.KafkaStorageError
	}
	end := log.EndOffset()
	if end <= log.StartOffset() {
		return nil, nil
	}
	b, err := logcopy.ReadVerified(log, end-1, 1, end)
	if log.IsRemote(end - 1) { // checked last, because local retention may delete the segment at any time
		return p.remoteBatch(log, end-1)
	}
	if err != nil || len(b) == 0 {
		return nil, diskError(err)
	}
	batch, _, err := record.NextStored(b)
	return batch, err
}
