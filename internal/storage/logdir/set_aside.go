package logdir

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/kept"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A follower that must copy its partition again sets the old log aside until the new copy is
// complete. The old log's directory is named like a stray log, which Kafka ignores. It has the
// topic id in place of the random id of other strays, and a later start recognizes it by that.

// setAsideKey identifies the partition of a log that is set aside. It does not use the topic's name,
// which may have been shortened in the name of the directory.
type setAsideKey struct {
	topicID   uuid.UUID
	partition int32
}

type setAsideLog struct {
	path string
	dir  *directory
	// copyBytes is the expected size of the new copy. It is 0 for a log that was found at the start.
	copyBytes int64
	// log is the log at path, closed until OpenSetAside. It is nil for one that was found at the start.
	log *storage.Log
}

// HasSpaceToStartOver reports whether a new copy of a log, of the given size, would leave the disk's
// reserve free once the directory's other copies have finished too.
func (m *Manager) HasSpaceToStartOver(l *storage.Log, copyBytes int64) bool {
	if m.HasSetAside(l.TopicID(), l.TopicPartition().Partition) {
		return true // the copy replaces an unfinished one
	}
	dir := filepath.Dir(l.Dir())
	m.mu.Lock()
	for _, other := range m.setAside {
		if filepath.Dir(other.path) == dir {
			copyBytes += other.copyBytes
		}
	}
	m.mu.Unlock()
	return m.opts.Space.Volume(dir).HasRoomFor(copyBytes)
}

// StartOver replaces a partition's log by an empty one in the same log directory, and returns the
// new log. It sets the old log aside until DeleteSetAside. If a log is already set aside, that one
// stays, and the unfinished copy is deleted instead. The caller must ensure that the log is not in
// use. copyBytes is the expected size of the new copy. After an error, the partition has no log.
func (m *Manager) StartOver(tp storage.TopicPartition, copyBytes int64, reason string) (*storage.Log, error) {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	e := m.unregister(tp, currentLog)
	if e == nil {
		return nil, fmt.Errorf("the log of %s is offline: %w", tp, kerr.KafkaStorageError)
	}
	topicID, cfg := e.log.TopicID(), *e.log.Config()
	var l *storage.Log
	err := m.moveAside(e, copyBytes, reason)
	if err == nil {
		l, err = m.create(e.dir, tp.String(), tp, topicID, cfg)
	}
	if err == nil {
		err = m.add(l, e.dir, currentLog)
	}
	if err != nil {
		m.fail(e.dir, err)
		return nil, fmt.Errorf("replace the log of %s: %w: %w", tp, kerr.KafkaStorageError, err)
	}
	return l, nil
}

func (m *Manager) moveAside(e *entry, copyBytes int64, reason string) error {
	tp, topicID := e.log.TopicPartition(), e.log.TopicID()
	if m.HasSetAside(topicID, tp.Partition) {
		return m.retire(e, layout.DeleteDirSuffix, reason)
	}
	path := filepath.Join(e.dir.Path, layout.MarkedDir(tp, topicID, layout.StrayDirSuffix))
	defer m.noteRename(path, reason)
	if err := e.log.Close(); err != nil {
		return err
	}
	if err := e.log.MoveTo(path); err != nil {
		return err
	}
	m.events.log(logSetAside, tp, reason, "dir", path)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setAside[setAsideKey{topicID, tp.Partition}] = setAsideLog{path: path, dir: e.dir, copyBytes: copyBytes, log: e.log}
	return nil
}

// retire renames the directory of an unregistered log with the suffix of a deleted or a stray log.
func (m *Manager) retire(e *entry, suffix, reason string) error {
	tp := e.log.TopicPartition()
	path := filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), suffix))
	defer m.noteRename(path, reason)
	if err := e.log.MoveTo(path); err != nil {
		return err
	}
	if suffix == layout.StrayDirSuffix {
		m.events.log(strayRenamed, tp, reason, "dir", path)
		return nil
	}
	m.events.log(logDeleted, tp, reason, "dir", e.dir.Path, "bytes", e.log.Size())
	m.removeLater(path)
	return nil
}

// HasSetAside reports whether StartOver has set aside a log of the partition that still exists.
func (m *Manager) HasSetAside(topicID uuid.UUID, partition int32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.setAside[setAsideKey{topicID, partition}].path != ""
}

// DeleteSetAside deletes the log that StartOver has set aside, if there is one.
func (m *Manager) DeleteSetAside(tp storage.TopicPartition, topicID uuid.UUID, reason string) {
	if path := m.releaseSetAside(tp, topicID, layout.DeleteDirSuffix, reason); path != "" {
		m.events.log(logDeleted, tp, reason, "dir", path)
		m.removeLater(path)
	}
}

// KeepSetAside turns the log that StartOver has set aside into a stray log.
func (m *Manager) KeepSetAside(tp storage.TopicPartition, topicID uuid.UUID, reason string) {
	if path := m.releaseSetAside(tp, topicID, layout.StrayDirSuffix, reason); path != "" {
		m.events.log(strayRenamed, tp, reason, "dir", path)
	}
}

// releaseSetAside forgets a log that is set aside, and durably renames it with the given suffix. It
// returns the new path, or "" if there is no such log or its directory has failed.
func (m *Manager) releaseSetAside(tp storage.TopicPartition, topicID uuid.UUID, suffix, reason string) string {
	old := m.takeSetAside(tp, topicID)
	if old.path == "" {
		return ""
	}
	if old.log != nil {
		_ = old.log.CloseFiles() // it has only been read
	}
	name := layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), suffix)
	path := filepath.Join(old.dir.Path, name)
	defer m.kept.Note(path, reason)
	if err := errors.Join(m.fsys.Rename(old.path, path), m.fsys.SyncDir(old.dir.Path)); err != nil {
		m.fail(old.dir, err)
		return ""
	}
	return path
}

func (m *Manager) takeSetAside(tp storage.TopicPartition, topicID uuid.UUID) setAsideLog {
	key := setAsideKey{topicID, tp.Partition}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.setAside[key]
	delete(m.setAside, key)
	return old
}

// keepOrphanedSetAside turns the logs that were set aside into stray logs, if the broker no longer hosts their
// partitions. keep is the argument of RenameStrays.
func (m *Manager) keepOrphanedSetAside(keep func(storage.TopicPartition, uuid.UUID) bool) {
	m.mu.Lock()
	logs := slices.SortedFunc(maps.Values(m.setAside), func(a, b setAsideLog) int { return strings.Compare(a.path, b.path) })
	m.mu.Unlock()
	for _, l := range logs {
		item := kept.NameStray(m.fsys, l.path)
		if name, ok := m.topicName(item.TopicID); ok {
			item.Partition.Topic = name // the directory may have only its start
		}
		if item.Kind == kept.OldLog && !keep(item.Partition, item.TopicID) {
			m.KeepSetAside(item.Partition, item.TopicID, reasonUnassigned)
		}
	}
}

// loadSetAside reports whether a *-stray directory is a log that StartOver has set aside, and
// registers it if so.
func (m *Manager) loadSetAside(path string) bool {
	item := kept.NameStray(m.fsys, path)
	if item.Kind != kept.OldLog {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setAside[setAsideKey{item.TopicID, item.Partition.Partition}] = setAsideLog{path: path, dir: m.directoryAt(filepath.Dir(path))}
	return true
}
