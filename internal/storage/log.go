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
	"github.com/ottla-io/ottla/internal/storage/absence"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/logends"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/recent"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/storage/space"
	"github.com/ottla-io/ottla/internal/storage/stall"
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
	checksStart        bool
	keptEmptyEpoch     bool // loading has kept a last epoch without records; guarded by mu
	gapless            bool
	onFailure          func(error)
	onDirty            func(*Log)
	onCheckpointsStale func() error
	onDamage           func(l *Log, base int64) bool
	onRemoval          func(Removal)
	stalls             *stall.Meter
	space              *space.Volume
	ends               *logends.Table
	endSlot            *logends.Slot // guarded by mu
	flushTimes         *latency.Histogram
	readErrors         *atomic.Int64
	recent             *recent.Pool

	// tail is written under mu. A roll, a removal, a new leader epoch, a failure and Close empty it.
	tail recent.Tail

	flushOwedTo      atomic.Int64 // the end of the leader's last append that owed an fsync, or 0
	nextReadErrorLog atomic.Int64 // the monotonic time before which no further read error is logged
	// futureTimestampWarned is the base offset, plus one, of the last segment for which retention
	// has warned of a future timestamp.
	futureTimestampWarned atomic.Int64

	cfg atomic.Pointer[LogConfig]

	// mu is held for every change of the log, and guards the fields from here to failure.
	mu        sync.Mutex
	dir       string
	epochs    *checkpoint.LeaderEpochs
	producers *producer.State
	unsynced  []*segment.Segment // segments that have rolled, and whose records or indexes still need an fsync
	// dirChanges counts the creations, renames and removals of files. dirChangesSynced is its value
	// at the last fsync of the directory, so the directory needs an fsync while the two differ.
	dirChanges       uint64
	dirChangesSynced uint64
	isChangingDir    bool    // during changeDirBesideAppends, when deleted segments may still have their files
	lastFlush        int64   // the time of the last flush, in Unix milliseconds
	snapshots        []int64 // offsets of the producer snapshots on disk, ascending
	// snapshotOffset is the offset of the snapshot that the producer state was last loaded from or
	// written to, or -1.
	snapshotOffset int64
	// unsyncedSnapshots are producer snapshots that the previous process may not have synced.
	unsyncedSnapshots []int64
	// removalMarkers names the files that tell the next start that a removal may not be durable
	// yet; see markRemovalPending.
	removalMarkers      []string
	recoveryRemovedData bool // recovery has truncated or deleted data; see NeedsFlushAfterRecovery
	closed              bool
	closedCleanly       bool  // everything is durable, including the indexes
	failure             error // the disk error that has failed the log, or nil

	journal *journal.Journal            // nil if the log fsyncs only its own files; guarded by mu
	link    atomic.Pointer[journalLink] // set while the journal may have entries of the log; written under mu

	recoveryPoint             atomic.Int64 // all records below it are durable in the segments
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
	// unlinkMu is held while *.deleted files are removed. Each step of retention has its own timer
	// for that, and on a slow disk each would otherwise block a thread.
	unlinkMu sync.Mutex
	// cleanMu is held for each step of the cleaner. Truncating and closing take it before flushMu,
	// so that the segments do not change during a step.
	cleanMu     sync.Mutex
	rewrite     *Rewrite // the cleaner's pass, or nil; guarded by cleanMu
	truncations uint64   // counts truncations; written under both cleanMu and mu
	// cleanedOffset is the offset below which the log is compacted, or -1 if it has never been
	// compacted.
	cleanedOffset atomic.Int64
	// cleaningPaused stops compaction. It is set on the source and on the copy while a partition
	// moves to another directory. If compaction removed a tombstone from the source before it was
	// copied, the copy would keep the deleted value forever.
	cleaningPaused atomic.Bool
	// compactedSource is nil unless the log was copied from a compacted one. It is written under flushMu.
	compactedSource atomic.Pointer[checkpoint.CompactedSource]
	// history is nil if compaction has never removed anything. It is written under flushMu.
	history  atomic.Pointer[CompactionHistory]
	absences absence.Tracker
	damaged  atomic.Bool // a segment awaits its repair; see SetDamaged

	// copied is the offset below which the local segments have been uploaded to remote storage, or
	// -1; see SetCopied.
	copied atomic.Int64
	// startIfTiered is the log start offset that applies if the topic turns out to be tiered. It is
	// needed between loading the log and learning the topic's settings; see loader.tieredStart.
	startIfTiered int64
	// partitionStart is the leader's log start offset plus one, or 0 if it is unknown; see
	// NotePartitionStart.
	partitionStart atomic.Int64
	rejectedStart  int64       // see RejectedStart
	startMoved     atomic.Bool // see StartMoved

	// viewMu guards the fields below, and is held only briefly, so that readers never wait for a
	// write.
	viewMu           sync.Mutex
	published        view            // the log as readers see it
	readPositions    [4]readPosition // where the latest reads ended, so that sequential readers can skip the index
	nextReadPosition int             // the element of readPositions to overwrite next
}

// view is an immutable snapshot of the log's segments and end, which readers use without holding
// mu.
type view struct {
	segments []*segment.Segment // never empty; sorted by base offset; never modified in place
	size     int64              // of the active segment
	end      int64              // the log end offset
	// generation increases whenever data is removed. A file position found in one generation is not
	// valid in another.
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

// publishRemoval makes a view from which data was removed visible to readers. Call it before
// changing the files. A reader first opens a file and then checks that the generation is unchanged,
// so it either has the old file or notices the removal.
func (l *Log) publishRemoval(v view) {
	l.tail.Drop()
	if v.end != l.published.end {
		l.endSlot.Set(v.end, logends.NoEpoch)
		l.flushOwedTo.Store(0)
	}
	l.viewMu.Lock()
	v.generation = l.published.generation + 1
	l.published = v
	l.readPositions = [len(l.readPositions)]readPosition{}
	l.viewMu.Unlock()
}

// readStable runs read on the current view, and repeats it with a new view if data was removed
// while it ran.
func (l *Log) readStable(read func(v view) error) error {
	for {
		v := l.view()
		err := read(v)
		if l.view().generation == v.generation {
			return l.readError(err)
		}
	}
}

// readError returns the error to report for a failed read. If the read found a closed file, that is
// the error that says why the log is closed. Any other error is counted, and returned as it is.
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

// LastStableOffset returns the first offset of the earliest transaction that is still open or whose
// marker is not committed. The result is at least the log start offset and at most the high
// watermark.
func (l *Log) LastStableOffset() int64 {
	return min(l.highWatermark.Load(), max(l.start.Load(), l.firstUnstableOffset.Load()))
}

// SetHighWatermark sets the high watermark, capped at the log end offset and at a leader's records
// that still await the fsync of flush.messages.
func (l *Log) SetHighWatermark(offset int64) {
	l.highWatermark.Store(min(offset, l.committableEnd()))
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

// Deletable reports whether DeleteRecords is allowed. It is forbidden only if cleanup.policy has
// compact without delete.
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
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	return l.epochs.EndOffsetFor(epoch, l.EndOffset())
}

// EpochAt returns the leader epoch of the record at offset, or -1.
func (l *Log) EpochAt(offset int64) int32 { return l.epochs.At(offset) }

// AssignEpochStart notes that a leader epoch starts at offset, unless the log already has that
// epoch or a later one.
func (l *Log) AssignEpochStart(epoch int32, offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		return l.failure
	}
	l.tail.Drop()
	if epoch > l.epochs.Latest() {
		l.assignEpoch(epoch, offset)
	}
	return nil
}

// assignEpoch adds a leader epoch in memory; FlushEpochs writes it to disk later. mu is held.
func (l *Log) assignEpoch(epoch int32, offset int64) {
	if l.epochs.Assign(epoch, offset) && l.onDirty != nil {
		l.onDirty(l)
	}
}

// FlushEpochs writes leader-epoch-checkpoint if it is outdated. The write takes two fsyncs, and
// runs without the log's lock so that appends can continue. A replica fetcher whose append had to
// wait would stall all its other partitions too.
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
	all := l.producers.Unsorted()
	l.mu.Unlock()
	return producer.SortByID(all) // appends do not wait for this
}

// OpenTransactions returns the producers that have an open transaction, the oldest transaction
// first. Its cost does not depend on the other producers.
func (l *Log) OpenTransactions() []Producer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.InTransactions()
}

// LatestProducers returns up to count producers without an open transaction, from the latest write on.
func (l *Log) LatestProducers(count int) []Producer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.Latest(count)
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

// failOnError fails the log permanently if err, which must be a disk error, is not nil. It returns
// nil only if err is nil and the log has not failed earlier. ErrDiskFull is returned without
// failing the log, because that write has been undone. mu is held.
func (l *Log) failOnError(err error) error {
	if err == nil || l.failure != nil || errors.Is(err, ErrDiskFull) {
		return errors.Join(l.failure, err)
	}
	l.tail.Drop()
	l.failure = fmt.Errorf("log of %s: %w: %w", l.tp, kerr.KafkaStorageError, err)
	l.logger.Error("Log failed on a disk error", "partition", l.tp, "dir", l.dir, "error", err)
	if l.onFailure != nil {
		l.onFailure(l.failure)
	}
	return l.failure
}

// path returns the path of a file in the log's directory.
func (l *Log) path(name string) string { return filepath.Join(l.dir, name) }
