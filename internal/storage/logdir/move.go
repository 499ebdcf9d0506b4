package logdir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A log moves to another directory in three steps (KIP-113):
//  1. OpenFuture creates an empty "future log" in the destination.
//  2. Package replica copies the records into the future log.
//  3. Once the future log has caught up, Replace makes it the current log.
//
// After a crash, either both logs exist, and the copying resumes, or only the future log exists,
// and it is then complete.

// CanMoveTo checks that a directory can receive logs. Errors: LOG_DIR_NOT_FOUND,
// KAFKA_STORAGE_ERROR if it is offline, INVALID_REPLICA_ASSIGNMENT if it is cordoned.
func (m *Manager) CanMoveTo(path string) error {
	for _, d := range m.dirs {
		switch {
		case d.Path != path:
		case m.failure(d) != nil:
			return fmt.Errorf("cannot move a log to %s, which is offline: %w", path, kerr.KafkaStorageError)
		case m.cordoned(d):
			return fmt.Errorf("cannot move a log to %s, which is in cordoned.log.dirs: %w", path, kerr.InvalidReplicaAssignment)
		default:
			return nil
		}
	}
	return fmt.Errorf("log directory %s is not in this broker's log.dirs: %w", path, kerr.LogDirNotFound)
}

// maxPreferred limits the number of directories that Prefer remembers, because a client can name
// partitions that will never exist.
const maxPreferred = 100_000

// Prefer sets the directory in which the partition's log will be created, if it is ever created.
// The call is ignored once maxPreferred partitions have a preferred directory.
func (m *Manager) Prefer(tp storage.TopicPartition, path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.preferred) < maxPreferred {
		m.preferred[tp] = path
	}
}

// PathOf returns the log directory that holds a partition's current or future log, or "".
func (m *Manager) PathOf(tp storage.TopicPartition, future bool) string {
	if e := m.find(tp, future); e != nil {
		return e.dir.Path
	}
	return ""
}

// Future returns a partition's future log, or nil if it is not being moved.
func (m *Manager) Future(tp storage.TopicPartition) *storage.Log {
	if e := m.find(tp, futureLog); e != nil {
		return e.log
	}
	return nil
}

// FutureDirectory returns the id of the directory that a partition is being moved to, or zero.
func (m *Manager) FutureDirectory(tp storage.TopicPartition) uuid.UUID {
	if e := m.find(tp, futureLog); e != nil {
		return e.dir.ID
	}
	return uuid.Zero
}

func (m *Manager) find(tp storage.TopicPartition, future bool) *entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries(future)[tp]
}

// OpenFuture creates an empty future log for a partition. Errors: KAFKA_STORAGE_ERROR;
// NOT_LEADER_OR_FOLLOWER if the partition has no current log.
func (m *Manager) OpenFuture(tp storage.TopicPartition, path string, settings config.Topic) (*storage.Log, error) {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	current := m.entry(tp)
	if current == nil {
		return nil, fmt.Errorf("this broker has no log of %s: %w", tp, kerr.NotLeaderOrFollower)
	}
	for _, d := range m.online() {
		if d.Path != path {
			continue
		}
		name := layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.FutureDirSuffix)
		l, err := m.create(d, name, tp, current.log.TopicID(), m.logConfig(settings))
		if err == nil {
			l.PauseCleaning()
			err = m.add(l, d, futureLog)
		}
		if err != nil {
			return nil, m.creationFailed(d, tp, err)
		}
		current.log.PauseCleaning()
		m.events.log(moveStarted, tp, "", "from", current.dir.Path, "to", path)
		return l, nil
	}
	return nil, fmt.Errorf("cannot move a log to %s, which is offline: %w", path, kerr.KafkaStorageError)
}

// DropFuture cancels a move and deletes the future log.
func (m *Manager) DropFuture(tp storage.TopicPartition) error {
	if e := m.entry(tp); e != nil {
		e.log.ResumeCleaning()
	}
	return m.remove(tp, futureLog, layout.DeleteDirSuffix, "its move between directories was cancelled")
}

// CheckpointFuture runs before Replace. It rewrites the high watermark checkpoint of a future log's directory, unless
// the log's entry is at least atLeast. Without that entry, a leader serves nothing after a crash until its followers
// return. One write lists all future logs, so it also serves the other moves that have caught up.
func (m *Manager) CheckpointFuture(tp storage.TopicPartition, atLeast int64) error {
	e := m.find(tp, futureLog)
	if e == nil || m.Stopped() || e.dir.listedHighWatermark(e.log) >= atLeast || !m.canCheckpoint(e.dir) {
		return nil
	}
	return m.failOnCheckpointError(e.dir, m.writeHighWatermarks(e.dir))
}

func (d *directory) listedHighWatermark(future *storage.Log) int64 {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	return d.listedFutures[future]
}

// beginArrival unregisters a closed future log. Until end is called, its directory's checkpoints still list it, because
// opening it as the current log takes several fsyncs. changesMu is held.
func (m *Manager) beginArrival(future *entry) (end func()) {
	setArriving := func(e *entry) {
		m.mu.Lock()
		defer m.mu.Unlock()
		future.dir.arriving = e
	}
	setArriving(future)
	m.unregister(future.log.TopicPartition(), futureLog)
	return func() { setArriving(nil) }
}

// Replace makes the future log the current one, and returns the log that the partition now has. If
// the destination directory fails, that is the old log. An error means that the partition has no
// log left. The caller must ensure that the two logs have the same records and are not in use.
func (m *Manager) Replace(tp storage.TopicPartition) (*storage.Log, error) {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	current, future := m.entry(tp), m.find(tp, futureLog)
	if current == nil || future == nil {
		return nil, fmt.Errorf("the source or target directory of the move of %s is offline: %w", tp, kerr.KafkaStorageError)
	}
	if err := errors.Join(future.log.InheritCleanedOffset(current.log), future.log.InheritStartMark(current.log), future.log.Close()); err != nil {
		m.fail(future.dir, err)
		return current.log, nil
	}
	r := replacement{m: m, old: current, end: future.log.EndOffset()}
	m.unregister(tp, currentLog)
	deletedPath := filepath.Join(current.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.DeleteDirSuffix))
	if err := current.log.MoveTo(deletedPath); err != nil {
		m.fail(current.dir, err) // continue, because the future log has all the records
	}
	defer m.beginArrival(future)()
	l, err := r.open(future.dir, future.log.Dir(), true /* clean */)
	if err != nil {
		m.fail(future.dir, err)
		l, err = r.open(current.dir, current.log.Dir(), false /* clean */)
		return l, err
	}
	m.events.log(moveFinished, tp, "", "from", current.dir.Path, "to", future.dir.Path)
	m.removeLater(deletedPath)
	m.checkpointMove(l, current.dir, future.dir)
	return l, nil
}

// replacement opens the log that takes the place of old at the end of a move.
type replacement struct {
	m   *Manager
	old *entry
	end int64 // the log end offset
}

// open renames subdir to the partition's regular directory name, opens it as the current log, and
// gives it the old log's settings and offsets. clean says whether the log in subdir was closed
// cleanly; otherwise it is recovered.
func (r *replacement) open(d *directory, subdir string, clean bool) (*storage.Log, error) {
	m, old := r.m, r.old.log
	path := filepath.Join(d.Path, old.TopicPartition().String())
	if err := errors.Join(m.fsys.Rename(subdir, path), m.fsys.SyncDir(d.Path)); err != nil {
		return nil, fmt.Errorf("rename %s: %w", subdir, err)
	}
	o := storage.LogOptions{
		Dir: path, TopicPartition: old.TopicPartition(), TopicID: old.TopicID(),
		Config: *old.Config(), Clean: clean, IsUnlisted: true,
	}
	o.StartOffset, o.StartKnown = old.StartCheckpoint()
	o.RecoveryPoint = old.RecoveryPoint()
	if clean {
		o.RecoveryPoint = r.end
	}
	l, err := m.openLog(d, o)
	if err != nil {
		return nil, err
	}
	l.SetHighWatermark(old.HighWatermark())
	if err := m.add(l, d, currentLog); err != nil {
		return nil, err
	}
	return l, nil
}

// checkpointMove has the checkpoints of both directories rewritten after the round of moves. A start offset that the
// segments do not show cannot wait that long, because a crash would bring deleted records back.
func (m *Manager) checkpointMove(l *storage.Log, from, to *directory) {
	for _, f := range offsetFiles {
		m.checkpointLater(from, f.name)
		m.checkpointLater(to, f.name)
	}
	start := l.StartOffset()
	if l.Config().Tier == nil && start == l.Segments()[0].Base {
		return
	}
	m.queue.Post("log start after a move", func() {
		if !m.Stopped() && m.failure(to) == nil && m.canCheckpoint(to) {
			_, _ = m.durableStart(to, l.TopicPartition(), start) // an error takes the directory offline
		}
	})
}

// addFuture registers a loaded future log. A second future log of the same partition becomes a
// stray.
func (ld *directoryLoad) addFuture(l *storage.Log) error {
	l.PauseCleaning()
	err := ld.m.add(l, ld.d, futureLog)
	if !errors.Is(err, errDuplicate) {
		return err
	}
	name := layout.MarkedDir(l.TopicPartition(), uuid.Draw(ld.m.env.Rand().Read), layout.StrayDirSuffix)
	path := filepath.Join(ld.d.Path, name)
	ld.m.env.Logger().Warn("Set aside a second future log; remove it once the partition's current log is online and complete",
		"partition", l.TopicPartition(), "dir", path)
	return l.MoveTo(path)
}

// FinishMoves completes the moves that were interrupted at their last step. It makes a future log
// the current log if the partition has no current log and the metadata does not assign the
// partition to another directory. This state is left by a crash or a disk failure after the
// controller has acknowledged the move (KIP-858). assigned returns the directory that the metadata
// assigns to a partition.
func (m *Manager) FinishMoves(assigned func(storage.TopicPartition) uuid.UUID) {
	for _, e := range m.all() {
		tp := e.log.TopicPartition()
		if !e.future {
			continue
		}
		if current := m.entry(tp); current != nil {
			current.log.PauseCleaning() // this move is still copying
			continue
		}
		if dir := assigned(tp); dir != e.dir.ID && !dir.Reserved() {
			continue
		}
		if err := m.promote(e); err != nil {
			m.fail(e.dir, err)
		}
	}
}

// promote makes a future log the current log of its partition.
func (m *Manager) promote(e *entry) error {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	if err := e.log.Close(); err != nil {
		return err
	}
	defer m.beginArrival(e)()
	r := replacement{m: m, old: e, end: e.log.EndOffset()}
	l, err := r.open(e.dir, e.log.Dir(), true /* clean */)
	if err == nil {
		m.events.log(moveFinished, l.TopicPartition(), "the move was interrupted after its copy was complete", "to", e.dir.Path)
	}
	return err
}
