package logdir

import (
	"errors"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Two directories may have logs of one name that are of different topics: one was offline when the topic was deleted and made again, and the new
// log went into the other. Which of them counts only the metadata knows, so the second one waits for RenameStrays.

// settleRivals gives those their names that are wanted, and puts the others aside.
func (m *Manager) settleRivals(keep func(storage.TopicPartition, uuid.UUID) bool) error {
	m.mu.Lock()
	rivals := m.rivals
	m.rivals = nil
	m.mu.Unlock()
	var errs []error
	for _, e := range rivals {
		tp := e.log.TopicPartition()
		if keep(tp, e.log.TopicID()) {
			errs = append(errs, m.add(e.log, e.dir, false))
			continue
		}
		m.env.Logger().Warn("Found a stray log of " + tp.String() + " in " + e.dir.Path)
		errs = append(errs, e.log.MoveTo(filepath.Join(e.dir.Path, layout.MarkedDir(tp, uuid.Draw(m.env.Rand().Read), layout.StrayDirSuffix))))
	}
	return errors.Join(errs...)
}
