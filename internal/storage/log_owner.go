package storage

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Gone says that a log was closed or has failed.
func (l *Log) Gone() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed || l.failure != nil
}

// Claim replaces the provisional settings of a loaded log. Only now is it known that no records
// precede the first local segment, so that their leader epochs can go.
func (l *Log) Claim(cfg LogConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configure(cfg)
	l.epochs.TruncateStart(l.start.Load())
}

// NeedsSettling says that what a recovery has left must be durable before anything is appended. For most logs it need not be, so that a
// start with many of them does not wait for the disk. Records that were found are in no more danger than before: after a power failure they
// come from the disk, after a kill the system still has them to write. The recovery point is not moved behind them, so the next recovery
// reads them again, and from them makes again what this one has made: indexes, leader epochs, the state of producers. But what was cut off
// or removed could come back among what is appended next; and the settings may not allow so many records that are not flushed.
func (l *Log) NeedsSettling() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	bound := l.cfg.Load().FlushMessages
	return l.altered || bound < math.MaxInt64 && l.published.end-l.recoveryPoint.Load() >= bound
}

// Settle makes durable what a recovery has found and made, and leaves a producer snapshot at the end.
func (l *Log) Settle() error {
	l.mu.Lock()
	if end := l.published.end; l.failure == nil && !l.closed && !slices.Contains(l.snapshots, end) {
		_ = l.check(l.writeSnapshot(end)) // Flush tells it
	}
	l.mu.Unlock()
	return l.Flush()
}

// MoveTo closes the log and renames its folder.
func (l *Log) MoveTo(path string) error {
	err := l.CloseFiles()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return err
	}
	if err := l.fsys.Rename(l.dir, path); err != nil {
		return fmt.Errorf("rename %s: %w", l.dir, err)
	}
	l.dir = path
	return l.fsys.SyncDir(filepath.Dir(path))
}

// Fail ends a log whose directory has failed.
func (l *Log) Fail(err error) {
	l.mu.Lock()
	if l.failure == nil {
		l.failure = fmt.Errorf("log of %s: %w: %w", l.tp, kerr.KafkaStorageError, err)
	}
	l.mu.Unlock()
	_ = l.CloseFiles()
}

// IsRival reports whether a log is of another topic than the one that has its name.
func (l *Log) IsRival(other *Log) bool {
	return !l.TopicID().IsZero() && !other.TopicID().IsZero() && l.TopicID() != other.TopicID()
}

// Config returns the current settings, which the caller must not change.
func (l *Log) Config() *LogConfig { return l.cfg.Load() }

// Dir returns the log's directory.
func (l *Log) Dir() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dir
}

// Segments returns the segments by base offset. The last one is the active segment.
func (l *Log) Segments() []*segment.Segment { return l.view().segments }

// RecoveryPoint returns the offset below which all records are durable.
func (l *Log) RecoveryPoint() int64 { return l.recoveryPoint.Load() }

// NotedRecoveryPoint returns the last result of NoteRecoveryPoint.
func (l *Log) NotedRecoveryPoint() int64 { return l.noted.Load() }

// FlushDue reports whether records are unflushed and flush.ms has passed.
func (l *Log) FlushDue(nowMs int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return nowMs-l.lastFlush >= l.cfg.Load().FlushMs && l.recoveryPoint.Load() < l.published.end
}

// Adopt gives a log the id of its topic: a new one, or one from whose folder a crash has taken it.
func (l *Log) Adopt(id uuid.UUID) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := checkpoint.WritePartitionMetadata(l.fsys, l.dir, id); err != nil {
		return l.check(err)
	}
	l.topicID, l.synced = id, l.names
	return nil
}

// NoteRecoveryPoint is the offset below which everything is durable, indexes included: where recovery begins after a crash. The caller
// writes it into the checkpoint.
func (l *Log) NoteRecoveryPoint() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.recoverFrom()
	l.noted.Store(p)
	return p
}

func (l *Log) recoverFrom() int64 {
	p := l.recoveryPoint.Load()
	if !l.sealed {
		// Of the last segment only the records are flushed. It is recovered after a crash whatever is noted; but if it was not the last
		// any more when the power failed, its indexes would count as durable.
		p = min(p, l.published.active().Base)
	}
	if len(l.unsynced) > 0 {
		p = min(p, l.unsynced[0].Base)
	}
	return p
}
