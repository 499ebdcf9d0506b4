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

// Unusable reports whether the log is closed or has failed.
func (l *Log) Unusable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed || l.failure != nil
}

// Claim replaces the provisional settings of a loaded log. Only now is it known whether remote
// records precede the first local segment, so only now can older leader epochs be dropped.
func (l *Log) Claim(cfg LogConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configure(cfg)
	l.epochs.TruncateStart(l.start.Load())
}

// NeedsFlushAfterRecovery reports whether a recovered log must be flushed before the first append.
//
// Most logs need not be, which keeps a start with many of them fast. The recovered records are no
// less durable than before, and the recovery point stays below them, so another recovery would
// rebuild the indexes, leader epochs and producer state again. A flush is needed if recovery
// removed data, which a crash could bring back among new appends, or if flush.messages is exceeded.
func (l *Log) NeedsFlushAfterRecovery() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	bound := l.cfg.Load().FlushMessages
	return l.recoveryRemovedData || bound < math.MaxInt64 && l.published.end-l.recoveryPoint.Load() >= bound
}

// FlushRecovered makes the result of recovery durable, with a producer snapshot at the log end
// offset.
func (l *Log) FlushRecovered() error {
	l.mu.Lock()
	if end := l.published.end; l.failure == nil && !l.closed && !slices.Contains(l.snapshots, end) {
		_ = l.failOnError(l.writeSnapshot(end)) // Flush returns the error
	}
	l.mu.Unlock()
	return l.Flush()
}

// MoveTo closes the log and renames its directory.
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

// Fail closes a log whose directory has failed.
func (l *Log) Fail(err error) {
	l.mu.Lock()
	if l.failure == nil {
		l.failure = fmt.Errorf("log of %s: %w: %w", l.tp, kerr.KafkaStorageError, err)
	}
	l.mu.Unlock()
	_ = l.CloseFiles()
}

// HasOtherTopicID reports whether two logs belong to different topics of the same name.
func (l *Log) HasOtherTopicID(other *Log) bool {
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

// Segments returns the segments in offset order. The last one is the active segment.
func (l *Log) Segments() []*segment.Segment { return l.view().segments }

// RecoveryPoint returns the offset below which all records are durable.
func (l *Log) RecoveryPoint() int64 { return l.recoveryPoint.Load() }

// CheckpointedRecoveryPoint returns the last result of CheckpointRecoveryPoint.
func (l *Log) CheckpointedRecoveryPoint() int64 { return l.checkpointedRecoveryPoint.Load() }

// FlushDue reports whether records are unflushed and flush.ms has passed.
func (l *Log) FlushDue(nowMs int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return nowMs-l.lastFlush >= l.cfg.Load().FlushMs && l.recoveryPoint.Load() < l.published.end
}

// AssignTopicID writes partition.metadata, for a new log or one that lost the file in a crash.
func (l *Log) AssignTopicID(id uuid.UUID) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := checkpoint.WritePartitionMetadata(l.fsys, l.dir, id); err != nil {
		return l.failOnError(err)
	}
	l.topicID, l.dirChangesSynced = id, l.dirChanges
	return nil
}

// CheckpointRecoveryPoint returns the offset below which records and indexes are durable, where
// recovery starts after a crash. The caller must write it to the checkpoint file.
func (l *Log) CheckpointRecoveryPoint() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.recoverFrom()
	l.checkpointedRecoveryPoint.Store(p)
	return p
}

func (l *Log) recoverFrom() int64 {
	p := l.recoveryPoint.Load()
	if !l.sealed {
		// A flush syncs the active segment's records but not its indexes. If the segment rolled
		// before a power failure, a higher recovery point would make those indexes count as
		// durable.
		p = min(p, l.published.active().Base)
	}
	if len(l.unsynced) > 0 {
		p = min(p, l.unsynced[0].Base)
	}
	return p
}
