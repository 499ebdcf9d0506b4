package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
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
	results := m.OpenAll([]OpenRequest{{tp, topicID, dirID, settings}})
	return results[0].Log, results[0].Err
}

// OpenAll returns the log for each request, in the same order. The requests must name distinct
// partitions. A log that was loaded from disk is given its topic's settings, and has its
// checkpointed high watermark. A missing log is created in the assigned directory or, without an
// assignment, in the directory with the fewest logs.
//
// Errors: INCONSISTENT_TOPIC_ID if the existing log has another topic id. KAFKA_STORAGE_ERROR after
// a disk error, if the log may be in an offline directory, or if its name is taken (names.go).
func (m *Manager) OpenAll(requests []OpenRequest) []OpenResult {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	results, dirs := make([]OpenResult, len(requests)), make([]*directory, len(requests))
	plannedLogs := map[*directory]int{}
	for i := range requests {
		request, result := &requests[i], &results[i]
		if storage.TierUnavailable(request.Settings) {
			result.Err = fmt.Errorf("open log of %s: %w: %w", request, kerr.KafkaStorageError, storage.ErrTiered)
			continue
		}
		if e := m.entry(request.TopicPartition); e != nil {
			result.Log, result.Err = e.log, m.adoptLoaded(e, request.TopicID, m.logConfig(request.Settings))
			continue
		}
		dirs[i], result.Err = m.chooseDirectory(request.TopicPartition, request.Directory, plannedLogs)
		if result.Err != nil {
			result.Err = fmt.Errorf("create log of %s: %w: %w", request, kerr.KafkaStorageError, result.Err)
		}
		plannedLogs[dirs[i]]++
	}
	// Only the creation runs in parallel. The directories were chosen one by one above, so the
	// placement is deterministic.
	m.env.Each("make-log", createConcurrency, len(requests), func(i int) {
		if dirs[i] != nil {
			results[i] = m.createAndAdd(dirs[i], &requests[i])
		}
	})
	return results
}

// createAndAdd creates a partition's log in dir and registers it.
func (m *Manager) createAndAdd(dir *directory, request *OpenRequest) OpenResult {
	l, err := m.create(dir, request.String(), request.TopicPartition, request.TopicID, m.logConfig(request.Settings))
	if err == nil {
		err = m.add(l, dir, currentLog)
	}
	if err != nil {
		return OpenResult{Err: m.creationFailed(dir, request.TopicPartition, err)}
	}
	m.env.Logger().Debug("Created log", "partition", request.TopicPartition, "dir", dir.Path)
	return OpenResult{Log: l}
}

// adoptLoaded checks that a loaded log belongs to the topic with the given id, and gives it the
// topic's settings. A log without a topic id is given this one.
func (m *Manager) adoptLoaded(e *entry, topicID uuid.UUID, cfg storage.LogConfig) error {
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

// chooseDirectory picks the directory for a new log. In order of preference, that is the directory
// set with Prefer, the assigned directory, and the directory with the fewest logs. plannedLogs
// counts the logs that are about to be created in each directory.
//
// It fails if the assigned directory is not among the online ones while some directory is offline.
// The partition's records may be in that offline directory, and an empty log in their place could
// become leader and lose committed records.
func (m *Manager) chooseDirectory(
	tp storage.TopicPartition, assigned uuid.UUID, plannedLogs map[*directory]int,
) (*directory, error) {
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
		case d.ID == assigned && !assigned.Reserved():
			return d, nil
		case d.Cordoned:
			cordoned = cmp.Or(cordoned, d)
		case best == nil || len(d.logs)+plannedLogs[d] < len(best.logs)+plannedLogs[best]:
			best = d
		}
	}
	switch {
	case offline > 0 && offline < len(m.dirs) && assigned != uuid.DirUnassigned:
		return nil, fmt.Errorf("its assigned directory %s is not online, and may hold its records", assigned)
	case best == nil && cordoned == nil:
		return nil, errors.New("no log directory is online")
	case best == nil:
		// Every online directory is cordoned. Use one anyway, because the controller placed the
		// replica here before it learned of that.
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
	if err := m.makeSubdir(dir, path, tp, topicID); err != nil {
		return nil, err
	}
	if err := m.fsys.SyncDir(dir.Path); err != nil {
		return nil, err
	}
	l, err := m.openLog(dir, storage.LogOptions{Dir: path, TopicPartition: tp, TopicID: topicID, Config: cfg, Clean: true})
	if err != nil || topicID.IsZero() {
		return l, err
	}
	// Writing the topic id also syncs the directory. That makes the first segment durable, so a
	// crash cannot lose it while keeping later segments.
	if err := l.AssignTopicID(topicID); err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	return l, nil
}

// openLog opens a log with the Manager's callbacks and shared state.
func (m *Manager) openLog(dir *directory, o storage.LogOptions) (*storage.Log, error) {
	o.OnFailure, o.OnCheckpointsStale = m.failureCallback(dir), m.checkpointCallback(dir)
	tp := o.TopicPartition
	o.DurableStart = func(atLeast int64) (int64, error) { return m.durableStart(dir, tp, atLeast) }
	o.Files, o.OnDirty, o.Stalls = m.files, m.markDirty, dir.stalls
	o.Recent = &m.recent
	o.FlushTimes, o.ReadErrors, o.Producers = &m.FlushTimes, &m.ReadErrors, m.opts.Producers
	o.OnRemoval, o.OnDamage = m.events.removal, m.reportDamage
	o.OnKeptFile = func(path string) { m.kept.Note(path, "") }
	o.Space = m.opts.Space.Volume(dir.Path)
	o.CheckStart = m.opts.CheckStarts
	if _, future, ok := layout.ParseLogDir(filepath.Base(o.Dir)); ok && !future { // the log counts in elections
		o.KeepEmptyEpoch, o.Ends = true, m.opts.Ends
	}
	l, err := storage.OpenLog(m.env, o)
	if err == nil {
		l.UseJournal(dir.journal.Load())
		m.watchAsideSegments(dir, l)
	}
	return l, err
}

// OnDamage registers the LogOptions.OnDamage of all logs.
func (m *Manager) OnDamage(fn func(l *storage.Log, base int64) bool) { m.onDamage.Store(&fn) }

func (m *Manager) reportDamage(l *storage.Log, base int64) bool {
	fn := m.onDamage.Load()
	return fn != nil && (*fn)(l, base)
}

// errDuplicate reports that two directories hold a future log of the same partition.
var errDuplicate = errors.New("duplicate log directories")

// add registers a log, or closes it if that fails. A second current log of the same partition is
// kept in m.duplicates, and a second future log fails with errDuplicate.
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
			m.lostRecords.Store(true) // the log that is kept may lack records that the other one has
		}
		m.duplicates = append(m.duplicates, &entry{log: l, dir: dir})
		m.mu.Unlock()
		return nil
	}
	m.mu.Unlock()
	if l.HasKeptFiles() {
		m.kept.Note(l.Dir(), "")
	}
	if other != nil {
		err = fmt.Errorf("%w of %s in %s and %s, left by a crash during a move",
			errDuplicate, l.TopicPartition(), other.log.Dir(), l.Dir())
	}
	if err != nil {
		err = errors.Join(err, l.CloseFiles())
	}
	return err
}
