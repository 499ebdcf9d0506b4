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

// OpenRequest is the log of a partition that is to be there.
type OpenRequest struct {
	storage.TopicPartition
	TopicID   uuid.UUID
	Directory uuid.UUID // where it is made; one that is not online: where the fewest are
	Settings  config.Topic
}

// Opened is what became of a Wanted.
type Opened struct {
	Log *storage.Log
	Err error
}

// madeAtOnce is how many logs are made at the same time. Each waits for a few syncs, which a disk does at once for all who wait.
const madeAtOnce = 32

// Open is OpenAll for one partition.
func (m *Manager) Open(tp storage.TopicPartition, topicID, dirID uuid.UUID, settings config.Topic) (*storage.Log, error) {
	o := m.OpenAll([]OpenRequest{{tp, topicID, dirID, settings}})
	return o[0].Log, o[0].Err
}

// OpenAll returns the logs of partitions, each of another, in their order. It makes those that are not there: in the directory that is named, or
// else in the one with the fewest logs. High watermarks are those last noted. Errors: InconsistentTopicID if a log of another topic id is in the
// way; KafkaStorageError, also where the log may be in a directory that is offline.
func (m *Manager) OpenAll(wanted []OpenRequest) []Opened {
	m.changes.Lock()
	defer m.changes.Unlock()
	opened, dirs := make([]Opened, len(wanted)), make([]*directory, len(wanted))
	chosen := map[*directory]int{}
	for i := range wanted {
		w, o := &wanted[i], &opened[i]
		if storage.TierUnavailable(w.Settings) {
			o.Err = fmt.Errorf("open log of %s: %w: %w", w, kerr.KafkaStorageError, storage.ErrTiered)
			continue
		}
		if e := m.entry(w.TopicPartition); e != nil {
			o.Log, o.Err = e.log, m.reopen(e, w.TopicID, m.logConfig(w.Settings))
			continue
		}
		if dirs[i], o.Err = m.choose(w.TopicPartition, w.Directory, chosen); o.Err != nil {
			o.Err = fmt.Errorf("create log of %s: %w: %w", w, kerr.KafkaStorageError, o.Err)
		}
		chosen[dirs[i]]++
	}
	// Which directory a log gets does not depend on which is made first.
	m.env.Each("make-log", madeAtOnce, len(wanted), func(i int) {
		if dirs[i] != nil {
			opened[i] = m.make(dirs[i], &wanted[i])
		}
	})
	return opened
}

// make makes a log in a directory.
func (m *Manager) make(dir *directory, w *OpenRequest) Opened {
	l, err := m.create(dir, w.String(), w.TopicPartition, w.TopicID, m.logConfig(w.Settings))
	if err == nil {
		err = m.add(l, dir, false)
	}
	if err != nil {
		m.fail(dir, err)
		return Opened{Err: fmt.Errorf("create log of %s in %s: %w: %w", w, dir.Path, kerr.KafkaStorageError, err)}
	}
	m.env.Logger().Info(fmt.Sprintf("Created log for partition %s in %s", w, filepath.Join(dir.Path, w.String())))
	return Opened{Log: l}
}

// reopen gives a log that is there to its topic.
func (m *Manager) reopen(e *entry, topicID uuid.UUID, cfg storage.LogConfig) error {
	have := e.log.TopicID()
	if have.IsZero() && !topicID.IsZero() {
		if err := e.log.Adopt(topicID); err != nil {
			return err
		}
		have = topicID
	}
	if have != topicID {
		return fmt.Errorf("the log of %s in %s is of topic id %s, not %s: %w", e.log.TopicPartition(), e.dir.Path, have, topicID, kerr.InconsistentTopicId)
	}
	e.log.Claim(cfg)
	if future := m.Future(e.log.TopicPartition()); future != nil {
		future.Claim(cfg)
	}
	return nil
}

// choose finds a directory for a new log. Where one is named that is not online, while others are offline, the log may be there: an
// empty one in its place could become the leader, and what was committed would be gone. What was asked for with Prefer counts more. chosen is
// how many logs are about to be made in each directory.
func (m *Manager) choose(tp storage.TopicPartition, id uuid.UUID, chosen map[*directory]int) (*directory, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	preferred := m.preferred[tp]
	delete(m.preferred, tp)
	for _, d := range m.dirs {
		if d.Path == preferred && d.err == nil && !m.ended {
			return d, nil
		}
	}
	var best, cordoned *directory
	offline := 0
	for _, d := range m.dirs {
		switch {
		case d.err != nil || m.ended:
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
		return nil, fmt.Errorf("it may be in a log directory that is offline: directory %s is not among those that are online", id)
	case best == nil && cordoned == nil:
		return nil, errors.New("no log directory is online")
	case best == nil: // the controller had placed the replica here before it heard that all are cordoned
		return cordoned, nil
	}
	return best, nil
}

// create makes a log in a new folder.
func (m *Manager) create(dir *directory, name string, tp storage.TopicPartition, topicID uuid.UUID, cfg storage.LogConfig) (*storage.Log, error) {
	if err := m.forgetPast(dir, tp); err != nil {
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
	// This syncs the folder: a log does not lose its first segment, and have others.
	if err := l.Adopt(topicID); err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	return l, nil
}

// openLog opens a log that tells the Manager of what happens to it.
func (m *Manager) openLog(dir *directory, o storage.LogOptions) (*storage.Log, error) {
	o.Files, o.OnFailure, o.OnDirty, o.OnRetreat = m.files, m.failed(dir), m.noteDirty, m.retreated(dir)
	o.FlushTimes, o.ReadErrors, o.Producers = &m.FlushTimes, &m.ReadErrors, m.o.Producers
	return storage.OpenLog(m.env, o)
}

// errDuplicate says that two directories have a log of the same partition.
var errDuplicate = errors.New("duplicate log directories")

// add makes a log findable. A log that is not taken is closed.
func (m *Manager) add(l *storage.Log, dir *directory, future bool) error {
	m.mu.Lock()
	book := m.book(future)
	other, err := book[l.TopicPartition()], dir.err
	if other == nil && err == nil {
		book[l.TopicPartition()], dir.logs[l.TopicPartition()] = &entry{log: l, dir: dir, future: future}, l
		m.sorted = nil
	}
	if other != nil && err == nil && !future {
		if !l.IsRival(other.log) {
			m.lostRecords.Store(true) // whichever log stays, it may lack records that the other has
		}
		m.rivals = append(m.rivals, &entry{log: l, dir: dir})
		m.mu.Unlock()
		return nil
	}
	m.mu.Unlock()
	if other != nil {
		err = fmt.Errorf("%w for %s are found in both %s and %s: a crash during a move between directories left both; one of them has to be removed",
			errDuplicate, l.TopicPartition(), filepath.Join(other.dir.Path, l.TopicPartition().String()), l.Dir())
	}
	if err != nil {
		err = errors.Join(err, l.CloseFiles())
	}
	return err
}
