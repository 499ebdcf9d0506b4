package logdir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Delete removes the log of a partition, and a copy of it that is under way. Folders are renamed at once, and removed later.
func (m *Manager) Delete(tp storage.TopicPartition) error {
	return errors.Join(m.remove(tp, false, layout.DeleteDirSuffix), m.remove(tp, true, layout.DeleteDirSuffix))
}

// RenameStrays puts the logs aside that keep does not want: a topic that was deleted while the node was down, or that is another's.
// assigned gives a partition's directory in the metadata.
func (m *Manager) RenameStrays(keep func(storage.TopicPartition, uuid.UUID) bool, assigned func(storage.TopicPartition) uuid.UUID) error {
	var errs []error
	for _, e := range m.all() {
		if tp := e.log.TopicPartition(); !keep(tp, e.log.TopicID()) {
			m.env.Logger().Warn("Found a stray log of " + tp.String() + " in " + e.dir.Path)
			errs = append(errs, m.remove(tp, e.future, layout.StrayDirSuffix))
		}
	}
	return errors.Join(append(errs, m.settleRivals(keep, assigned))...)
}

// remove gives the folder of a log another name.
func (m *Manager) remove(tp storage.TopicPartition, future bool, suffix string) error {
	m.changes.Lock()
	defer m.changes.Unlock()
	e := m.forget(tp, future)
	if e == nil {
		return nil
	}
	path := filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), suffix))
	if err := e.log.MoveTo(path); err != nil {
		m.fail(e.dir, err)
		return err
	}
	if e.log.CleanedOffset() >= 0 {
		if err := m.writeCleanerPoints(e.dir); err != nil {
			m.fail(e.dir, err)
			return err
		}
	}
	m.env.Logger().Info(fmt.Sprintf("Log for partition %s is renamed to %s and is scheduled for deletion", tp, path))
	if suffix == layout.DeleteDirSuffix {
		m.env.AfterFunc(m.tuned.Load().deleteDelay, func() { m.removeFolder(path) })
	}
	return nil
}

// forget takes a log out of the books; nil if there is none.
func (m *Manager) forget(tp storage.TopicPartition, future bool) *entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	book := m.book(future)
	e := book[tp]
	if e == nil {
		return nil
	}
	m.sorted = nil
	delete(book, tp)
	delete(e.dir.logs, tp)
	delete(m.dirty, e.log)
	for _, f := range offsetFiles {
		if f.name == layout.CleanerCheckpoint && e.log.CleanedOffset() < 0 {
			continue // it never spoke of this log, and may not be written for years
		}
		e.dir.noteStale(f.name, tp)
	}
	return e
}

func (m *Manager) removeFolder(path string) {
	if err := m.fsys.RemoveAll(path); err != nil {
		m.env.Logger().Warn("The folder of a deleted log stays", "dir", path, "err", err)
	}
}
