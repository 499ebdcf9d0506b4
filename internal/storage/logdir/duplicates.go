package logdir

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Two directories can hold a log of the same partition. This happens if one directory is offline
// while the topic is recreated, or while the replica is reassigned away and back, so that a new log
// is created in another directory. Only the metadata says which log is the right one. Loading
// therefore keeps the second log in Manager.duplicates, and RenameStrays decides once the metadata
// is known.

// resolveDuplicates keeps one log of each partition, and renames the others as strays. keep and
// assigned are the arguments of RenameStrays.
func (m *Manager) resolveDuplicates(
	keep func(storage.TopicPartition, uuid.UUID) bool, assigned func(storage.TopicPartition) uuid.UUID,
) error {
	m.mu.Lock()
	duplicates := m.duplicates
	m.duplicates = nil
	m.mu.Unlock()
	var errs []error
	for _, e := range duplicates {
		tp := e.log.TopicPartition()
		current := m.entry(tp)
		if !keep(tp, e.log.TopicID()) || current != nil && !e.supersedes(current, assigned(tp)) {
			path := filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.StrayDirSuffix))
			reason := reasonDuplicate
			if current == nil {
				reason = reasonUnassigned
			}
			m.events.log(strayRenamed, tp, reason, "dir", path)
			errs = append(errs, e.log.MoveTo(path))
			continue
		}
		// The duplicate wins, and replaces the log that was registered first.
		errs = append(errs, m.remove(tp, currentLog, layout.StrayDirSuffix, reasonDuplicate), m.add(e.log, e.dir, currentLog))
	}
	return errors.Join(errs...)
}

// supersedes reports whether e should be kept instead of other, a log of the same partition. The
// log in the assigned directory wins. If neither is there, the log with the later leader epoch
// wins, and then the longer one.
func (e *entry) supersedes(other *entry, assigned uuid.UUID) bool {
	if e.dir.ID == assigned || other.dir.ID == assigned {
		return e.dir.ID == assigned
	}
	return cmp.Or(cmp.Compare(e.log.LatestEpoch(), other.log.LatestEpoch()),
		cmp.Compare(e.log.EndOffset(), other.log.EndOffset())) > 0
}
