package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/latency"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Log is Kafka's UnifiedLog: the log of one partition, stored as segments in one directory.
//
// Invariants: log start offset <= high watermark <= log end offset, and recovery point <= log end
// offset.
type Log struct {
	env     env.Env
	fsys    env.FS
	files   *filecache.Cache
	tp      TopicPartition
	topicID uuid.UUID
	logger  *slog.Logger
	// These come from LogOptions, which documents them. The functions and pointers may be nil.
	keepIndexes        bool
	gapless            bool
	onFailure          func(error)
	onDirty            func(*Log)
	onCheckpointsStale func() error
	onRemoval          func(Removal)
	flushTimes         *latency.Histogram
	readErrors         *atomic.Int64

	nextReadErrorLog atomic.Int64 // monotonic time
	futureWarned     atomic.Int64 // 1 + the base offset of the last segment reported for a future timestamp

	cfg atomic.Pointer[LogConfig]

	// mu is held for every change of the log, and guards the fields up to recoveryPoint.
	mu        sync.Mutex
	dir       string
	epochs    *checkpoint.LeaderEpochs
	producers *producer.State
	unsynced  []*segment.Segment // sealed segments that are not yet durable with their indexes
	// dirChanges counts the files created, renamed or removed. The directory needs an fsync while
	// dirChangesSynced is behind it.
	dirChanges       uint64
	dirChangesSynced uint64
	lastFlush        int64   // ms
	snapshots        []int64 // offsets of the producer snapshots on disk, ascending
	// snapshotOffset is the offset of the snapshot that the producer state was last loaded from or
	// written to, or -1.
	snapshotOffset int64
	// unsyncedSnapshots are producer snapshots that the previous process may not have synced.
	unsyncedSnapshots []int64
	// cutMarkers are files that tell the next start that a removal may not be durable; see markCut.
	cutMarkers          []string
	recoveryRemovedData bool // see NeedsFlushAfterRecovery
	closed              bool
	sealed              bool // closed cleanly, so everything is durable, including the indexes
	failure             error

	recoveryPoint             atomic.Int64 // all records below it are durable
	checkpointedRecoveryPoint atomic.Int64 // the recovery point in the checkpoint file
	start                     atomic.Int64 // the log start offset
	highWatermark             atomic.Int64
	// firstUnstableOffset is the start of the first transaction that is open or whose marker is not
	// yet below the high watermark. It is math.MaxInt64 if there is none.
	firstUnstableOffset atomic.Int64
	hasUnreplicatedTxns atomic.Bool // some transaction's marker is not yet below the high watermark
	// flushMu is held throughout a flush. Code that removes or truncates segments takes it before
	// mu, so that a file is not removed while it is being synced.
	flushMu sync.Mutex
	// cleanMu is held for each step of the cleaner. Truncating and closing take it before flushMu,
	// so that the segments do not change during a step.
	cleanMu     sync.Mutex
	rewrite     *Rewrite // the cleaner's pass, or nil; guarded by cleanMu
	truncations uint64   // counts truncations; written under both cleanMu and mu
	// cleanedOffset is the offset below which the log is compacted, or -1 before the first pass.
	cleanedOffset atomic.Int64
	// cleaningPaused is set on both logs while a partition moves to another directory. If the
	// source lost a tombstone meanwhile, the copy would keep the deleted value.
	cleaningPaused atomic.Bool

	// copied is the offset below which the local segments are in remote storage; see Copied.
	copied atomic.Int64
	// loadedStart is the start that a provisional log gets if it turns out to be tiered.
	loadedStart int64
	// partitionStart is 1 + the offset given to NotePartitionStart, or 0.
	partitionStart atomic.Int64

	// published is the readers' view. viewMu guards these fields and is held only briefly.
	viewMu           sync.Mutex
	published        view
	readPositions    [4]readPosition // where the latest reads ended
	nextReadPosition int
}

// view is an immutable picture of the log for readers.
type view struct {
	segments []*segment.Segment // never empty; sorted by base offset; never modified in place
	size     int64              // of the active segment
	end      int64              // the log end offset
	// generation counts removals. A file position is valid only within its generation.
	generation uint64
}

// readPosition is the file position of the first batch that ends at or above offset.
type readPosition struct {
	offset   int64
	segment  *segment.Segment
	position int64
}

func (l *Log) view() view {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.published
}

// publish makes a view with added segments visible to readers.
func (l *Log) publish(v view) {
	l.viewMu.Lock()
	l.published = v
	l.viewMu.Unlock()
}

// publishRemoval makes a view with removed data visible to readers. It must precede the change on
// disk: a reader pins a file and then checks that the generation is unchanged.
func (l *Log) publishRemoval(v view) {
	l.viewMu.Lock()
	v.generation = l.published.generation + 1
	l.published = v
	l.readPositions = [len(l.readPositions)]readPosition{}
	l.viewMu.Unlock()
}

// readStable runs read, and repeats it if data was removed meanwhile.
func (l *Log) readStable(read func(v view) error) error {
	for {
		v := l.view()
		err := read(v)
		if l.view().generation == v.generation {
			return l.readError(err)
		}
	}
}

// readError counts a read's I/O error, or turns a closed file into the reason why the log is
// closed.
func (l *Log) readError(err error) error {
	if !errors.Is(err, fs.ErrClosed) {
		l.countReadError(err)
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closedError()
}

// bytes returns the total size of the segments.
func (v view) bytes() int64 {
	n := v.size
	for _, s := range v.segments[:len(v.segments)-1] {
		n += s.Size.Load()
	}
	return n
}

func (v view) active() *segment.Segment { return v.segments[len(v.segments)-1] }

// find returns the index of the segment that holds offset, or -1 if offset is below the first.
func (v view) find(offset int64) int {
	i, exact := slices.BinarySearchFunc(v.segments, offset, func(s *segment.Segment, offset int64) int {
		switch {
		case s.Base < offset:
			return -1
		case s.Base > offset:
			return 1
		}
		return 0
	})
	if !exact {
		i--
	}
	return i
}

// bounds returns the size and the end offset of segment i.
func (v view) bounds(i int) (size, end int64) {
	if i == len(v.segments)-1 {
		return v.size, v.end
	}
	return v.segments[i].Size.Load(), v.segments[i+1].Base
}

// TopicPartition returns the partition that the log belongs to.
func (l *Log) TopicPartition() TopicPartition { return l.tp }

// TopicID returns the topic id from partition.metadata, or zero if there is none.
func (l *Log) TopicID() uuid.UUID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.topicID
}

// StartOffset returns the log start offset.
func (l *Log) StartOffset() int64 { return l.start.Load() }

// EndOffset returns the log end offset, which the next record gets.
func (l *Log) EndOffset() int64 { return l.view().end }

// HighWatermark returns the offset below which all records are committed.
func (l *Log) HighWatermark() int64 { return l.highWatermark.Load() }

// LastStableOffset returns the start of the first undecided transaction, bounded by the log start
// offset and the high watermark.
func (l *Log) LastStableOffset() int64 {
	return min(l.highWatermark.Load(), max(l.start.Load(), l.firstUnstableOffset.Load()))
}

// SetHighWatermark sets the high watermark, capped at the log end offset.
func (l *Log) SetHighWatermark(offset int64) {
	l.highWatermark.Store(min(offset, l.EndOffset()))
	if l.hasUnreplicatedTxns.Load() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.producers.OnHighWatermark(l.highWatermark.Load())
		l.updateFirstUnstable()
	}
}

// updateFirstUnstable publishes the producer state's first unstable offset to readers. mu is held.
func (l *Log) updateFirstUnstable() {
	first, ok := l.producers.FirstUndecided()
	if !ok {
		first = math.MaxInt64
	}
	l.firstUnstableOffset.Store(first)
	l.hasUnreplicatedTxns.Store(len(l.producers.Ended) > 0)
}

// Configure changes the settings.
func (l *Log) Configure(c LogConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configure(c)
}

// Deletable reports whether DeleteRecords is allowed, which it is unless cleanup.policy is only
// compact.
func (l *Log) Deletable() bool {
	cfg := l.cfg.Load()
	return cfg.Delete || !cfg.Compact
}

// Size returns the total size of the segments in bytes.
func (l *Log) Size() int64 { return l.view().bytes() }

// LatestEpoch returns the latest leader epoch, or -1.
func (l *Log) LatestEpoch() int32 { return l.epochs.Latest() }

// EndOffsetForEpoch returns the largest known epoch at or below epoch, and its end offset. It
// returns -1, -1 if there is none, or if epoch is above all known epochs (KIP-279).
func (l *Log) EndOffsetForEpoch(epoch int32) (int32, int64) {
	return l.epochs.EndOffsetFor(epoch, l.EndOffset())
}

// EpochAt returns the leader epoch of the record at offset, or -1.
func (l *Log) EpochAt(offset int64) int32 { return l.epochs.At(offset) }

// AssignEpochStart records that an epoch starts at offset, unless the log already has that epoch or
// a later one.
func (l *Log) AssignEpochStart(epoch int32, offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		return l.failure
	}
	if epoch > l.epochs.Latest() {
		l.assignEpoch(epoch, offset)
	}
	return nil
}

// assignEpoch records an epoch in memory; FlushEpochs writes it later. mu is held.
func (l *Log) assignEpoch(epoch int32, offset int64) {
	if l.epochs.Assign(epoch, offset) && l.onDirty != nil {
		l.onDirty(l)
	}
}

// FlushEpochs writes leader-epoch-checkpoint if it is outdated. Appends do not wait for its two
// fsyncs: a fetcher that waited would stall all of its other partitions too.
func (l *Log) FlushEpochs() error {
	l.mu.Lock()
	if l.closed || l.failure != nil {
		defer l.mu.Unlock()
		return l.failure
	}
	write := l.epochs.BeginFlush()
	l.mu.Unlock()
	err := write()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failOnError(err)
}

// Producers returns the log's idempotent producers, sorted by id.
func (l *Log) Producers() []Producer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.All()
}

// InTransaction reports whether a producer has an open transaction in the given epoch.
func (l *Log) InTransaction(producer int64, epoch int16) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.producers.Entries[producer]
	return e != nil && e.Epoch == epoch && e.TxnStart >= 0
}

// ExpireProducers drops the producers that have been idle for producer.id.expiration.ms.
func (l *Log) ExpireProducers(nowMs int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.Expiry = l.cfg.Load().ProducerExpiry
	l.producers.Expire(nowMs)
}

// failOnError fails the log permanently if err, a disk error, is not nil. mu is held.
func (l *Log) failOnError(err error) error {
	if err == nil || l.failure != nil {
		return errors.Join(l.failure, err)
	}
	l.failure = fmt.Errorf("log of %s: %w: %w", l.tp, kerr.KafkaStorageError, err)
	l.logger.Error("Log failed on a disk error", "partition", l.tp, "dir", l.dir, "error", err)
	if l.onFailure != nil {
		l.onFailure(l.failure)
	}
	return l.failure
}

// path returns the path of a file in the log's directory.
func (l *Log) path(name string) string { return filepath.Join(l.dir, name) }
