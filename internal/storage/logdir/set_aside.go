package logdir

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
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
	path  string
	bytes int64
}

// HasSpaceToStartOver reports whether a new copy of a log would leave the disk's reserve free, beside
// the directory's unfinished copies. The size of each old log stands for that of its copy.
func (m *Manager) HasSpaceToStartOver(l *storage.Log) bool {
	if m.HasSetAside(l.TopicID(), l.TopicPartition().Partition) {
		return true // the copy replaces an unfinished one
	}
	dir, needed := filepath.Dir(l.Dir()), l.Size()
	m.mu.Lock()
	for _, other := range m.setAside {
		if filepath.Dir(other.path) == dir {
			needed += other.bytes
		}
	}
	m.mu.Unlock()
	return m.opts.Space.Volume(dir).HasRoomFor(needed)
}

// IsSetAside reports whether a *-stray directory is a log that StartOver has set aside.
func (m *Manager) IsSetAside(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range m.setAside {
		if filepath.Base(l.path) == name {
			return true
		}
	}
	return false
}

// StartOver replaces a partition's log by an empty one in the same log directory, and returns the
// new log. It sets the old log aside until DeleteSetAside. If a log is already set aside, that one
// stays, and the unfinished copy is deleted instead. The caller must ensure that the log is not in
// use. After an error, the partition has no log.
func (m *Manager) StartOver(tp storage.TopicPartition, reason string) (*storage.Log, error) {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	e := m.unregister(tp, currentLog)
	if e == nil {
		return nil, fmt.Errorf("the log of %s is offline: %w", tp, kerr.KafkaStorageError)
	}
	topicID, cfg := e.log.TopicID(), *e.log.Config()
	var l *storage.Log
	err := m.moveAside(e, reason)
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

func (m *Manager) moveAside(e *entry, reason string) error {
	tp, topicID := e.log.TopicPartition(), e.log.TopicID()
	if m.HasSetAside(topicID, tp.Partition) {
		path := filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.DeleteDirSuffix))
		m.events.log(logDeleted, tp, reason, "dir", e.dir.Path, "bytes", e.log.Size())
		defer m.removeLater(path) // on a full disk that is at once, so it must follow the rename
		return e.log.MoveTo(path)
	}
	path := filepath.Join(e.dir.Path, layout.SetAsideDir(tp, topicID))
	if err := e.log.MoveTo(path); err != nil {
		return err
	}
	m.events.log(logSetAside, tp, reason, "dir", path)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setAside[setAsideKey{topicID, tp.Partition}] = setAsideLog{path, e.log.Size()}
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
	key := setAsideKey{topicID, tp.Partition}
	m.mu.Lock()
	path := m.setAside[key].path
	delete(m.setAside, key)
	m.mu.Unlock()
	if path == "" {
		return
	}
	deleted := filepath.Join(filepath.Dir(path), layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.DeleteDirSuffix))
	if err := m.fsys.Rename(path, deleted); err != nil {
		m.env.Logger().Warn("Cannot delete a log that was set aside; remove it to free its space", "dir", path, "error", err)
		return
	}
	m.events.log(logDeleted, tp, reason, "dir", path)
	m.removeLater(deleted)
}

// warnOfOrphanedSetAside warns of the logs that were set aside for a partition which no longer has a
// log here. They stay on disk like any other stray log.
func (m *Manager) warnOfOrphanedSetAside() {
	m.mu.Lock()
	orphans := maps.Clone(m.setAside)
	m.mu.Unlock()
	if len(orphans) == 0 {
		return
	}
	for _, e := range m.all() {
		delete(orphans, setAsideKey{e.log.TopicID(), e.log.TopicPartition().Partition})
	}
	for _, l := range slices.SortedFunc(maps.Values(orphans), func(a, b setAsideLog) int { return strings.Compare(a.path, b.path) }) {
		m.env.Logger().Warn("A log that was set aside has no successor; remove it to free its space", "dir", l.path)
	}
}

// loadSetAside reports whether a *-stray directory is a log that StartOver has set aside, and
// registers it if so.
func (m *Manager) loadSetAside(path string) bool {
	topicID, err := checkpoint.ReadPartitionMetadata(m.fsys, path)
	name, found := strings.CutSuffix(path, fmt.Sprintf(".%x%s", topicID[:], layout.StrayDirSuffix))
	partition, parseErr := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 32)
	if !found || errors.Join(err, parseErr) != nil {
		return false
	}
	l := setAsideLog{path: path}
	files, _ := m.fsys.ReadDir(path) // the size is only an estimate
	for _, f := range files {
		if info, err := m.fsys.Stat(filepath.Join(path, f.Name())); err == nil && strings.HasSuffix(f.Name(), layout.LogSuffix) {
			l.bytes += info.Size()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setAside[setAsideKey{topicID, int32(partition)}] = l
	return true
}
