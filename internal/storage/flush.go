package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// NeedsFlush reports whether flush.messages requires a flush.
func (l *Log) NeedsFlush() bool {
	limit := l.cfg.Load().FlushMessages
	return limit < math.MaxInt64 && l.EndOffset()-l.DurableEnd() >= limit
}

// writeAsLeader is write for a leader's batch. If the batch owes an fsync, it holds the high watermark
// back until then, whatever other producers and the followers do meanwhile. mu is held.
func (l *Log) writeAsLeader(b record.Batch, nowMs int64, deferFlush bool) error {
	if b.NextOffset()-l.DurableEnd() < l.cfg.Load().FlushMessages {
		return l.write(b, nowMs, deferFlush)
	}
	before := l.flushOwedTo.Swap(b.NextOffset())
	err := l.write(b, nowMs, deferFlush)
	if err != nil {
		l.flushOwedTo.CompareAndSwap(b.NextOffset(), min(before, l.published.end))
	}
	return err
}

// committableEnd returns the offset up to which the high watermark may advance.
func (l *Log) committableEnd() int64 {
	end := l.EndOffset() // first, because an append sets flushOwedTo before it moves the end
	if owed := l.flushOwedTo.Load(); owed > 0 {
		if durable := l.DurableEnd(); durable < owed && end-durable >= l.cfg.Load().FlushMessages {
			return min(end, max(durable, l.highWatermark.Load()))
		}
	}
	return end
}

// GroupFlush makes the current contents of the log durable, without blocking appends. It is a group
// commit: the callers that arrive while an fsync is running are all served by the next fsync. That
// is the journal's, if the log has one and few unflushed bytes.
func (l *Log) GroupFlush() error {
	defer l.stalls.End(l.stalls.Begin())
	end := l.EndOffset()
	if staged, err := l.stage(); err != nil {
		return err
	} else if staged.link != nil {
		return l.await(staged)
	}
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if l.recoveryPoint.Load() >= end {
		return nil
	}
	return l.flushExclusively(math.MaxInt64)
}

// Flush makes the whole log durable. An error fails the log permanently.
func (l *Log) Flush() error { return l.flushTo(math.MaxInt64) }

// flushTo makes everything below offset durable, without blocking appends.
func (l *Log) flushTo(offset int64) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	return l.flushExclusively(offset)
}

// flushExclusively is flushTo for a caller that already holds flushMu, but not mu. It releases mu
// during the fsyncs.
func (l *Log) flushExclusively(offset int64) error {
	l.mu.Lock()
	if l.failure != nil || l.closed {
		err := l.failure
		l.mu.Unlock()
		return err
	}
	plan := l.planFlush(offset)
	l.mu.Unlock()
	err := plan.run()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return l.failOnError(err)
	}
	l.finishFlush(plan)
	// Once no sealed segment is left unsynced, earlier removals are durable too, and the files that
	// mark them as pending can go.
	if err := errors.Join(l.epochs.Flush(), l.removeOldSnapshots()); err != nil || len(l.unsynced) > 0 {
		return l.failOnError(err)
	}
	return l.failOnError(l.clearRemovalMarkers())
}

// flushLocked is GroupFlush for a caller that holds mu. It keeps mu, and so blocks appends, during
// the fsyncs.
func (l *Log) flushLocked(nowMs int64) error {
	if staged, err := l.stageLocked(); err != nil {
		return err
	} else if staged.link != nil {
		return staged.wait()
	}
	plan := l.planFlush(math.MaxInt64)
	if err := plan.run(); err != nil {
		return err
	}
	l.finishFlush(plan)
	l.lastFlush = nowMs
	return l.epochs.Flush()
}

// flushPlan lists the files that one flush must sync.
type flushPlan struct {
	l          *Log
	sealed     []*segment.Segment
	active     *segment.Segment // nil if it needs no sync
	dirChanges uint64           // the value of Log.dirChanges that this flush makes durable
	dir        string           // empty if the directory needs no sync
	// snapshots lists the producer snapshots to sync, by offset. It is a copy of
	// Log.unsyncedSnapshots.
	snapshots []int64
	upTo      int64 // the recovery point after this flush
	// link is set if the flush covers the whole of a linked segment, which has activeBytes.
	link        *journalLink
	activeBytes int64
}

// planFlush lists what must be synced to make everything below offset durable. mu is held.
func (l *Log) planFlush(offset int64) flushPlan {
	v := l.published
	plan := flushPlan{l: l, dirChanges: l.dirChanges, upTo: min(offset, v.end), snapshots: l.unsyncedSnapshots}
	if l.dirChanges != l.dirChangesSynced {
		plan.dir = l.dir
	}
	for _, s := range l.unsynced {
		if s.Base < offset {
			plan.sealed = append(plan.sealed, s)
		}
	}
	active := v.active()
	if active.Base < plan.upTo && l.recoveryPoint.Load() < plan.upTo && !slices.Contains(plan.sealed, active) {
		plan.active = active
	}
	if plan.upTo == v.end {
		plan.link, plan.activeBytes = l.link.Load(), v.size
	}
	l.lastFlush = l.env.Now().UnixMilli()
	return plan
}

func (plan flushPlan) run() error {
	if l := plan.l; l.flushTimes != nil && (len(plan.sealed) > 0 || plan.active != nil) {
		began := l.env.Monotonic()
		defer func() { l.flushTimes.Observe(l.env.Monotonic() - began) }()
	}
	for _, s := range plan.sealed {
		if err := s.Sync(); err != nil {
			return err
		}
	}
	if plan.active != nil {
		if err := plan.active.SyncRecords(); err != nil {
			return err
		}
	}
	for _, o := range plan.snapshots {
		if err := plan.l.syncSnapshot(o); err != nil {
			return err
		}
	}
	if plan.dir != "" {
		if err := plan.l.fsys.SyncDir(plan.dir); err != nil {
			return fmt.Errorf("sync directory %s: %w", plan.dir, err)
		}
	}
	return nil
}

// finishFlush updates the log's state after the files of plan have been synced. mu is held.
func (l *Log) finishFlush(plan flushPlan) {
	// Remove only the first entry of each segment. A segment is listed twice if it was recovered at
	// the start and then rolled during this flush, and the second entry needs another sync.
	for _, s := range plan.sealed {
		if i := slices.Index(l.unsynced, s); i >= 0 {
			l.unsynced = slices.Delete(l.unsynced, i, i+1)
		}
	}
	l.dirChangesSynced, l.unsyncedSnapshots = max(l.dirChangesSynced, plan.dirChanges), nil
	if plan.upTo > l.recoveryPoint.Load() {
		l.recoveryPoint.Store(plan.upTo)
	}
	if plan.link != nil {
		plan.link.position = max(plan.link.position, plan.activeBytes)
	}
}
