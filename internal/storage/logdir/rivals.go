package logdir

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Two directories may hold logs of one name: one was offline while the topic was recreated, or while the
// replica was reassigned away and back, and the new log went into the other. Only the metadata knows
// which one counts, so the second waits for RenameStrays.

// settleRivals gives each name to one log, and renames the others as strays.
func (m *Manager) settleRivals(keep func(storage.TopicPartition, uuid.UUID) bool, assigned func(storage.TopicPartition) uuid.UUID) error {
	m.mu.Lock()
	rivals := m.rivals
	m.rivals = nil
	m.mu.Unlock()
	var errs []error
	for _, e := range rivals {
		tp := e.log.TopicPartition()
		holder := m.entry(tp)
		if !keep(tp, e.log.TopicID()) || holder != nil && !e.supersedes(holder, assigned(tp)) {
			m.env.Logger().Warn("Found a stray log of " + tp.String() + " in " + e.dir.Path)
			errs = append(errs, e.log.MoveTo(filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.StrayDirSuffix))))
			continue
		}
		if holder != nil {
			m.env.Logger().Warn("Found a stray log of " + tp.String() + " in " + holder.dir.Path)
		}
		errs = append(errs, m.remove(tp, false, layout.StrayDirSuffix), m.add(e.log, e.dir, false))
	}
	return errors.Join(errs...)
}

// supersedes decides between two logs of one partition: by the assigned directory, or else by which
// has the later records.
func (e *entry) supersedes(other *entry, assigned uuid.UUID) bool {
	if e.dir.ID == assigned || other.dir.ID == assigned {
		return e.dir.ID == assigned
	}
	return cmp.Or(cmp.Compare(e.log.LatestEpoch(), other.log.LatestEpoch()), cmp.Compare(e.log.EndOffset(), other.log.EndOffset())) > 0
}
