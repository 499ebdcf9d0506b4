package logdir

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

const (
	// FirstCheck is how long after loading each periodic task first runs, unless its interval is
	// shorter. The delay keeps the tasks from competing with startup for the disk.
	FirstCheck = 30 * time.Second
	// epochDelay is how long the write of a changed leader-epoch-checkpoint is delayed. One leader
	// change affects many partitions, and the delay lets a single job write all their files.
	epochDelay = time.Second
)

// startHousekeeping starts the periodic tasks. Each covers all logs, so an idle log costs no timer.
func (m *Manager) startHousekeeping() {
	m.every("kafka-log-retention", m.opts.RetentionCheck, m.deleteOldSegments)
	m.every("kafka-log-flusher", m.opts.FlushCheck, m.flushDue)
	m.every("kafka-recovery-point-checkpoint", m.opts.RecoveryPointInterval, m.onDirectories(m.writeRecoveryPoints))
	m.every("kafka-log-start-offset-checkpoint", m.opts.LogStartInterval, m.onDirectories(m.writeLogStarts))
	m.cleaner.Start()
	m.every("producer-id-expiration", m.opts.ProducerCheck, m.expireProducers)
}

// every runs fn on the Manager's queue at the given interval. An interval above ten years means
// never.
func (m *Manager) every(name string, interval time.Duration, fn func()) {
	if interval <= 0 || interval > 10*365*24*time.Hour {
		return // never
	}
	var runAndReschedule func()
	runAndReschedule = func() {
		fn()
		m.events.flush()
		m.queue.After(interval, name, runAndReschedule)
	}
	first := min(FirstCheck, interval)
	if m.opts.InitialDelay != nil {
		first = *m.opts.InitialDelay
	}
	m.queue.After(first, name, runAndReschedule)
}

// all returns the current logs and then the future logs, each sorted by partition. It returns none
// once the Manager has stopped.
func (m *Manager) all() []*entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return nil
	}
	return m.sortedLocked()
}

// Stopped reports whether Shutdown or Abandon has been called.
func (m *Manager) Stopped() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stopped
}

func (m *Manager) deleteOldSegments() {
	now := env.ExpiryTime(m.env).UnixMilli()
	mayDelete, skipped := m.deletionFilter(), false
	defer func() { m.retryRetentionIf(skipped) }()
	for _, e := range m.all() {
		if !mayDelete(e.dir) {
			skipped = true
			continue
		}
		start := e.log.StartOffset()
		_ = e.log.DeleteOldSegments(now) // on an error, the log takes its directory offline and that is logged
		if notify := m.onRetention.Load(); notify != nil && e.log.StartOffset() != start {
			(*notify)(e.log.TopicPartition())
		}
	}
	m.kept.ApplyRetention()
}

// OnRetention registers fn, which is called without locks whenever retention has raised a log's
// start offset.
func (m *Manager) OnRetention(fn func(storage.TopicPartition)) { m.onRetention.Store(&fn) }

func (m *Manager) expireProducers() {
	now := env.ExpiryTime(m.env).UnixMilli()
	for _, e := range m.all() {
		e.log.ExpireProducers(now)
	}
}

// flushDue flushes the logs whose flush.ms has passed.
func (m *Manager) flushDue() {
	now := m.env.Now().UnixMilli()
	for _, e := range m.all() {
		if e.log.FlushDue(now) {
			_ = e.log.Flush() // on an error, the log takes its directory offline and that is logged
		}
	}
}

// markDirty schedules the write of a log's leader epochs, batched with those of other logs. It is
// called under the log's lock.
func (m *Manager) markDirty(l *storage.Log) {
	m.queue.Post("leader epochs changed", func() {
		m.mu.Lock()
		first := len(m.dirtyEpochs) == 0
		m.dirtyEpochs[l] = struct{}{}
		m.mu.Unlock()
		if first {
			m.queue.After(epochDelay, "write leader epochs", m.flushEpochs)
		}
	})
}

// flushEpochs writes the leader epochs of the logs that markDirty has collected. It does so in a
// background job: after a start, every log has a new epoch, and writing all those files would stall
// the Manager's queue.
func (m *Manager) flushEpochs() {
	m.env.Go("write-leader-epochs", func() {
		m.epochWritesMu.Lock()
		defer m.epochWritesMu.Unlock()
		entries := m.all()
		m.mu.Lock()
		dirty := m.dirtyEpochs
		m.dirtyEpochs = map[*storage.Log]struct{}{}
		m.mu.Unlock()
		for _, e := range entries {
			if _, ok := dirty[e.log]; ok && !m.Stopped() {
				_ = e.log.FlushEpochs() // on an error, the log takes its directory offline
			}
		}
	})
}

// onDirectories returns a task that runs fn for each online directory.
func (m *Manager) onDirectories(fn func(*directory) error) func() {
	return func() {
		for _, d := range m.online() {
			if m.Stopped() {
				return
			}
			if !m.canCheckpoint(d) {
				continue
			}
			if err := fn(d); err != nil {
				m.fail(d, err)
			}
		}
	}
}

// CheckpointHighWatermarks writes the high watermarks of all logs to the checkpoint files. A
// directory whose file cannot be written goes offline.
func (m *Manager) CheckpointHighWatermarks() error {
	m.ReportSummaries() // moves between directories have no other operation that logs their summary soon
	var errs []error
	for _, d := range m.online() {
		if !m.canCheckpoint(d) {
			continue
		}
		if err := m.writeHighWatermarks(d); err != nil {
			m.fail(d, err)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (m *Manager) writeHighWatermarks(d *directory) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	futures := map[*storage.Log]int64{}
	err := m.writeOffsetsLocked(d, layout.HighWatermarkCheckpoint, func(l *storage.Log) (int64, bool) {
		highWatermark := l.HighWatermark()
		if m.Future(l.TopicPartition()) == l {
			futures[l] = highWatermark
		}
		return highWatermark, true
	})
	if err == nil {
		d.listedFutures = futures
	}
	return err
}

func (m *Manager) writeRecoveryPoints(d *directory) error {
	return m.writeOffsets(d, layout.RecoveryPointCheckpoint, func(l *storage.Log) (int64, bool) {
		return l.CheckpointRecoveryPoint(), true
	})
}

// writeLogStarts writes log-start-offset-checkpoint. It leaves out the logs that simply start at
// their first segment.
func (m *Manager) writeLogStarts(d *directory) error {
	m.prepareLogStarts(d)
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	listed := map[storage.TopicPartition]int64{}
	err := m.writeOffsetsLocked(d, layout.LogStartCheckpoint, func(l *storage.Log) (int64, bool) {
		start, isNeeded := l.StartCheckpoint()
		if isNeeded {
			listed[l.TopicPartition()] = start
		}
		return start, isNeeded
	})
	if err != nil {
		d.listedStarts = nil
		return err
	}
	d.listedStarts = listed
	m.opts.Conditions.Clear(condition.DoubtedLogStart, condition.Subject{Directory: d.Path})
	return nil
}

// offsetFiles lists the checkpoint files of a directory.
var offsetFiles = []struct {
	name  string
	write func(*Manager, *directory) error
}{
	{layout.RecoveryPointCheckpoint, (*Manager).writeRecoveryPoints},
	{layout.LogStartCheckpoint, (*Manager).writeLogStarts},
	{layout.HighWatermarkCheckpoint, (*Manager).writeHighWatermarks},
	{layout.CleanerCheckpoint, (*Manager).writeCleanerPoints},
}

// purgeCheckpoints runs before a log is created. It rewrites the checkpoint files that still list a
// deleted log of the same partition. Otherwise, after a crash, the new log would be loaded with the
// deleted log's start offset, high watermark, recovery point and cleaned offset.
func (m *Manager) purgeCheckpoints(d *directory, tp storage.TopicPartition) error {
	for _, f := range offsetFiles {
		if !m.hasStaleEntry(d, f.name, tp) {
			continue
		}
		if err := f.write(m, d); err != nil {
			return err
		}
	}
	return nil
}

// hasStaleEntry reports whether the named checkpoint file may still list a deleted log of tp. If
// the file is being written, it waits for the write to finish.
func (m *Manager) hasStaleEntry(d *directory, name string, tp storage.TopicPartition) bool {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	_, stale := d.staleEntries[name][tp]
	return stale
}

// writeOffsets rewrites the named checkpoint file. offset returns the entry for each of the
// directory's logs, or false to leave a log out.
func (m *Manager) writeOffsets(d *directory, name string, offset func(*storage.Log) (int64, bool)) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	return m.writeOffsetsLocked(d, name, offset)
}

// writeOffsetsLocked is writeOffsets for a caller that holds checkpointMu.
func (m *Manager) writeOffsetsLocked(d *directory, name string, offset func(*storage.Log) (int64, bool)) error {
	m.mu.Lock()
	entries := m.sortedLocked()
	if e := d.arriving; e != nil && d.logs[e.log.TopicPartition()] == nil {
		entries = append(entries, e)
	}
	delete(d.late.outdated, name)
	delete(d.staleEntries, name) // safe before the write, because a failed write takes the directory offline
	m.mu.Unlock()
	d.checkpointBuffer.Reset()
	for _, e := range entries {
		if e.dir != d {
			continue
		}
		if o, ok := offset(e.log); ok {
			d.checkpointBuffer.Add(e.log.TopicPartition(), o)
		}
	}
	// An offline directory has no registered logs, so writing now would erase their entries.
	if err := m.failure(d); err != nil {
		return fmt.Errorf("write %s: the directory is offline: %w", filepath.Join(d.Path, name), err)
	}
	began := m.env.Monotonic()
	defer func() { d.stalls.NoteCheckpoint(m.env.Monotonic() - began) }()
	return d.checkpointBuffer.Write(m.fsys, filepath.Join(d.Path, name))
}
