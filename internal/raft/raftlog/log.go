package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

// Topic is the name of the metadata topic. It has one partition, 0, and the id uuid.Metadata.
const Topic = "__cluster_metadata"

// Dir returns the metadata log's directory inside a node's metadata.log.dir.
func Dir(metadataDir string) string { return filepath.Join(metadataDir, Topic+"-0") }

// Segments stores the records of the metadata log. It is a storage.Log, except in tests.
type Segments interface {
	StartOffset() int64
	EndOffset() int64
	// LatestEpoch returns the epoch of the last record, or -1 if there is none.
	LatestEpoch() int32
	// EndOffsetForEpoch returns the largest epoch at or below epoch that has records, and its end
	// offset. It returns -1, -1 if there is none.
	EndOffsetForEpoch(epoch int32) (int32, int64)
	// AppendAsLeader appends one batch, and AppendAsFollower several. The batches already carry
	// their offsets and epochs.
	AppendAsLeader(b []byte, epoch int32) error
	AppendAsFollower(b []byte) error
	Flush() error
	// Read returns whole batches, starting with the one that holds offset: at least one, and more
	// up to maxBytes. At the log end offset the region is empty.
	Read(offset int64, maxBytes int) (Region, error)
	TruncateTo(offset int64) error
	TruncateFullyAndStartAt(offset int64) error
	// AdvanceStart raises the log start offset and deletes the segments wholly below it.
	AdvanceStart(offset int64) error
	Size() int64 // bytes
	Close() error
}

// Region is a range of bytes in a file or in memory. It is valid until Release is called.
type Region struct {
	Part    env.Part
	Release func()
}

// Bytes reads the region into memory.
func (r Region) Bytes() ([]byte, error) {
	if r.Part.File == nil {
		return r.Part.Bytes, nil
	}
	b := make([]byte, r.Part.Length)
	if _, err := r.Part.File.ReadAt(b, r.Part.Offset); err != nil {
		return nil, err
	}
	return b, nil
}

// OffsetAndEpoch is the end of a log or of an epoch: the offset after the last record, and that
// record's epoch.
type OffsetAndEpoch struct {
	Epoch  int32
	Offset int64
}

// AtLeast reports whether a log that ends at p is at least as up to date as one that ends at other.
// Epochs are compared first (Raft, 5.4.1).
func (p OffsetAndEpoch) AtLeast(other OffsetAndEpoch) bool {
	return p.Epoch > other.Epoch || p.Epoch == other.Epoch && p.Offset >= other.Offset
}

// Log is Kafka's KafkaMetadataLog: the segments together with their snapshots. Only the quorum's
// queue appends and truncates; any goroutine may read.
type Log struct {
	Segments
	fsys env.FS
	dir  string

	mu        sync.Mutex
	snapshots []snapshot.ID // in ascending order
}

// Load lists the snapshots in dir and aligns the segments with them, which completes a snapshot
// download or a deletion that a crash interrupted.
func Load(e env.Env, dir string, segments Segments) (*Log, error) {
	l := &Log{Segments: segments, fsys: e.FS(), dir: dir}
	removed, err := l.loadSnapshots()
	if len(removed) > 0 {
		e.Logger().Info("Deleted leftover metadata snapshot files", "dir", dir, "files", removed)
	}
	if err != nil {
		return nil, err
	}
	truncated, obsolete, err := l.TruncateToLatestSnapshot()
	if err == nil {
		err = l.startAtEarliestSnapshot()
	}
	if err == nil && truncated {
		e.Logger().Info("Truncated metadata log", "logStartOffset", l.StartOffset(),
			"reason", "the latest snapshot is ahead of the log")
		if err = l.MarkDeleted(obsolete); err == nil {
			err = l.RemoveDeleted(obsolete)
		}
	}
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Dir returns the log's directory.
func (l *Log) Dir() string { return l.dir }

// loadSnapshots lists the snapshots. It removes unfinished ones, those marked as deleted, and those
// below the log start offset.
func (l *Log) loadSnapshots() (removed []string, err error) {
	entries, err := l.fsys.ReadDir(l.dir)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	start := l.StartOffset()
	for _, e := range entries {
		name := e.Name()
		id, ok := snapshot.ParseName(name)
		unneeded := ok && id.EndOffset < start ||
			strings.HasSuffix(name, snapshot.Suffix+snapshot.PartSuffix) ||
			strings.HasSuffix(name, snapshot.Suffix+snapshot.DeletedSuffix)
		switch {
		case unneeded:
			if err := l.fsys.Remove(filepath.Join(l.dir, name)); err != nil {
				return removed, fmt.Errorf("remove old snapshot: %w", err)
			}
			removed = append(removed, name)
		case ok:
			l.snapshots = append(l.snapshots, id)
		}
	}
	slices.SortFunc(l.snapshots, snapshot.ID.Compare)
	if n := len(l.snapshots); start > 0 && (n == 0 || l.snapshots[n-1].EndOffset < start) {
		return removed, fmt.Errorf("the log in %s starts at offset %d, but no snapshot covers the offsets before it. "+
			"If this node is the only voter, take a broker's copy with ottla metadata-quorum recover. "+
			"Otherwise move that directory out of its log directory, and start this node again to fetch a new copy",
			l.dir, start)
	}
	return removed, nil
}

// Snapshots returns the ids of all snapshots in ascending order.
func (l *Log) Snapshots() []snapshot.ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.snapshots)
}

// HasSnapshotAt reports whether a snapshot ends at offset.
func (l *Log) HasSnapshotAt(offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.snapshots, func(id snapshot.ID) bool { return id.EndOffset == offset })
}

// SnapshotEndOffset returns the end offset of the latest snapshot, or 0. Snapshots hold only
// committed records, so this offset is a lower bound of the high watermark that survives restarts.
func (l *Log) SnapshotEndOffset() int64 {
	id, _ := l.LatestSnapshot()
	return id.EndOffset
}

// LatestSnapshot returns the newest snapshot.
func (l *Log) LatestSnapshot() (snapshot.ID, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.snapshots); n > 0 {
		return l.snapshots[n-1], true
	}
	return snapshot.ID{}, false
}

func (l *Log) earliestSnapshot() (snapshot.ID, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.snapshots) > 0 {
		return l.snapshots[0], true
	}
	return snapshot.ID{}, false
}

// HasSnapshot reports whether the snapshot exists.
func (l *Log) HasSnapshot(id snapshot.ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.snapshots, id)
}

// AddSnapshot registers a snapshot whose file is complete and durable.
func (l *Log) AddSnapshot(id snapshot.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.snapshots, id) {
		l.snapshots = append(l.snapshots, id)
		slices.SortFunc(l.snapshots, snapshot.ID.Compare)
	}
}

// ForgetSnapshotsBefore unregisters the snapshots older than id and returns them. Their files
// remain.
func (l *Log) ForgetSnapshotsBefore(id snapshot.ID) []snapshot.ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for n < len(l.snapshots) && l.snapshots[n].Compare(id) < 0 {
		n++
	}
	old := slices.Clone(l.snapshots[:n])
	l.snapshots = l.snapshots[n:]
	return old
}

// LastEpoch returns the epoch of the last record in the log or its snapshot, or 0 for a new log.
func (l *Log) LastEpoch() int32 {
	if e := l.LatestEpoch(); e >= 0 {
		return e
	}
	if id, ok := l.LatestSnapshot(); ok && id.EndOffset == l.StartOffset() {
		return id.Epoch
	}
	return 0
}

// End returns the log end offset and the last epoch, which elections compare.
func (l *Log) End() OffsetAndEpoch { return OffsetAndEpoch{l.LastEpoch(), l.EndOffset()} }

// EndOfEpoch returns the end of the largest epoch at or below epoch. If the log holds only later
// epochs, the offset is the log start offset.
func (l *Log) EndOfEpoch(epoch int32) OffsetAndEpoch {
	e, end := l.EndOffsetForEpoch(epoch)
	if earliest, ok := l.earliestSnapshot(); ok && e < 0 && earliest.EndOffset == l.StartOffset() && earliest.Epoch <= epoch {
		return OffsetAndEpoch{earliest.Epoch, earliest.EndOffset}
	}
	switch {
	case e >= 0:
		return OffsetAndEpoch{e, end}
	case l.LatestEpoch() > epoch:
		return OffsetAndEpoch{epoch, l.StartOffset()}
	}
	return l.End()
}

// Validity says how a follower's log relates to the leader's.
type Validity int

// The results of Validate.
const (
	Valid         Validity = iota // the follower's log is a prefix of the leader's
	Diverging                     // the follower must truncate
	NeedsSnapshot                 // the leader's log no longer reaches back that far
)

// Validate checks whether a follower's log, which ends at offset with a record of the given epoch,
// is a prefix of this log. With Diverging it also returns the end of the last epoch that the two
// logs may share, and with NeedsSnapshot the snapshot to fetch.
func (l *Log) Validate(offset int64, epoch int32) (Validity, OffsetAndEpoch) {
	start := l.StartOffset()
	if start == 0 && offset == 0 && epoch == 0 {
		return Valid, OffsetAndEpoch{}
	}
	// The follower needs a snapshot if its log ends before this log starts, or if its last record
	// cannot be the one with which the earliest snapshot ends.
	earliest, ok := l.earliestSnapshot()
	if ok && (offset < start || offset == start && start > 0 && epoch != earliest.Epoch || epoch < earliest.Epoch) {
		last, _ := l.LatestSnapshot()
		return NeedsSnapshot, OffsetAndEpoch{last.Epoch, last.EndOffset}
	}
	if end := l.EndOfEpoch(epoch); end.Epoch != epoch || end.Offset < offset {
		return Diverging, end
	}
	return Valid, OffsetAndEpoch{epoch, offset}
}

// TruncateToLatestSnapshot empties the log if the latest snapshot is ahead of it, as it is after a
// download. It unregisters the older snapshots and returns them.
func (l *Log) TruncateToLatestSnapshot() (truncated bool, obsolete []snapshot.ID, err error) {
	id, ok := l.LatestSnapshot()
	if !ok {
		return false, nil, nil
	}
	lastEpoch := int32(0)
	if e := l.LatestEpoch(); e >= 0 {
		lastEpoch = e
	}
	if id.Epoch > lastEpoch || id.Epoch == lastEpoch && id.EndOffset > l.EndOffset() {
		if err := l.TruncateFullyAndStartAt(id.EndOffset); err != nil {
			return false, nil, err
		}
		return true, l.ForgetSnapshotsBefore(id), nil
	}
	return false, nil, nil
}

// startAtEarliestSnapshot advances the log start offset to the end of the earliest snapshot. No
// file stores the log start offset, so a log opens at the base offset of its first segment. That
// base offset can be below the earliest snapshot, where the leader epoch checkpoint has no entries
// any more.
func (l *Log) startAtEarliestSnapshot() error {
	first, ok := l.earliestSnapshot()
	if !ok || first.EndOffset <= l.StartOffset() || first.EndOffset > l.EndOffset() {
		return nil
	}
	return l.AdvanceStart(first.EndOffset)
}

// MarkDeleted renames snapshot files so that they no longer count as snapshots.
func (l *Log) MarkDeleted(ids []snapshot.ID) error {
	for _, id := range ids {
		name := snapshot.Path(l.dir, id)
		if err := l.fsys.Rename(name, name+snapshot.DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete snapshot %s: %w", id, err)
		}
	}
	return nil
}

// RemoveDeleted unlinks the files that MarkDeleted renamed.
func (l *Log) RemoveDeleted(ids []snapshot.ID) error {
	var errs []error
	for _, id := range ids {
		err := l.fsys.Remove(snapshot.Path(l.dir, id) + snapshot.DeletedSuffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("delete snapshot %s: %w", id, err))
		}
	}
	return errors.Join(errs...)
}
