package logdir

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/stall"
	"github.com/ottla-io/ottla/internal/uuid"
)

// directory is a log directory. Its path and id do not change.
type directory struct {
	DirectoryOptions // Cordoned is guarded by the Manager's mu

	// Guarded by the Manager's mu.
	lockFile io.Closer
	err      error                                   // set once the directory is offline
	logs     map[storage.TopicPartition]*storage.Log // current and future logs
	// staleEntries maps the name of each checkpoint file to the deleted partitions that the file
	// may still list.
	staleEntries map[string]map[storage.TopicPartition]struct{}
	late         lateCheckpoints
	arriving     *entry // see beginArrival

	journal      atomic.Pointer[journal.Journal] // nil until the logs are loaded, and if the node keeps none
	keptJournals []string                        // paths; used by Load, and then on the Manager's queue

	hasNewPasses atomic.Bool // the cleaner has compacted a log since it was last idle

	stalls *stall.Meter
	toLoad atomic.Int32 // the number of subdirectories that Load has yet to open

	namesMu sync.Mutex // held from the check of a new log's name to the creation of its subdirectory

	checkpointMu     sync.Mutex         // held while a checkpoint file is written
	checkpointBuffer checkpoint.Offsets // reused for each write; guarded by checkpointMu
	// listedStarts is what this process has last written to log-start-offset-checkpoint; guarded by checkpointMu.
	listedStarts map[storage.TopicPartition]int64
	// listedFutures is the same for the high watermarks of the future logs.
	listedFutures map[*storage.Log]int64
	// loaded is set once all logs are open. Until then the checkpoints and the clean-shutdown
	// marker must keep their old contents.
	loaded atomic.Bool
}

// markStale notes that a checkpoint file may still list a deleted log. The Manager's mu is held.
func (d *directory) markStale(file string, tp storage.TopicPartition) {
	if d.staleEntries[file] == nil {
		d.staleEntries[file] = map[storage.TopicPartition]struct{}{}
	}
	d.staleEntries[file][tp] = struct{}{}
}

// Directory describes a log directory, for DescribeLogDirs.
type Directory struct {
	Path          string
	ID            uuid.UUID
	Err           error // set if it is offline
	Total, Usable int64 // the size of its volume and the free space on it, in bytes; -1 if unknown
	Cordoned      bool
	Full          bool           // it refuses the records of producers, or will at the next append
	Logs          []DirectoryLog // sorted by topic and partition
}

// DirectoryLog is a log in a directory.
type DirectoryLog struct {
	storage.TopicPartition
	Size   int64
	Future bool // the target of a move between directories
	// Lag is the offset lag of DescribeLogDirs, or -1 if unknown. For a future log, it is the
	// number of offsets that are still to be copied. For a current log, it is the high watermark
	// minus the log end offset, but at least 0, so it is normally 0.
	Lag int64
}

// LockDirectory excludes other processes from a directory until the lock is closed. The error for a
// locked directory wraps env.ErrLocked.
func LockDirectory(fsys env.FS, path string) (io.Closer, error) {
	lock, err := fsys.Lock(filepath.Join(path, layout.LockFile))
	if errors.Is(err, env.ErrLocked) {
		err = lockedError{path}
	}
	return lock, err
}

// lockedError is env.ErrLocked with the directory's path.
type lockedError struct{ path string }

func (e lockedError) Unwrap() error { return env.ErrLocked }

func (e lockedError) Error() string {
	return fmt.Sprintf("log directory %s is in use: another process holds its %s file", e.path, layout.LockFile)
}

// Directories describes all directories, with their logs.
func (m *Manager) Directories() []Directory {
	out := m.DirectoriesWithoutLogs()
	for i, d := range m.dirs {
		if out[i].Err != nil {
			continue
		}
		for _, l := range m.logsIn(d) {
			out[i].Logs = append(out[i].Logs, m.describe(l))
		}
	}
	return out
}

// DirectoriesWithoutLogs describes all directories, at a cost that does not grow with their logs.
func (m *Manager) DirectoriesWithoutLogs() []Directory {
	out := make([]Directory, len(m.dirs))
	for i, d := range m.dirs {
		out[i] = Directory{Path: d.Path, ID: d.ID, Err: m.failure(d), Cordoned: m.cordoned(d), Total: -1, Usable: -1}
		if out[i].Err != nil {
			continue
		}
		if total, usable, err := m.fsys.Usage(d.Path); err == nil {
			out[i].Total, out[i].Usable = total, usable
			out[i].Full = m.opts.Space.Volume(d.Path).IsFullAt(total, usable)
		}
	}
	return out
}

func (m *Manager) describe(l *storage.Log) DirectoryLog {
	d := DirectoryLog{TopicPartition: l.TopicPartition(), Size: l.Size(), Future: m.Future(l.TopicPartition()) == l, Lag: -1}
	switch current := m.Log(l.TopicPartition()); {
	case !d.Future:
		d.Lag = max(l.HighWatermark()-l.EndOffset(), 0)
	case current != nil:
		d.Lag = current.EndOffset() - l.EndOffset()
	}
	return d
}

// DirectoryIDs returns the ids of the online directories, in the order of log.dirs.
func (m *Manager) DirectoryIDs() []uuid.UUID {
	var out []uuid.UUID
	for _, d := range m.online() {
		out = append(out, d.ID)
	}
	return out
}

// CordonedIDs returns the ids of the online directories that take no new logs.
func (m *Manager) CordonedIDs() []uuid.UUID {
	var out []uuid.UUID
	for _, d := range m.online() {
		if m.cordoned(d) {
			out = append(out, d.ID)
		}
	}
	return out
}

// cordon applies cordoned.log.dirs: the given directories take no new logs, and all others do. A
// cordoned directory keeps its existing logs.
func (m *Manager) cordon(paths []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		d.Cordoned = slices.Contains(paths, d.Path)
	}
}

func (m *Manager) cordoned(d *directory) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return d.Cordoned
}

func (m *Manager) online() []*directory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.dirs), func(d *directory) bool { return d.err != nil })
}

// failure returns the error that took a directory offline, or nil.
func (m *Manager) failure(d *directory) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return d.err
}

// logsIn returns the logs of a directory, sorted by partition.
func (m *Manager) logsIn(d *directory) []*storage.Log {
	m.mu.Lock()
	defer m.mu.Unlock()
	return sortedLogs(d.logs)
}

func sortedLogs(logs map[storage.TopicPartition]*storage.Log) []*storage.Log {
	return slices.SortedFunc(maps.Values(logs), func(a, b *storage.Log) int {
		return a.TopicPartition().Compare(b.TopicPartition())
	})
}

// failureCallback returns the LogOptions.OnFailure of a directory's logs.
func (m *Manager) failureCallback(d *directory) func(error) {
	return func(err error) { m.fail(d, err) }
}

// fail takes a directory offline asynchronously, so the caller may hold any lock. A name that the file system
// refuses says nothing about the disk, so that error fails only the caller's log.
func (m *Manager) fail(d *directory, err error) {
	if m.fsys.IsNameTooLong(err) {
		m.env.Logger().Error("File system refuses the name of a log as too long; use a shorter topic name, "+
			"and if the topic is deleted, remove its directory by hand", "dir", d.Path, "error", err)
		return
	}
	m.queue.Post("directory offline", func() { m.takeOffline(d, err) })
}

// checkpointCallback returns the LogOptions.OnCheckpointsStale of a directory's logs.
func (m *Manager) checkpointCallback(d *directory) func() error {
	return func() error {
		err := m.writeRecoveryPoints(d)
		if err == nil {
			err = m.writeLogStarts(d)
		}
		if err == nil {
			err = m.writeCleanerPoints(d)
		}
		return m.failOnCheckpointError(d, err)
	}
}

// failOnCheckpointError takes a directory offline unless err is nil, and returns the error for the log's caller.
func (m *Manager) failOnCheckpointError(d *directory, err error) error {
	if err == nil {
		return nil
	}
	m.fail(d, err)
	return fmt.Errorf("rewrite the checkpoints in %s: %w: %w", d.Path, kerr.KafkaStorageError, err)
}

// takeOffline takes a directory and all its logs out of service until the next restart. A disk
// error in one log means that the other logs on that disk cannot be trusted either (KIP-112). The
// caller holds no lock.
func (m *Manager) takeOffline(d *directory, err error) {
	currentLogs, futureLogs, newlyOffline := m.markOffline(d, err)
	if !newlyOffline {
		return
	}
	partitions, futurePartitions := partitionsOf(currentLogs), partitionsOf(futureLogs)
	if errors.Is(err, env.ErrDirectoryRename) {
		m.env.Logger().Error("Log directory failed and is offline; move it to another file system, then restart the node",
			"dir", d.Path, "error", err, "count", len(partitions), "partitions", logattr.List(partitions))
	} else {
		m.env.Logger().Error("Log directory failed and is offline; repair or replace the disk, then restart the node",
			"dir", d.Path, "error", err, "count", len(partitions), "partitions", logattr.List(partitions),
			"futureLogs", len(futurePartitions))
	}
	// A log's lock may be held by a call that hangs on the failed disk, so the logs are closed in
	// the background.
	m.env.Go("close-failed-logs", func() {
		for _, l := range slices.Concat(currentLogs, futureLogs) {
			l.Fail(err)
		}
		_ = d.journal.Load().Close()
		m.reportFullJournal(d, "")
	})
	if m.opts.OnOffline != nil {
		m.opts.OnOffline(d.ID, partitions, futurePartitions, err)
	}
}

func partitionsOf(logs []*storage.Log) []storage.TopicPartition {
	var out []storage.TopicPartition
	for _, l := range logs {
		out = append(out, l.TopicPartition())
	}
	return out
}

// markOffline marks a directory as offline, and unregisters and returns its current and future
// logs. newlyOffline is false if the directory was already offline, or the Manager has stopped.
func (m *Manager) markOffline(d *directory, err error) (logs, futures []*storage.Log, newlyOffline bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d.err != nil || m.stopped {
		return nil, nil, false
	}
	d.err = err
	for _, l := range sortedLogs(d.logs) {
		if e := m.futures[l.TopicPartition()]; e != nil && e.log == l {
			delete(m.futures, l.TopicPartition())
			futures = append(futures, l)
			if current := m.logs[l.TopicPartition()]; current != nil {
				current.log.ResumeCleaning()
			}
		} else {
			delete(m.logs, l.TopicPartition())
			logs = append(logs, l)
		}
		delete(m.dirtyEpochs, l)
	}
	clear(d.logs)
	m.sorted = nil
	if d.lockFile != nil {
		_ = d.lockFile.Close()
		d.lockFile = nil
	}
	return logs, futures, true
}
