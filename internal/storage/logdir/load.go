package logdir

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Load opens the logs in all directories, as a job of its own, and calls done: with nil if at least one directory can be used. From
// then on the directories are looked after.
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

// load loads all directories at the same time, and of each of them as many logs as the settings say.
func (m *Manager) load() error {
	m.loading.Lock()
	defer m.loading.Unlock()
	begin := m.env.Monotonic()
	paths := make([]string, len(m.dirs))
	for i, d := range m.dirs {
		paths[i] = d.Path
	}
	m.env.Logger().Info("Loading logs from log dirs [" + strings.Join(paths, ", ") + "]")
	loads := make([]directoryLoad, len(m.dirs))
	m.env.Each("load-directory", len(m.dirs), len(m.dirs), func(i int) {
		ld := &loads[i]
		ld.m, ld.d = m, m.dirs[i]
		if m.failure(ld.d) != nil {
			return
		}
		if ld.err = ld.run(); ld.err != nil && !errors.Is(ld.err, errEnded) {
			m.env.Logger().Error("Error while loading log dir "+ld.d.Path, "err", ld.err)
			m.offline(ld.d, ld.err)
		}
	})
	var errs []error
	var unclean []string
	loaded := 0
	for i := range loads {
		ld := &loads[i]
		if errors.Is(ld.err, errDuplicate) || errors.Is(ld.err, errEnded) {
			return ld.err
		}
		if !ld.clean && len(ld.folders) > 0 {
			unclean = append(unclean, ld.d.Path)
		}
		errs = append(errs, ld.err)
		loaded += int(ld.loaded.Load())
	}
	if len(m.online()) == 0 {
		return errors.Join(append([]error{errors.New("no log directory can be used")}, errs...)...)
	}
	suffix := ""
	if len(unclean) > 0 {
		suffix = " (unclean log dirs = [" + strings.Join(unclean, ", ") + "])"
	}
	m.env.Logger().Info(fmt.Sprintf("Loaded %d logs in %dms%s", loaded, (m.env.Monotonic() - begin).Milliseconds(), suffix))
	return nil
}

// errEnded says that the node was told to end while it loaded logs.
var errEnded = errors.New("shut down before all logs were loaded")

// directoryLoad is a directory whose logs are being opened.
type directoryLoad struct {
	m       *Manager
	d       *directory
	clean   bool
	offsets checkpointed
	folders []string
	loaded  atomic.Int32 // logs
	looked  atomic.Int32 // folders

	mu        sync.Mutex
	err       error          // the first; who finds it set begins nothing more
	unsettled []*storage.Log // recovered, and not flushed since
}

// checkpointed are the offsets of a directory's checkpoints.
type checkpointed struct {
	recovery, start, high, cleaned map[storage.TopicPartition]int64
}

func (c *checkpointed) byFile() map[string]*map[storage.TopicPartition]int64 {
	return map[string]*map[storage.TopicPartition]int64{
		layout.RecoveryPointCheckpoint: &c.recovery, layout.LogStartCheckpoint: &c.start, layout.HighWatermarkCheckpoint: &c.high, layout.CleanerCheckpoint: &c.cleaned,
	}
}

// run opens all logs of the directory.
func (ld *directoryLoad) run() error {
	m, d := ld.m, ld.d
	entries, err := m.fsys.ReadDir(d.Path)
	if err != nil {
		return fmt.Errorf("list %s: %w", d.Path, err)
	}
	if _, ld.clean, err = checkpoint.ReadCleanShutdown(m.fsys, d.Path); err != nil {
		return err
	}
	if ld.offsets, err = m.readCheckpoints(d); err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() && e.Name() != layout.MetadataDir {
			ld.folders = append(ld.folders, e.Name())
		}
	}
	switch {
	case len(ld.folders) == 0:
		m.env.Logger().Info("No logs found to be loaded in " + d.Path)
	case ld.clean:
		m.env.Logger().Info(fmt.Sprintf("Skipping recovery of %d logs from %s since clean shutdown file was found", len(ld.folders), d.Path))
	default:
		m.env.Logger().Info(fmt.Sprintf("Recovering %d logs from %s since no clean shutdown file was found", len(ld.folders), d.Path))
	}
	d.toLoad.Store(int32(len(ld.folders)))
	m.env.Each("load-log", max(1, m.tuned.Load().recoveryThreads), len(ld.folders), func(i int) {
		if ld.failure() == nil && !m.IsEnded() {
			ld.open(ld.folders[i])
			d.toLoad.Add(-1)
		}
	})
	if err := ld.failure(); err != nil {
		return err
	}
	if m.IsEnded() {
		return errEnded
	}
	ld.noteStale()
	if err := ld.checkLostRecords(); err != nil {
		return err
	}
	if err := m.writeRecoveryPoints(d); err != nil {
		return err
	}
	if err := checkpoint.RemoveCleanShutdown(m.fsys, d.Path); err != nil {
		return err
	}
	d.loaded.Store(true)
	m.settleLater(ld.unsettled)
	return nil
}

// noteStale takes note of logs that the checkpoints speak of and that are not there: the last life ended before they were written again.
func (ld *directoryLoad) noteStale() {
	m, d := ld.m, ld.d
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, offsets := range ld.offsets.byFile() {
		for tp := range *offsets {
			if d.logs[tp] == nil {
				d.noteStale(name, tp)
			}
		}
	}
}

func (ld *directoryLoad) failure() error {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	return ld.err
}

// open opens the log in a folder and says how far the whole has come.
func (ld *directoryLoad) open(name string) {
	log := ld.m.env.Logger()
	begin := ld.m.env.Monotonic()
	l, err := ld.openFolder(name)
	progress := fmt.Sprintf("in %dms (%d/%d completed in %s)", (ld.m.env.Monotonic() - begin).Milliseconds(), ld.looked.Add(1), len(ld.folders), ld.d.Path)
	level := slog.LevelInfo
	if ld.clean {
		level = slog.LevelDebug // it took no time
	}
	switch {
	case err != nil:
		log.Info("Error while loading logs in "+filepath.Join(ld.d.Path, name)+" "+progress, "err", err)
		ld.mu.Lock()
		defer ld.mu.Unlock()
		if ld.err == nil {
			ld.err = err
		}
	case l != nil:
		ld.loaded.Add(1)
		log.Log(context.Background(), level, fmt.Sprintf("Completed load of log %s with %d segments, local-log-start-offset %d and log-end-offset %d %s",
			l.TopicPartition(), len(l.Segments()), l.StartOffset(), l.EndOffset(), progress))
	}
}

// readCheckpoints reads what is known of the logs. A recovery or start point that cannot be read is as if it had not been written.
func (m *Manager) readCheckpoints(d *directory) (checkpointed, error) {
	var out checkpointed
	for name, into := range out.byFile() {
		offsets, err := checkpoint.ReadOffsets(m.fsys, filepath.Join(d.Path, name))
		if err != nil {
			m.env.Logger().Warn("Error reading a checkpoint; its offsets count as 0", "err", err)
			offsets = nil
		}
		maps.DeleteFunc(offsets, func(tp storage.TopicPartition, offset int64) bool {
			if offset < 0 {
				m.env.Logger().Warn("An offset in a checkpoint cannot be, and counts as 0", "file", filepath.Join(d.Path, name), "partition", tp, "offset", offset)
			}
			return offset < 0
		})
		*into = offsets
	}
	return out, nil
}

// openFolder opens the log in a folder, or does away with a folder that is on its way out; nil if there is no log in it.
func (ld *directoryLoad) openFolder(name string) (*storage.Log, error) {
	m, path := ld.m, filepath.Join(ld.d.Path, name)
	switch {
	case strings.HasSuffix(name, layout.DeleteDirSuffix):
		m.env.AfterFunc(m.tuned.Load().deleteDelay, func() { m.removeFolder(path) })
		return nil, nil
	case strings.HasSuffix(name, layout.StrayDirSuffix):
		m.env.Logger().Warn("Ignoring stray partition folder " + path)
		return nil, nil
	}
	tp, future, ok := layout.ParseLogDir(name)
	if !ok {
		return nil, nil // not a partition; Kafka leaves such folders alone, too
	}
	topicID, err := checkpoint.ReadPartitionMetadata(m.fsys, path)
	if err != nil {
		return nil, err
	}
	start, startKnown := ld.offsets.start[tp]
	cleaned, compacted := ld.offsets.cleaned[tp]
	l, err := m.openLog(ld.d, storage.LogOptions{
		Compacted: compacted, Dir: path, TopicPartition: tp, TopicID: topicID, Config: m.logConfig(m.o.Settings(tp.Topic)).AsProvisional(),
		Clean: ld.clean, RecoveryPoint: ld.offsets.recovery[tp], StartOffset: start, StartKnown: startKnown,
	})
	if err != nil {
		return nil, err
	}
	l.SetHighWatermark(max(l.StartOffset(), ld.offsets.high[tp]))
	if compacted {
		l.SetCleanedOffset(cleaned)
	}
	switch {
	case ld.clean:
	case l.NeedsSettling():
		if err := l.Settle(); err != nil {
			return nil, errors.Join(err, l.CloseFiles())
		}
	default:
		ld.mu.Lock()
		ld.unsettled = append(ld.unsettled, l)
		ld.mu.Unlock()
	}
	if future {
		return l, ld.addFuture(l)
	}
	return l, m.add(l, ld.d, false)
}

// settlePause is how long nothing is settled after a log was, as a multiple of what that took: others need the disk.
const settlePause = 4

// settleLater does that for many logs, one after the other, when the start is over: a stop in order has less to do then.
func (m *Manager) settleLater(logs []*storage.Log) {
	var after func(pause time.Duration)
	after = func(pause time.Duration) {
		if len(logs) == 0 {
			return
		}
		m.queue.After(pause, "settle a recovered log", func() {
			m.env.Go("settle-recovered-log", func() {
				if m.IsEnded() {
					return
				}
				begin := m.env.Monotonic()
				_ = logs[0].Settle() // an error has taken the directory offline
				logs = logs[1:]
				after(settlePause * (m.env.Monotonic() - begin))
			})
		})
	}
	after(FirstCheck)
}
