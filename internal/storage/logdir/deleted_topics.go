package logdir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A topic's data goes when the broker replays the committed record of its deletion. That the metadata lacks a topic
// proves nothing, because the metadata may be what is wrong. Only the topic id in a log's directory counts, and
// never its name, which another topic may have by now.

// DeleteLogsOf deletes the loaded logs of topics that were deleted while the broker was down. No replica may use them.
func (m *Manager) DeleteLogsOf(deleted map[uuid.UUID]bool) error {
	var errs []error
	for _, e := range m.all() {
		if tp, id := e.log.TopicPartition(), e.log.TopicID(); deleted[id] {
			const reason = "the topic was deleted while this broker was down"
			m.DeleteAsideSegments(tp, id)
			m.DeleteSetAside(tp, id, reason)
			errs = append(errs, m.remove(tp, e.future, layout.DeleteDirSuffix, reason))
		}
	}
	return errors.Join(errs...)
}

// strayListing spares a broker without stray logs a listing of all its logs for each deleted topic.
type strayListing struct {
	renames atomic.Int64 // of directories to stray logs
	// emptyAt is renames+1 as of the start of the last listing that has found no stray log, or 0.
	emptyAt atomic.Int64
}

// noteRename must follow each rename that may make a stray log once the first image has been applied.
func (s *strayListing) noteRename(to string) {
	if strings.HasSuffix(to, layout.StrayDirSuffix) {
		s.renames.Add(1)
	}
}

// NoteStray tells the Manager of a stray log that another package has made, so that it goes with its topic.
func (m *Manager) NoteStray(path string) { m.strays.noteRename(path) }

// DeleteStraysOf deletes the stray logs of deleted topics. It lists the log directories, and so does that in a job.
// A stray log without a topic id stays, such as the records that a failback has set aside.
func (m *Manager) DeleteStraysOf(deleted map[uuid.UUID]bool) {
	if len(deleted) == 0 {
		return
	}
	m.env.Go("delete-stray-logs", func() {
		now, isEmpty := m.strays.renames.Load()+1, true
		if m.strays.emptyAt.Load() == now {
			return
		}
		for _, d := range m.online() {
			entries, err := m.fsys.ReadDir(d.Path) // its logs report a failed directory
			names := layout.Strays(entries)
			isEmpty = isEmpty && err == nil && len(names) == 0
			for _, name := range names {
				m.deleteStrayIf(filepath.Join(d.Path, name), deleted)
			}
		}
		if isEmpty {
			m.strays.emptyAt.Store(now)
		}
	})
}

func (m *Manager) deleteStrayIf(path string, deleted map[uuid.UUID]bool) {
	if id, err := checkpoint.ReadPartitionMetadata(m.fsys, path); err != nil || !deleted[id] {
		return
	}
	if m.Stopped() || m.IsSetAside(filepath.Base(path)) { // the old log of a recopy goes with its replica
		return
	}
	// The topic id goes last, so that a start after a crash can repeat the deletion.
	files, err := m.fsys.ReadDir(path)
	for _, f := range files {
		if f.Name() != layout.PartitionMetadataFile {
			err = errors.Join(err, m.fsys.RemoveAll(filepath.Join(path, f.Name())))
		}
	}
	if err == nil {
		err = m.fsys.RemoveAll(path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.env.Logger().Warn("Cannot delete a stray log of a deleted topic; remove the directory by hand", "dir", path, "error", err)
		return
	}
	m.env.Logger().Info("Deleted a stray log, because its topic was deleted", "dir", path)
}
