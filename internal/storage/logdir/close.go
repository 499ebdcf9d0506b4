package logdir

import (
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// closeConcurrency is how many of a directory's logs are closed at once, unless
// num.recovery.threads.per.data.dir is higher. Closing a log mostly waits for a few fsyncs, which
// the disk can batch, so it pays to close many more logs at once than that setting's default.
const closeConcurrency = 32

// Shutdown closes all directories in parallel, and writes their clean-shutdown markers. If a
// directory has an error, or its logs were not all loaded, Shutdown neither writes nor removes its
// marker.
func (m *Manager) Shutdown(brokerEpoch int64) error {
	m.stop()
	m.awaitLoading()
	m.events.flush()
	errs := make([]error, len(m.dirs))
	m.env.Each("close-directory", len(m.dirs), len(m.dirs), func(i int) {
		if d := m.dirs[i]; m.failure(d) == nil {
			errs[i] = m.closeDirectory(d, brokerEpoch)
		}
	})
	for _, d := range m.dirs {
		if m.failure(d) == nil {
			_ = m.fsys.Remove(filepath.Join(d.Path, layout.LockFile))
		}
	}
	m.unlock()
	m.queue.Close(nil)
	return errors.Join(errs...)
}

// closeDirectory closes a directory's logs and writes its checkpoints, and then the clean-shutdown
// marker.
func (m *Manager) closeDirectory(d *directory, brokerEpoch int64) error {
	begin := m.env.Monotonic()
	logs := m.logsIn(d)
	var mu sync.Mutex
	var errs []error
	m.env.Each("close-log", max(closeConcurrency, m.dynamic.Load().recoveryThreads), len(logs), func(i int) {
		if err := logs[i].Close(); err != nil {
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		}
	})
	if err := errors.Join(errs...); err != nil {
		return errors.Join(err, d.journal.Load().Close())
	}
	if err := m.removeJournal(d); err != nil {
		return err
	}
	if !d.loaded.Load() {
		m.env.Logger().Info("Stopped before all logs were loaded", "dir", d.Path)
		return nil
	}
	for _, write := range []func(*directory) error{m.writeRecoveryPoints, m.writeLogStarts, m.writeHighWatermarks, m.writeOutdated} {
		if err := write(d); err != nil {
			return err
		}
	}
	m.env.Logger().Info("Closed logs", "dir", d.Path, "count", len(logs),
		"elapsed", (m.env.Monotonic() - begin).Round(time.Millisecond))
	return checkpoint.WriteCleanShutdown(m.fsys, d.Path, brokerEpoch)
}
