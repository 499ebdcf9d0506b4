package logdir

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Load opens the logs of all directories in a background job, starts the periodic tasks, and calls
// done. The error is nil if at least one directory is usable.
func (m *Manager) Load(done func(error)) {
	m.env.Go("load-logs", func() {
		if err := m.load(); err != nil {
			done(err)
			return
		}
		m.startHousekeeping()
		done(nil)
	})
}

// load loads all directories in parallel, each with num.recovery.threads.per.data.dir jobs.
func (m *Manager) load() error {
	m.loadingMu.Lock()
	defer m.loadingMu.Unlock()
	begin := m.env.Monotonic()
	paths := make([]string, len(m.dirs))
	for i, d := range m.dirs {
		paths[i] = d.Path
	}
	loads := make([]directoryLoad, len(m.dirs))
	for i, d := range m.dirs {
		loads[i].m, loads[i].d = m, d
	}
	inEach := func(name string, step func(*directoryLoad) error) {
		m.env.Each(name, len(loads), len(loads), func(i int) {
			if ld := &loads[i]; m.failure(ld.d) == nil {
				if ld.err = step(ld); ld.err != nil && !errors.Is(ld.err, errStopped) {
					m.takeOffline(ld.d, ld.err)
				}
			}
		})
	}
	// All journals are replayed before any log is loaded, because a log may have been moved by hand.
	inEach("list-directory", (*directoryLoad).list)
	if mayHaveCrashed(loads) {
		inEach("find-journal-markers", (*directoryLoad).findMarkers)
	}
	inEach("replay-journal", func(ld *directoryLoad) error { return ld.replayJournal(loads) })
	inEach("load-directory", func(ld *directoryLoad) error { return ld.run(loads) })
	var errs []error
	var uncleanDirs []string
	loaded := 0
	for i := range loads {
		ld := &loads[i]
		if errors.Is(ld.err, errDuplicate) || errors.Is(ld.err, errStopped) {
			return ld.err
		}
		if !ld.clean && len(ld.subdirs) > 0 {
			uncleanDirs = append(uncleanDirs, ld.d.Path)
		}
		errs = append(errs, ld.err)
		loaded += int(ld.loaded.Load())
	}
	if len(m.online()) == 0 {
		return errors.Join(append([]error{errors.New("no directory in log.dirs could be loaded")}, errs...)...)
	}
	m.followsCrash.Store(len(uncleanDirs) > 0)
	m.env.Logger().Info("Loaded logs", "count", loaded, "dirs", paths, "recoveredDirs", len(uncleanDirs),
		"elapsed", (m.env.Monotonic() - begin).Round(time.Millisecond))
	return nil
}

// errStopped reports a shutdown during loading.
var errStopped = errors.New("shut down before all logs were loaded")

// directoryLoad is the state of loading one directory.
type directoryLoad struct {
	m       *Manager
	d       *directory
	clean   bool // the directory has a clean-shutdown marker
	offsets checkpointedOffsets
	subdirs []string

	hasJournal bool
	replayed   bool             // the journal has been replayed, as far as it is intact
	markers    []journal.Marker // of the directory's logs
	synced     []string         // see journal.Report.Synced

	loaded  atomic.Int32 // the number of logs that have been opened
	visited atomic.Int32 // the number of subdirectories that have been looked at, with or without a log
	strays  atomic.Int32 // the number of *-stray subdirectories

	unconfirmedCleaned atomic.Int32 // the number of entries of cleaner-offset-checkpoint that their logs do not confirm

	mu           sync.Mutex
	err          error          // the first error; no further log is opened after it
	unflushed    []*storage.Log // recovered logs that still need a flush
	lastProgress time.Duration  // when progress was last logged
}

// checkpointedOffsets holds the offsets from a directory's four checkpoint files.
type checkpointedOffsets struct {
	recoveryPoints, logStarts, highWatermarks, cleanedOffsets map[storage.TopicPartition]int64
}

// byFile maps the name of each checkpoint file to the field that holds its offsets.
func (c *checkpointedOffsets) byFile() map[string]*map[storage.TopicPartition]int64 {
	return map[string]*map[storage.TopicPartition]int64{
		layout.RecoveryPointCheckpoint: &c.recoveryPoints, layout.LogStartCheckpoint: &c.logStarts,
		layout.HighWatermarkCheckpoint: &c.highWatermarks, layout.CleanerCheckpoint: &c.cleanedOffsets,
	}
}

// list reads the directory's entries and checkpoints.
func (ld *directoryLoad) list() error {
	m, d := ld.m, ld.d
	entries, err := m.fsys.ReadDir(d.Path)
	if err != nil {
		return fmt.Errorf("list the logs: %w", err)
	}
	if _, ld.clean, err = checkpoint.ReadCleanShutdown(m.fsys, d.Path); err != nil {
		return err
	}
	if ld.offsets, err = m.readCheckpoints(d); err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() && e.Name() != layout.MetadataDir {
			ld.subdirs = append(ld.subdirs, e.Name())
		} else if layout.IsKeptJournal(e.Name()) {
			ld.noteKeptJournal(e.Name())
		}
	}
	ld.hasJournal = slices.ContainsFunc(entries, isJournal)
	return nil
}

// run opens all logs of the directory, which is one of all.
func (ld *directoryLoad) run(all []directoryLoad) error {
	m, d := ld.m, ld.d
	ld.reportMissingJournals(all)
	if len(ld.subdirs) > 0 && !ld.clean {
		m.env.Logger().Info("Recovering logs after an unclean shutdown", "dir", d.Path, "count", len(ld.subdirs))
	}
	ld.lastProgress = m.env.Monotonic()
	d.toLoad.Store(int32(len(ld.subdirs)))
	m.env.Each("load-log", max(1, m.dynamic.Load().recoveryThreads), len(ld.subdirs), func(i int) {
		if ld.failure() == nil && !m.Stopped() {
			ld.open(ld.subdirs[i])
			d.toLoad.Add(-1)
		}
	})
	if err := ld.failure(); err != nil {
		return err
	}
	if m.Stopped() {
		return errStopped
	}
	if n := ld.strays.Load(); n > 0 {
		m.env.Logger().Warn("Log directory holds stray logs; they may be the last copies of their records, and ottla explain problems says when retention deletes them",
			"dir", d.Path, "count", n)
	}
	ld.markStale()
	m.reportRejectedStarts(d)
	if err := ld.checkLostRecords(); err != nil {
		return err
	}
	if err := m.writeRecoveryPoints(d); err != nil {
		return err
	}
	if n := ld.unconfirmedCleaned.Load(); n > 0 {
		m.env.Logger().Info("Compacting logs again that do not confirm cleaner-offset-checkpoint, as after Kafka or a restored copy",
			"dir", d.Path, "count", n)
		if err := m.writeCleanerPoints(d); err != nil {
			return err
		}
	}
	if err := checkpoint.RemoveCleanShutdown(m.fsys, d.Path); err != nil {
		return err
	}
	d.loaded.Store(true)
	if err := m.startJournal(d); err != nil {
		return err
	}
	m.flushRecoveredLater(ld.unflushed)
	return nil
}

// markStale notes the checkpoint entries that have no log, because the log was deleted before the
// last shutdown. They must be purged before a new log of the same partition is created.
func (ld *directoryLoad) markStale() {
	m, d := ld.m, ld.d
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, offsets := range ld.offsets.byFile() {
		for tp := range *offsets {
			if d.logs[tp] == nil {
				d.markStale(name, tp)
			}
		}
	}
}

func (ld *directoryLoad) failure() error {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	return ld.err
}

// progressInterval is how often a slow load reports its progress.
const progressInterval = 10 * time.Second

// open opens the log in one subdirectory.
func (ld *directoryLoad) open(name string) {
	logger := ld.m.env.Logger()
	l, err := ld.openSubdir(name)
	done, now := ld.visited.Add(1), ld.m.env.Monotonic()
	if err == nil && l != nil {
		ld.loaded.Add(1)
		logger.Debug("Loaded log", "partition", l.TopicPartition(), "dir", ld.d.Path, "segments", len(l.Segments()),
			"logStartOffset", l.StartOffset(), "logEndOffset", l.EndOffset())
	}
	ld.mu.Lock()
	defer ld.mu.Unlock()
	if ld.err == nil {
		ld.err = err
	}
	if now-ld.lastProgress >= progressInterval {
		ld.lastProgress = now
		logger.Info("Still loading logs", "dir", ld.d.Path, "done", done, "count", len(ld.subdirs))
	}
}

// readCheckpoints reads a directory's checkpoint files. An unreadable file or a negative offset
// counts as missing.
func (m *Manager) readCheckpoints(d *directory) (checkpointedOffsets, error) {
	var out checkpointedOffsets
	for name, into := range out.byFile() {
		offsets, err := checkpoint.ReadOffsets(m.fsys, filepath.Join(d.Path, name))
		if err != nil {
			m.env.Logger().Warn("Ignoring an unreadable checkpoint; its offsets count as 0", "error", err)
			offsets = nil
		}
		maps.DeleteFunc(offsets, func(tp storage.TopicPartition, offset int64) bool {
			if offset < 0 {
				m.env.Logger().Warn("Ignoring a negative offset in a checkpoint",
					"file", filepath.Join(d.Path, name), "partition", tp, "offset", offset)
			}
			return offset < 0
		})
		*into = offsets
	}
	return out, nil
}

// openSubdir opens the log in a subdirectory, or schedules the removal of a deleted one. It returns
// nil if there is no log to open.
func (ld *directoryLoad) openSubdir(name string) (*storage.Log, error) {
	m, path := ld.m, filepath.Join(ld.d.Path, name)
	switch {
	case strings.HasSuffix(name, layout.DeleteDirSuffix):
		m.removeLater(path)
		return nil, nil
	case strings.HasSuffix(name, layout.StrayDirSuffix) && m.loadSetAside(path):
		return nil, nil
	case strings.HasSuffix(name, layout.StrayDirSuffix):
		m.env.Logger().Debug("Skipping stray log", "dir", path)
		ld.strays.Add(1)
		return nil, nil
	}
	tp, future, ok := layout.ParseLogDir(name)
	if !ok {
		return nil, nil // not a partition; Kafka ignores such directories too
	}
	topicID, err := checkpoint.ReadPartitionMetadata(m.fsys, path)
	if err != nil {
		return nil, err
	}
	start, startKnown := ld.offsets.logStarts[tp]
	cleaned, compacted := ld.offsets.cleanedOffsets[tp]
	l, err := m.openLog(ld.d, storage.LogOptions{
		Compacted: compacted, Dir: path, TopicPartition: tp, TopicID: topicID,
		Config: m.logConfig(m.opts.Settings(tp.Topic)).AsProvisional(),
		Clean:  ld.clean, RecoveryPoint: ld.offsets.recoveryPoints[tp], StartOffset: start, StartKnown: startKnown,
	})
	if err != nil {
		return nil, err
	}
	l.SetHighWatermark(max(l.StartOffset(), ld.offsets.highWatermarks[tp]))
	isConfirmed, err := l.CompareCleanerCheckpoint(cleaned)
	if err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	if !isConfirmed {
		ld.unconfirmedCleaned.Add(1)
	}
	if err := ld.settle(l); err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	if future {
		return l, ld.addFuture(l)
	}
	return l, m.add(l, ld.d, currentLog)
}

// settle does the fsyncs that a loaded log needs before it is served, and leaves the others to flushRecoveredLater.
func (ld *directoryLoad) settle(l *storage.Log) error {
	if l.NeedsFlushAfterRecovery() {
		return l.FlushRecovered()
	}
	if !ld.clean || l.HasUnsyncedMarks() {
		ld.mu.Lock()
		ld.unflushed = append(ld.unflushed, l)
		ld.mu.Unlock()
	}
	return l.SyncRecoveredRecords(ld.synced)
}

// flushPauseFactor is the pause after flushing a recovered log, as a multiple of that flush's
// duration. The pauses leave most of the disk's time to client requests.
const flushPauseFactor = 4

// flushRecoveredLater flushes recovered logs one by one in the background, so that a clean shutdown
// has less to do.
func (m *Manager) flushRecoveredLater(logs []*storage.Log) {
	var flushNextAfter func(pause time.Duration)
	flushNextAfter = func(pause time.Duration) {
		if len(logs) == 0 {
			return
		}
		m.queue.After(pause, "settle a recovered log", func() {
			m.env.Go("settle-recovered-log", func() {
				if m.Stopped() {
					return
				}
				begin := m.env.Monotonic()
				_ = logs[0].FlushRecovered() // on an error, the log takes its directory offline
				logs = logs[1:]
				flushNextAfter(flushPauseFactor * (m.env.Monotonic() - begin))
			})
		})
	}
	flushNextAfter(FirstCheck)
}
