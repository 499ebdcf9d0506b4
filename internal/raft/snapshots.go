package raft

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
)

// CreateSnapshot starts a snapshot of the committed records below id.EndOffset. lastAppendTime is
// the append time of the last of them, in milliseconds. It returns nil, nil if the snapshot exists
// or lies below the log start offset.
func (q *Quorum) CreateSnapshot(id SnapshotID, lastAppendTime int64) (*snapshot.Writer, error) {
	if start := q.raftLog.StartOffset(); id.EndOffset < start {
		q.logger.Debug("Skipped snapshot below the log start offset", "snapshot", id.String(), "logStartOffset", start)
		return nil, nil
	}
	if q.raftLog.HasSnapshot(id) {
		return nil, nil
	}
	if hw := q.HighWatermark(); id.EndOffset > hw {
		return nil, fmt.Errorf("create snapshot %s: the high watermark is only %d: %w", id, hw, kerr.InvalidRequest)
	}
	if err := q.checkSnapshotEnd(id); err != nil {
		return nil, fmt.Errorf("create snapshot %s: %w", id, err)
	}
	kraftVersion, voters := q.history.At(id.EndOffset)
	var random [8]byte
	q.env.Rand().Read(random[:])
	header := snapshot.Header{LastContainedLogTime: lastAppendTime, KRaftVersion: kraftVersion, Voters: voters}
	return snapshot.Create(q.env.FS(), q.raftLog.Dir(), id, header, snapshot.WriterOptions{
		Tag: hex.EncodeToString(random[:]), MaxBatchBytes: q.cfg.MaxBatchBytes,
		Clock: func() int64 { return q.env.Now().UnixMilli() },
		OnFrozen: func(id SnapshotID) {
			q.raftLog.AddSnapshot(id)
			q.post(snapshotFrozen{id})
		},
	})
}

// checkSnapshotEnd verifies that a snapshot ends at a batch boundary and has the epoch of its last
// record.
func (q *Quorum) checkSnapshotEnd(id SnapshotID) error {
	if validity, end := q.raftLog.Validate(id.EndOffset, id.Epoch); validity != raftlog.Valid {
		return fmt.Errorf("the epoch does not match the log, where epoch %d ends at offset %d", end.Epoch, end.Offset)
	}
	if id.EndOffset == q.raftLog.EndOffset() {
		return nil
	}
	errStop := errors.New("stop after the first batch")
	err := q.raftLog.ReadBatches(id.EndOffset, 1, func(b record.Batch) error {
		if b.BaseOffset() != id.EndOffset {
			return fmt.Errorf("the end offset is inside the batch at offset %d", b.BaseOffset())
		}
		return errStop
	})
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

// snapshotFrozen reports that a snapshot from CreateSnapshot is complete and durable.
type snapshotFrozen struct{ id SnapshotID }

func (snapshotFrozen) event() string { return "snapshot-frozen" }

func (q *Quorum) onSnapshotFrozen(ev snapshotFrozen) {
	q.logger.Debug("Registered metadata snapshot", "snapshot", ev.id.String())
	q.applyRetention()
}

// retentionCheck is the timer event that fires when the oldest snapshot expires.
type retentionCheck struct{}

func (retentionCheck) event() string { return "clean" }

// applyRetention deletes old snapshots and records. While there are at least two snapshots and a
// size or time limit is exceeded, it deletes the oldest snapshot and the log up to the next
// snapshot. It then sets a timer for when the oldest remaining snapshot expires.
func (q *Quorum) applyRetention() {
	if q.retentionTimer != nil {
		q.retentionTimer.Stop()
		q.retentionTimer = nil
	}
	for !q.stopped {
		snapshots := q.raftLog.Snapshots()
		if len(snapshots) < 2 || snapshots[1].EndOffset > q.highWatermark {
			return
		}
		reason, wait, err := q.checkRetention(snapshots)
		if err != nil {
			q.logger.Error("Cannot apply retention to the metadata log", "dir", q.raftLog.Dir(), "error", err)
			return
		}
		if reason == "" {
			if wait > 0 {
				q.retentionTimer = q.queue.After(wait, "clean", func() { q.Handle(retentionCheck{}) })
			}
			return
		}
		q.deleteBefore(snapshots[1], reason)
	}
}

// checkRetention returns the reason to delete the oldest snapshot now. If the reason is empty, wait
// is the time until that snapshot expires, or 0 if it never does.
func (q *Quorum) checkRetention(snapshots []SnapshotID) (reason string, wait time.Duration, err error) {
	if q.cfg.RetentionBytes >= 0 {
		total := q.raftLog.Size()
		for _, id := range snapshots {
			fi, err := q.env.FS().Stat(snapshot.Path(q.raftLog.Dir(), id))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return "", 0, err
			}
			total += fi.Size()
		}
		if total > q.cfg.RetentionBytes {
			return fmt.Sprintf("log and snapshots take %d bytes, above metadata.max.retention.bytes=%d",
				total, q.cfg.RetentionBytes), 0, nil
		}
	}
	if q.cfg.Retention < 0 {
		return "", 0, nil
	}
	r, err := snapshot.Open(q.env.FS(), q.raftLog.Dir(), snapshots[0])
	if err != nil {
		return "", 0, err
	}
	age := q.env.Now().Sub(time.UnixMilli(r.LastContainedLogTime()))
	if err := r.Close(); err != nil {
		return "", 0, err
	}
	if age > q.cfg.Retention {
		return fmt.Sprintf("the oldest snapshot is %s old, above metadata.max.retention.ms", age.Round(time.Second)), 0, nil
	}
	return "", q.cfg.Retention - age + time.Millisecond, nil
}

// deleteBefore deletes the records and snapshots that precede a snapshot.
func (q *Quorum) deleteBefore(id SnapshotID, reason string) {
	if id.EndOffset > q.raftLog.StartOffset() {
		if err := q.raftLog.AdvanceStart(id.EndOffset); err != nil {
			q.fault(fmt.Errorf("delete metadata log before offset %d: %w", id.EndOffset, err))
			return
		}
	}
	old := q.raftLog.ForgetSnapshotsBefore(id)
	if err := q.raftLog.MarkDeleted(old); err != nil {
		q.fault(err)
		return
	}
	q.noteWasVoter(id.EndOffset)
	q.history.Prune(id.EndOffset)
	q.logger.Info("Deleted old metadata records and snapshots", "logStartOffset", q.raftLog.StartOffset(),
		"snapshots", old, "reason", reason)
	q.queue.After(q.cfg.DeleteDelay, "delete-snapshots", func() {
		q.env.Go("delete-snapshots", func() { // off the queue, because unlinking a large file is slow
			if err := q.raftLog.RemoveDeleted(old); err != nil {
				q.logger.Error("Cannot delete old metadata snapshots", "error", err)
			}
		})
	})
}
