package logdir

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// directory is a log directory. Its path and id do not change.
type directory struct {
	DirectoryOptions // Cordoned is guarded by the Manager's mu

	// Guarded by the Manager's mu.
	lock io.Closer
	err  error                                   // it is offline
	logs map[storage.TopicPartition]*storage.Log // those of the Manager that are here, copies under way among them
	// stale are partitions, by the name of a checkpoint, whose logs are gone, but which it may still speak of.
	stale map[string]map[storage.TopicPartition]struct{}

	toLoad atomic.Int32 // folders that were not looked at yet

	checkpoints sync.Mutex         // its files are written by one at a time
	offsets     checkpoint.Offsets // scratch space; guarded by checkpoints
	// loaded: all logs were loaded. Until then the checkpoints and the mark of a clean shutdown say what the last life left.
	loaded atomic.Bool
}

// noteStale notes that a checkpoint may speak of a log that is gone. The Manager's mu is held.
func (d *directory) noteStale(file string, tp storage.TopicPartition) {
	if d.stale[file] == nil {
		d.stale[file] = map[storage.TopicPartition]struct{}{}
	}
	d.stale[file][tp] = struct{}{}
}

// Directory is one log directory as others see it.
type Directory struct {
	Path          string
	ID            uuid.UUID
	Err           error // it is offline
	Total, Usable int64 // bytes of its volume
	Cordoned      bool
	Logs          []DirectoryLog // sorted by topic and partition
	ToLoad        int            // how many logs were not loaded yet since the start
	Uncleanable   int            // how many logs cannot be compacted
}

// DirectoryLog is a log in a directory.
type DirectoryLog struct {
	storage.TopicPartition
	Size   int64
	Future bool // it is to replace the log of the partition, which is in another directory
	// Lag is how far its end is behind the high watermark, or, of one that is to replace another, behind the end of that; -1 if that is not known.
	Lag int64
	// Start and End are its first offset, and the one behind its last record.
	Start, End int64
}

// LockDirectory keeps other processes off a directory until the lock is closed. Errors: env.ErrLocked, in Kafka's words.
func LockDirectory(fsys env.FS, path string) (io.Closer, error) {
	lock, err := fsys.Lock(filepath.Join(path, layout.LockFile))
	if errors.Is(err, env.ErrLocked) {
		err = lockedError{path}
	}
	return lock, err
}

// lockedError is env.ErrLocked of a directory.
type lockedError struct{ path string }

func (e lockedError) Unwrap() error { return env.ErrLocked }

func (e lockedError) Error() string {
	return fmt.Sprintf("Failed to acquire lock on file %s in %s. A Kafka instance in another process or thread is using this directory.", layout.LockFile, e.path)
}

// Directories describes all directories.
func (m *Manager) Directories() []Directory {
	out := make([]Directory, len(m.dirs))
	for i, d := range m.dirs {
		out[i] = Directory{Path: d.Path, ID: d.ID, Err: m.failure(d), Cordoned: m.cordoned(d), Total: -1, Usable: -1}
		if out[i].Err != nil {
			continue
		}
		if total, usable, err := m.fsys.Usage(d.Path); err == nil {
			out[i].Total, out[i].Usable = total, usable
		}
		out[i].ToLoad = int(d.toLoad.Load())
		for _, l := range m.logsIn(d) {
			if m.cleaner.FailedOn(l) {
				out[i].Uncleanable++
			}
			out[i].Logs = append(out[i].Logs, m.describe(l))
		}
	}
	return out
}

func (m *Manager) describe(l *storage.Log) DirectoryLog {
	d := DirectoryLog{TopicPartition: l.TopicPartition(), Size: l.Size(), Future: m.Future(l.TopicPartition()) == l, Lag: -1, Start: l.StartOffset(), End: l.EndOffset()}
	switch current := m.Log(l.TopicPartition()); {
	case !d.Future:
		d.Lag = max(l.HighWatermark()-l.EndOffset(), 0)
	case current != nil:
		d.Lag = current.EndOffset() - l.EndOffset()
	}
	return d
}

// DirectoryIDs are the ids of the directories that are online, sorted as they were given.
func (m *Manager) DirectoryIDs() []uuid.UUID {
	var out []uuid.UUID
	for _, d := range m.online() {
		out = append(out, d.ID)
	}
	return out
}

// CordonedIDs are the ids of the directories that are online and take no new logs.
func (m *Manager) CordonedIDs() []uuid.UUID {
	var out []uuid.UUID
	for _, d := range m.online() {
		if m.cordoned(d) {
			out = append(out, d.ID)
		}
	}
	return out
}

// cordon has the directories with these paths, and no others, take no new logs. Logs that are there stay.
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

// failure is why a directory is offline; nil if it is not.
func (m *Manager) failure(d *directory) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return d.err
}

// logsIn are the logs of a directory, sorted.
func (m *Manager) logsIn(d *directory) []*storage.Log {
	m.mu.Lock()
	defer m.mu.Unlock()
	return sortedLogs(d.logs)
}

func sortedLogs(logs map[storage.TopicPartition]*storage.Log) []*storage.Log {
	return slices.SortedFunc(maps.Values(logs), func(a, b *storage.Log) int { return a.TopicPartition().Compare(b.TopicPartition()) })
}

// failed is what a log calls when its disk fails, under its own lock.
func (m *Manager) failed(d *directory) func(error) {
	return func(err error) { m.fail(d, err) }
}

// fail takes a directory out of service soon. The caller may hold any lock.
func (m *Manager) fail(d *directory, err error) {
	m.queue.Post("directory offline", func() { m.offline(d, err) })
}

// retreated is what a log calls that was cut below what the checkpoints say.
func (m *Manager) retreated(d *directory) func() error {
	return func() error {
		err := m.writeRecoveryPoints(d)
		if err == nil {
			err = m.writeLogStarts(d)
		}
		if err == nil {
			err = m.writeCleanerPoints(d)
		}
		if err != nil {
			m.fail(d, err)
			err = fmt.Errorf("note where logs in %s begin: %w: %w", d.Path, kerr.KafkaStorageError, err)
		}
		return err
	}
}

// offline takes a directory out of service, with all logs in it: what one of them was told about its disk is true for the others
// (KIP-112). It stays so until the node is started again. No lock is held.
func (m *Manager) offline(d *directory, err error) {
	owned, copies, first := m.disown(d, err)
	if !first {
		return
	}
	m.env.Logger().Error("Stopping serving logs in dir "+d.Path, "err", err)
	// Who holds the lock of a log may wait for its disk for long. Nobody else has to wait for that.
	m.env.Go("close-failed-logs", func() {
		for _, l := range slices.Concat(owned, copies) {
			l.Fail(err)
		}
	})
	logs, futures := partitionsOf(owned), partitionsOf(copies)
	m.env.Logger().Warn(fmt.Sprintf("Logs for partitions %s are offline and logs for future partitions %s are offline due to failure on log directory %s",
		joined(logs), joined(futures), d.Path))
	if m.o.OnOffline != nil {
		m.o.OnOffline(d.ID, logs, futures, err)
	}
	m.env.Logger().Warn("Stopped serving logs in dir " + d.Path)
}

func partitionsOf(logs []*storage.Log) []storage.TopicPartition {
	var out []storage.TopicPartition
	for _, l := range logs {
		out = append(out, l.TopicPartition())
	}
	return out
}

func joined(partitions []storage.TopicPartition) string {
	texts := make([]string, len(partitions))
	for i, tp := range partitions {
		texts[i] = tp.String()
	}
	return strings.Join(texts, ",")
}

// disown takes a directory and its logs out of the books; false if that was done before.
func (m *Manager) disown(d *directory, err error) (logs, futures []*storage.Log, first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d.err != nil || m.ended {
		return nil, nil, false
	}
	d.err = err
	for _, l := range sortedLogs(d.logs) {
		if e := m.futures[l.TopicPartition()]; e != nil && e.log == l {
			delete(m.futures, l.TopicPartition())
			futures = append(futures, l)
			if current := m.logs[l.TopicPartition()]; current != nil {
				current.log.ReleaseHold()
			}
		} else {
			delete(m.logs, l.TopicPartition())
			logs = append(logs, l)
		}
		delete(m.dirty, l)
	}
	clear(d.logs)
	m.sorted = nil
	if d.lock != nil {
		_ = d.lock.Close()
		d.lock = nil
	}
	return logs, futures, true
}
