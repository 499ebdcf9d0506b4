package logdir

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

const (
	// FirstCheck is when logs are first looked after, so that a start has its disk for itself.
	FirstCheck = 30 * time.Second
	// epochDelay is how long leader-epoch-checkpoint may be behind: many partitions change together.
	epochDelay = time.Second
)

// startHousekeeping begins what is done from time to time: for all logs together, so that a log which nobody uses costs nothing.
func (m *Manager) startHousekeeping() {
	m.every("kafka-log-retention", m.o.RetentionCheck, m.deleteOldSegments)
	m.every("kafka-log-flusher", m.o.FlushCheck, m.flushDue)
	m.every("kafka-recovery-point-checkpoint", m.o.RecoveryPointInterval, m.onDirectories(m.writeRecoveryPoints))
	m.every("kafka-log-start-offset-checkpoint", m.o.LogStartInterval, m.onDirectories(m.writeLogStarts))
	m.cleaner.Start()
	m.every("producer-id-expiration", m.o.ProducerCheck, m.expireProducers)
}

func (m *Manager) every(name string, interval time.Duration, fn func()) {
	if interval <= 0 || interval > 10*365*24*time.Hour {
		return // never
	}
	var again func()
	again = func() {
		fn()
		m.queue.After(interval, name, again)
	}
	first := min(FirstCheck, interval)
	if m.o.InitialDelay != nil {
		first = *m.o.InitialDelay
	}
	m.queue.After(first, name, again)
}

// all are the logs, sorted.
func (m *Manager) all() []*entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ended {
		return nil
	}
	return m.sortedLocked()
}

func (m *Manager) IsEnded() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ended
}

func (m *Manager) deleteOldSegments() {
	now := m.env.Now().UnixMilli()
	for _, e := range m.all() {
		start := e.log.StartOffset()
		_ = e.log.DeleteOldSegments(now) // an error has taken the directory offline
		if notify := m.onRetention.Load(); notify != nil && e.log.StartOffset() != start {
			(*notify)(e.log.TopicPartition())
		}
	}
}

// OnRetention has fn called, without locks, whenever retention has moved the start of a log.
func (m *Manager) OnRetention(fn func(storage.TopicPartition)) { m.onRetention.Store(&fn) }

func (m *Manager) expireProducers() {
	now := m.env.Now().UnixMilli()
	for _, e := range m.all() {
		e.log.ExpireProducers(now)
	}
}

// flushDue flushes the logs whose flush.ms is over.
func (m *Manager) flushDue() {
	now := m.env.Now().UnixMilli()
	for _, e := range m.all() {
		if e.log.FlushDue(now) {
			_ = e.log.Flush() // an error has taken the directory offline
		}
	}
}

// noteDirty has the leader epochs of a log written soon, together with those of others. It is called under the log's lock.
func (m *Manager) noteDirty(l *storage.Log) {
	m.queue.Post("leader epochs changed", func() {
		m.mu.Lock()
		first := len(m.dirty) == 0
		m.dirty[l] = struct{}{}
		m.mu.Unlock()
		if first {
			m.queue.After(epochDelay, "write leader epochs", m.flushEpochs)
		}
	})
}

// flushEpochs writes them beside the queue: after a start there is a file for each log, and others do not wait for all of them.
func (m *Manager) flushEpochs() {
	m.env.Go("write-leader-epochs", func() {
		m.writing.Lock()
		defer m.writing.Unlock()
		entries := m.all()
		m.mu.Lock()
		dirty := m.dirty
		m.dirty = map[*storage.Log]struct{}{}
		m.mu.Unlock()
		for _, e := range entries {
			if _, ok := dirty[e.log]; ok && !m.IsEnded() {
				_ = e.log.FlushEpochs() // an error has taken the directory offline
			}
		}
	})
}

// onDirectories runs a job for each directory that is online.
func (m *Manager) onDirectories(fn func(*directory) error) func() {
	return func() {
		for _, d := range m.online() {
			if m.IsEnded() {
				return
			}
			if err := fn(d); err != nil {
				m.fail(d, err)
			}
		}
	}
}

// CheckpointHighWatermarks writes the high watermarks of all logs into the directories' checkpoints. A directory that cannot be written to
// goes offline.
func (m *Manager) CheckpointHighWatermarks() error {
	var errs []error
	for _, d := range m.online() {
		if err := m.writeHighWatermarks(d); err != nil {
			m.fail(d, err)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (m *Manager) writeHighWatermarks(d *directory) error {
	return m.writeOffsets(d, layout.HighWatermarkCheckpoint, func(l *storage.Log) (int64, bool) { return l.HighWatermark(), true })
}

func (m *Manager) writeRecoveryPoints(d *directory) error {
	return m.writeOffsets(d, layout.RecoveryPointCheckpoint, func(l *storage.Log) (int64, bool) { return l.NoteRecoveryPoint(), true })
}

// writeLogStarts notes starts that cannot be seen from the segments.
func (m *Manager) writeLogStarts(d *directory) error {
	return m.writeOffsets(d, layout.LogStartCheckpoint, (*storage.Log).StartCheckpoint)
}

// offsetFiles are the checkpoints of a directory.
var offsetFiles = []struct {
	name  string
	write func(*Manager, *directory) error
}{
	{layout.RecoveryPointCheckpoint, (*Manager).writeRecoveryPoints}, {layout.LogStartCheckpoint, (*Manager).writeLogStarts},
	{layout.HighWatermarkCheckpoint, (*Manager).writeHighWatermarks}, {layout.CleanerCheckpoint, (*Manager).writeCleanerPoints},
}

// forgetPast makes sure before a log is made that no checkpoint speaks of one that had its name: after a crash the new log would seem to
// begin, to be committed, durable or clean where that one was.
func (m *Manager) forgetPast(d *directory, tp storage.TopicPartition) error {
	for _, f := range offsetFiles {
		if !m.speaksOf(d, f.name, tp) {
			continue
		}
		if err := f.write(m, d); err != nil {
			return err
		}
	}
	return nil
}

// speaksOf says whether a checkpoint may have an offset of a log that is gone. It waits for whoever is writing the file.
func (m *Manager) speaksOf(d *directory, name string, tp storage.TopicPartition) bool {
	d.checkpoints.Lock()
	defer d.checkpoints.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	_, stale := d.stale[name][tp]
	return stale
}

// writeOffsets writes a checkpoint. It says nothing more of logs that are not there any more.
func (m *Manager) writeOffsets(d *directory, name string, offset func(*storage.Log) (int64, bool)) error {
	d.checkpoints.Lock()
	defer d.checkpoints.Unlock()
	m.mu.Lock()
	entries := m.sortedLocked()
	delete(d.stale, name) // one whose file cannot be written is of no use any more
	m.mu.Unlock()
	d.offsets.Reset()
	for _, e := range entries {
		if e.dir != d {
			continue
		}
		if o, ok := offset(e.log); ok {
			d.offsets.Add(e.log.TopicPartition(), o)
		}
	}
	if err := m.failure(d); err != nil { // the logs are gone, but not for good
		return fmt.Errorf("write %s: the directory is offline: %w", filepath.Join(d.Path, name), err)
	}
	return d.offsets.Write(m.fsys, filepath.Join(d.Path, name))
}
