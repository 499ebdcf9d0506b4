package logdir

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Two directories can hold a log of the same partition: one directory was offline while the topic
// was recreated, or while the replica was reassigned away and back, and the new log went to the
// other. Only the metadata knows which log counts, so the second one waits for RenameStrays.

// resolveDuplicates keeps one log of each partition, and renames the others as strays.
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
		errs = append(errs, m.remove(tp, false, layout.StrayDirSuffix, reasonDuplicate), m.add(e.log, e.dir, false))
	}
	return errors.Join(errs...)
}

// supersedes decides between two logs of one partition: by the assigned directory, or else by which
// has the later records.
func (e *entry) supersedes(other *entry, assigned uuid.UUID) bool {
	if e.dir.ID == assigned || other.dir.ID == assigned {
		return e.dir.ID == assigned
	}
	return cmp.Or(cmp.Compare(e.log.LatestEpoch(), other.log.LatestEpoch()),
		cmp.Compare(e.log.EndOffset(), other.log.EndOffset())) > 0
}
