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

// A log moves to another directory in three steps (KIP-113): a second one is made there, in a folder with the suffix -future; somebody
// copies to it what the first one has; and when both are equal it takes the first one's place. A crash leaves either both, and the copying
// goes on, or the copy alone, which then is complete.

// CanMoveTo says whether a log can be moved to a directory. Errors: LogDirNotFound, KafkaStorageError if it is offline,
// InvalidReplicaAssignment if it is cordoned.
func (m *Manager) CanMoveTo(path string) error {
	for _, d := range m.dirs {
		switch {
		case d.Path != path:
		case m.failure(d) != nil:
			return fmt.Errorf("log directory %s is offline: %w", path, kerr.KafkaStorageError)
		case m.cordoned(d):
			return fmt.Errorf("log directory %s is cordoned: %w", path, kerr.InvalidReplicaAssignment)
		default:
			return nil
		}
	}
	return fmt.Errorf("log directory %s is not one of this broker: %w", path, kerr.LogDirNotFound)
}

// maxPreferred bounds what is noted of logs that may never come: anybody can name partitions that nobody has.
const maxPreferred = 100_000

// Prefer notes in which directory a log is to be made that is not there yet. It holds for the next one, and is forgotten if there are too many.
func (m *Manager) Prefer(tp storage.TopicPartition, path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.preferred) < maxPreferred {
		m.preferred[tp] = path
	}
}

// PathOf is the directory that a log, or the copy that is to replace it, is in; empty if there is none.
func (m *Manager) PathOf(tp storage.TopicPartition, future bool) string {
	if e := m.find(tp, future); e != nil {
		return e.dir.Path
	}
	return ""
}

// Future is the copy that is to replace the log of a partition; nil if it is not being moved.
func (m *Manager) Future(tp storage.TopicPartition) *storage.Log {
	if e := m.find(tp, true); e != nil {
		return e.log
	}
	return nil
}

// FutureDirectory is the id of the directory that a partition is being moved to; zero if it is not.
func (m *Manager) FutureDirectory(tp storage.TopicPartition) uuid.UUID {
	if e := m.find(tp, true); e != nil {
		return e.dir.ID
	}
	return uuid.Zero
}

func (m *Manager) find(tp storage.TopicPartition, future bool) *entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.book(future)[tp]
}

// OpenFuture makes an empty log in another directory that is to replace the one of a partition. Errors: KafkaStorageError; NotLeaderOrFollower
// if there is nothing to be replaced.
func (m *Manager) OpenFuture(tp storage.TopicPartition, path string, settings config.Topic) (*storage.Log, error) {
	m.changes.Lock()
	defer m.changes.Unlock()
	current := m.entry(tp)
	if current == nil {
		return nil, fmt.Errorf("there is no log of %s: %w", tp, kerr.NotLeaderOrFollower)
	}
	for _, d := range m.online() {
		if d.Path != path {
			continue
		}
		name := layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.FutureDirSuffix)
		l, err := m.create(d, name, tp, current.log.TopicID(), m.logConfig(settings))
		if err == nil {
			l.Hold()
			err = m.add(l, d, true)
		}
		if err != nil {
			m.fail(d, err)
			return nil, fmt.Errorf("create log of %s in %s: %w: %w", tp, path, kerr.KafkaStorageError, err)
		}
		current.log.Hold()
		m.env.Logger().Info(fmt.Sprintf("Created log for partition %s in %s", tp, filepath.Join(path, name)))
		return l, nil
	}
	return nil, fmt.Errorf("log directory %s is offline: %w", path, kerr.KafkaStorageError)
}

// DropFuture ends the move of a partition and removes the copy.
func (m *Manager) DropFuture(tp storage.TopicPartition) error {
	if e := m.entry(tp); e != nil {
		e.log.ReleaseHold()
	}
	return m.remove(tp, true, layout.DeleteDirSuffix)
}

// Replace puts the copy of a log into its place, and gives the log that the partition has now: that of the copy, or of the old folder if the
// new directory has failed. The caller has made sure that both are equal and that nobody uses them. An error says that there is none.
func (m *Manager) Replace(tp storage.TopicPartition) (*storage.Log, error) {
	m.changes.Lock()
	defer m.changes.Unlock()
	current, future := m.entry(tp), m.find(tp, true)
	if current == nil || future == nil {
		return nil, fmt.Errorf("one of the directories that %s is moved between is offline: %w", tp, kerr.KafkaStorageError)
	}
	if err := future.log.Close(); err != nil { // everything in it is durable before the old one goes
		m.fail(future.dir, err)
		return current.log, nil
	}
	r := replacement{m: m, old: current, end: future.log.EndOffset()}
	m.forget(tp, false)
	m.forget(tp, true)
	aside := filepath.Join(current.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.DeleteDirSuffix))
	if err := current.log.MoveTo(aside); err != nil {
		m.fail(current.dir, err) // the copy has everything
	}
	l, err := r.open(future.dir, future.log.Dir(), true)
	if err != nil {
		m.fail(future.dir, err)
		l, err = r.open(current.dir, current.log.Dir(), false)
		return l, err
	}
	m.env.Logger().Info(fmt.Sprintf("The current replica of %s in %s is successfully replaced with the future replica in %s", tp, current.dir.Path, future.dir.Path))
	m.env.AfterFunc(m.tuned.Load().deleteDelay, func() { m.removeFolder(aside) })
	m.queue.Post("checkpoints after a move", func() { m.noteMove(current.dir, future.dir) })
	return l, nil
}

// replacement is a log that gets another folder.
type replacement struct {
	m   *Manager
	old *entry
	end int64
}

// open opens a folder under the name of the partition, with what is known of the old log. clean says that it was closed in order.
func (r *replacement) open(d *directory, folder string, clean bool) (*storage.Log, error) {
	m, old := r.m, r.old.log
	path := filepath.Join(d.Path, old.TopicPartition().String())
	if err := errors.Join(m.fsys.Rename(folder, path), m.fsys.SyncDir(d.Path)); err != nil {
		return nil, fmt.Errorf("rename %s: %w", folder, err)
	}
	o := storage.LogOptions{Dir: path, TopicPartition: old.TopicPartition(), TopicID: old.TopicID(), Config: *old.Config(), Clean: clean}
	o.StartOffset, o.StartKnown = old.StartCheckpoint()
	if o.RecoveryPoint = old.RecoveryPoint(); clean {
		o.RecoveryPoint = r.end
	}
	l, err := m.openLog(d, o)
	if err != nil {
		return nil, err
	}
	l.SetHighWatermark(old.HighWatermark())
	l.SetCleanedOffset(old.CleanedOffset())
	if err := m.add(l, d, false); err != nil {
		return nil, err
	}
	return l, nil
}

// noteMove writes the checkpoints of two directories between which a log has moved.
func (m *Manager) noteMove(dirs ...*directory) {
	for _, f := range offsetFiles {
		m.onDirectories(func(d *directory) error {
			if d != dirs[0] && d != dirs[1] {
				return nil
			}
			return f.write(m, d)
		})()
	}
}

// addFuture makes a copy findable that the last life has left. A second one of the same partition is put aside.
func (ld *directoryLoad) addFuture(l *storage.Log) error {
	l.Hold()
	err := ld.m.add(l, ld.d, true)
	if !errors.Is(err, errDuplicate) {
		return err
	}
	path := filepath.Join(ld.d.Path, layout.MarkedDir(l.TopicPartition(), uuid.Draw(ld.m.env.Rand().Read), layout.StrayDirSuffix))
	ld.m.env.Logger().Warn("Found a second copy of a log that was being moved between directories, and renamed it to " + path)
	return l.MoveTo(path)
}

// FinishMoves puts copies into the place of logs that are gone, where the metadata says that this is where they belong: a crash came, or the old
// directory failed, after the controller had been told (KIP-858). assigned gives the directory of a partition.
func (m *Manager) FinishMoves(assigned func(storage.TopicPartition) uuid.UUID) {
	for _, e := range m.all() {
		tp := e.log.TopicPartition()
		if !e.future {
			continue
		}
		if current := m.entry(tp); current != nil {
			current.log.Hold()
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

// promote makes a copy the log of its partition.
func (m *Manager) promote(e *entry) error {
	m.changes.Lock()
	defer m.changes.Unlock()
	m.env.Logger().Info(fmt.Sprintf("Attempting to recover abandoned future log for %s at %s", e.log.TopicPartition(), e.log.Dir()))
	if err := e.log.Close(); err != nil {
		return err
	}
	m.forget(e.log.TopicPartition(), true)
	r := replacement{m: m, old: e, end: e.log.EndOffset()}
	l, err := r.open(e.dir, e.log.Dir(), true)
	if err == nil {
		m.env.Logger().Info("Successfully recovered abandoned future log for " + l.TopicPartition().String())
	}
	return err
}
