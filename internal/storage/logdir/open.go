package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// OpenRequest names a log for OpenAll.
type OpenRequest struct {
	storage.TopicPartition
	TopicID   uuid.UUID
	Directory uuid.UUID // where to create it; if unassigned, the directory with the fewest logs
	Settings  config.Topic
}

// OpenResult is OpenAll's result for one log.
type OpenResult struct {
	Log *storage.Log
	Err error
}

// createConcurrency is how many logs are created at once. Each waits for a few fsyncs, which the
// disk can batch.
const createConcurrency = 32

// Open is OpenAll for one partition.
func (m *Manager) Open(tp storage.TopicPartition, topicID, dirID uuid.UUID, settings config.Topic) (*storage.Log, error) {
	o := m.OpenAll([]OpenRequest{{tp, topicID, dirID, settings}})
	return o[0].Log, o[0].Err
}

// OpenAll returns the logs of distinct partitions, in order, with their checkpointed high
// watermarks. It creates missing logs in the assigned directory, or else in the one with the fewest
// logs.
//
// Errors: INCONSISTENT_TOPIC_ID if the existing log has another topic id; KAFKA_STORAGE_ERROR, also
// if the log may be in an offline directory.
func (m *Manager) OpenAll(requests []OpenRequest) []OpenResult {
	m.changes.Lock()
	defer m.changes.Unlock()
	results, dirs := make([]OpenResult, len(requests)), make([]*directory, len(requests))
	chosen := map[*directory]int{}
	for i := range requests {
		w, o := &requests[i], &results[i]
		if storage.TierUnavailable(w.Settings) {
			o.Err = fmt.Errorf("open log of %s: %w: %w", w, kerr.KafkaStorageError, storage.ErrTiered)
			continue
		}
		if e := m.entry(w.TopicPartition); e != nil {
			o.Log, o.Err = e.log, m.reopen(e, w.TopicID, m.logConfig(w.Settings))
			continue
		}
		dirs[i], o.Err = m.chooseDirectory(w.TopicPartition, w.Directory, chosen)
		if o.Err != nil {
			o.Err = fmt.Errorf("create log of %s: %w: %w", w, kerr.KafkaStorageError, o.Err)
		}
		chosen[dirs[i]]++
	}
	// The directories were chosen above, so the placement does not depend on scheduling.
	m.env.Each("make-log", createConcurrency, len(requests), func(i int) {
		if dirs[i] != nil {
			results[i] = m.createAndAdd(dirs[i], &requests[i])
		}
	})
	return results
}

// createAndAdd creates a partition's log in dir and registers it.
func (m *Manager) createAndAdd(dir *directory, w *OpenRequest) OpenResult {
	l, err := m.create(dir, w.String(), w.TopicPartition, w.TopicID, m.logConfig(w.Settings))
	if err == nil {
		err = m.add(l, dir, false)
	}
	if err != nil {
		m.fail(dir, err)
		return OpenResult{Err: fmt.Errorf("create log of %s in %s: %w: %w", w, dir.Path, kerr.KafkaStorageError, err)}
	}
	m.env.Logger().Debug("Created log", "partition", w.TopicPartition, "dir", dir.Path)
	return OpenResult{Log: l}
}

// reopen gives a loaded log its topic's id and settings.
func (m *Manager) reopen(e *entry, topicID uuid.UUID, cfg storage.LogConfig) error {
	current := e.log.TopicID()
	if current.IsZero() && !topicID.IsZero() {
		if err := e.log.AssignTopicID(topicID); err != nil {
			return err
		}
		current = topicID
	}
	if current != topicID {
		return fmt.Errorf("the log of %s in %s has topic id %s, not %s: %w",
			e.log.TopicPartition(), e.dir.Path, current, topicID, kerr.InconsistentTopicId)
	}
	e.log.Claim(cfg)
	if future := m.Future(e.log.TopicPartition()); future != nil {
		future.Claim(cfg)
	}
	return nil
}

// chooseDirectory picks the directory for a new log; a choice made with Prefer comes first. If the
// assigned directory is not online while some directory is offline, the log may be there, and this
// fails: an empty replacement could become leader and lose committed records. chosen counts the
// logs about to be created in each directory.
func (m *Manager) chooseDirectory(tp storage.TopicPartition, id uuid.UUID, chosen map[*directory]int) (*directory, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	preferred := m.preferred[tp]
	delete(m.preferred, tp)
	for _, d := range m.dirs {
		if d.Path == preferred && d.err == nil && !m.stopped {
			return d, nil
		}
	}
	var best, cordoned *directory
	offline := 0
	for _, d := range m.dirs {
		switch {
		case d.err != nil || m.stopped:
			offline++
		case d.ID == id && !id.Reserved():
			return d, nil
		case d.Cordoned:
			cordoned = cmp.Or(cordoned, d)
		case best == nil || len(d.logs)+chosen[d] < len(best.logs)+chosen[best]:
			best = d
		}
	}
	switch {
	case offline > 0 && offline < len(m.dirs) && id != uuid.DirUnassigned:
		return nil, fmt.Errorf("its assigned directory %s is not online, and may hold its records", id)
	case best == nil && cordoned == nil:
		return nil, errors.New("no log directory is online")
	case best == nil: // the controller placed the replica before it learned of the cordon
		return cordoned, nil
	}
	return best, nil
}

// create creates an empty log in a new subdirectory of dir.
func (m *Manager) create(
	dir *directory, name string, tp storage.TopicPartition, topicID uuid.UUID, cfg storage.LogConfig,
) (*storage.Log, error) {
	if err := m.purgeCheckpoints(dir, tp); err != nil {
		return nil, err
	}
	path := filepath.Join(dir.Path, name)
	if err := m.fsys.Mkdir(path, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if err := m.fsys.SyncDir(dir.Path); err != nil {
		return nil, err
	}
	l, err := m.openLog(dir, storage.LogOptions{Dir: path, TopicPartition: tp, TopicID: topicID, Config: cfg, Clean: true})
	if err != nil || topicID.IsZero() {
		return l, err
	}
	// This also syncs the directory, so a crash cannot lose the first segment and keep later ones.
	if err := l.AssignTopicID(topicID); err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	return l, nil
}

// openLog opens a log with the Manager's callbacks and shared state.
func (m *Manager) openLog(dir *directory, o storage.LogOptions) (*storage.Log, error) {
	o.OnFailure, o.OnCheckpointsStale = m.failureCallback(dir), m.checkpointCallback(dir)
	o.Files, o.OnDirty = m.files, m.markDirty
	o.FlushTimes, o.ReadErrors, o.Producers = &m.FlushTimes, &m.ReadErrors, m.o.Producers
	o.OnRemoval = m.events.removal
	return storage.OpenLog(m.env, o)
}

// errDuplicate reports that two directories hold a future log of the same partition.
var errDuplicate = errors.New("duplicate log directories")

// add registers a log. If that fails, it closes the log.
func (m *Manager) add(l *storage.Log, dir *directory, future bool) error {
	m.mu.Lock()
	byPartition := m.entries(future)
	other, err := byPartition[l.TopicPartition()], dir.err
	if other == nil && err == nil {
		byPartition[l.TopicPartition()], dir.logs[l.TopicPartition()] = &entry{log: l, dir: dir, future: future}, l
		m.sorted = nil
	}
	if other != nil && err == nil && !future {
		if !l.HasOtherTopicID(other.log) {
			m.lostRecords.Store(true) // the log that stays may lack records that the other has
		}
		m.duplicates = append(m.duplicates, &entry{log: l, dir: dir})
		m.mu.Unlock()
		return nil
	}
	m.mu.Unlock()
	if other != nil {
		err = fmt.Errorf("%w of %s in %s and %s, left by a crash during a move; remove one of them",
			errDuplicate, l.TopicPartition(), filepath.Join(other.dir.Path, l.TopicPartition().String()), l.Dir())
	}
	if err != nil {
		err = errors.Join(err, l.CloseFiles())
	}
	return err
}
