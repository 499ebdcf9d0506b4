package logdir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// A log that is set aside still counts: repairs read it, and it takes the place of an unfinished copy
// whose source is gone. This file opens such a log and brings it back.

// OpenSetAside opens the log that is set aside for the current log l. It returns nil if there is none.
// The result is for reading only, and the caller closes it at a shutdown.
func (m *Manager) OpenSetAside(l *storage.Log) (*storage.Log, error) {
	key := setAsideKey{l.TopicID(), l.TopicPartition().Partition}
	m.mu.Lock()
	old := m.setAside[key]
	m.mu.Unlock()
	if old.path == "" || old.log != nil && !old.log.Unusable() {
		return old.log, nil
	}
	o := storage.LogOptions{Dir: old.path, TopicPartition: l.TopicPartition(), TopicID: l.TopicID(), Config: *l.Config(), Compacted: true}
	var err error
	if old.log == nil {
		old.log, err = m.openWithoutCheckpoints(old.dir, o)
	} else {
		old.log, err = m.reopen(old.dir, old.log, o)
	}
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setAside[key] = old
	return old.log, nil
}

// reopen opens a log that this process has closed cleanly.
func (m *Manager) reopen(d *directory, closed *storage.Log, o storage.LogOptions) (*storage.Log, error) {
	o.Clean, o.RecoveryPoint, o.StartOffset = true, closed.EndOffset(), closed.StartOffset()
	l, err := m.openLog(d, o)
	if err == nil {
		l.SetHighWatermark(min(closed.HighWatermark(), l.EndOffset()))
	}
	return l, err
}

// openWithoutCheckpoints opens a log that an earlier process has set aside, and that the directory's
// checkpoints no longer list. It recovers only the last segment, because recovery would cut the log at
// the damage for which it may have been set aside. The first leader epoch gives the log start offset.
func (m *Manager) openWithoutCheckpoints(d *directory, o storage.LogOptions) (*storage.Log, error) {
	files, err := m.fsys.ReadDir(o.Dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if base, ok := layout.ParseOffsetName(f.Name(), layout.LogSuffix); ok {
			o.RecoveryPoint = max(o.RecoveryPoint, base)
		}
	}
	start := int64(0)
	if epochs, err := checkpoint.OpenLeaderEpochs(m.fsys, filepath.Join(o.Dir, layout.LeaderEpochFile)); err == nil && epochs.Latest() >= 0 {
		start = epochs.All()[0].Start
	}
	l, err := m.openLog(d, o)
	if err != nil {
		return nil, err
	}
	if start = min(start, l.EndOffset()); startsWithEpochBelow(l, start) {
		l.SetHighWatermark(start)
		err = l.AdvanceStartFor(start, reasonDeletedEarlier)
	}
	if err = errors.Join(err, l.FlushRecovered()); err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	l.SetHighWatermark(max(l.HighWatermark(), min(l.CompactionHistory().GapsTo, l.EndOffset()))) // only committed records are compacted
	return l, nil
}

const reasonDeletedEarlier = "they were deleted before the old log was restored"

// startsWithEpochBelow reports whether the first batch of a log starts below offset and has a leader
// epoch. Messages without one may precede the first epoch although they were never deleted.
func startsWithEpochBelow(l *storage.Log, offset int64) bool {
	region, err := l.Read(l.StartOffset(), 1, true, l.EndOffset())
	if err != nil {
		return false
	}
	defer region.Release()
	b, err := region.Bytes()
	if err != nil {
		return false
	}
	first, _, err := record.NextStored(b)
	return err == nil && first.LeaderEpoch() >= 0 && max(first.BaseOffset(), l.StartOffset()) < offset
}

// RestoreSetAside makes the log that OpenSetAside has opened the current log again, and returns it. It
// deletes the unfinished copy or, with keepCopy, leaves it as a stray log. The caller must ensure that
// neither log is in use, and that no future log is in the old log's directory. After an error, the
// partition has no log.
func (m *Manager) RestoreSetAside(tp storage.TopicPartition, keepCopy bool, reason string) (*storage.Log, error) {
	m.changesMu.Lock()
	defer m.changesMu.Unlock()
	unfinished := m.unregister(tp, currentLog)
	if unfinished == nil {
		return nil, fmt.Errorf("the log of %s is offline: %w", tp, kerr.KafkaStorageError)
	}
	suffix := layout.DeleteDirSuffix
	if keepCopy {
		suffix = layout.StrayDirSuffix
	}
	old := m.takeSetAside(tp, unfinished.log.TopicID())
	failed := func(d *directory, err error) (*storage.Log, error) {
		m.fail(d, errors.Join(err, old.log.CloseFiles()))
		return nil, fmt.Errorf("restore the old log of %s: %w: %w", tp, kerr.KafkaStorageError, err)
	}
	// The copy has the later deletions, and the later high watermark as far as it reaches.
	end := old.log.EndOffset()
	old.log.Configure(*unfinished.log.Config())
	old.log.SetHighWatermark(max(old.log.HighWatermark(), min(unfinished.log.HighWatermark(), end)))
	if start := min(unfinished.log.StartOffset(), end); start > old.log.StartOffset() {
		if err := old.log.AdvanceStartFor(start, reasonDeletedEarlier); err != nil {
			return failed(old.dir, errors.Join(err, unfinished.log.CloseFiles()))
		}
	}
	if err := m.retire(unfinished, suffix, reason); err != nil {
		return failed(unfinished.dir, err)
	}
	defer m.kept.Note(old.path, "")
	l, err := m.reinstate(old)
	if err != nil {
		return failed(old.dir, err)
	}
	m.env.Logger().Warn("Restored the old log of a replica in place of its unfinished copy",
		"partition", tp, "logEndOffset", end, "copyEndOffset", unfinished.log.EndOffset(), "reason", reason)
	return l, nil
}

// reinstate gives a log that is set aside its regular name. The checkpoints list it first: without its
// recovery point, a crash would cut it at any damage, and without its start offset, deleted records
// would return.
func (m *Manager) reinstate(old setAsideLog) (*storage.Log, error) {
	tp := old.log.TopicPartition()
	err := errors.Join(old.log.Close(), m.add(old.log, old.dir, currentLog))
	for _, f := range offsetFiles {
		if err == nil {
			err = f.write(m, old.dir)
		}
	}
	path := filepath.Join(old.dir.Path, tp.String())
	if err == nil {
		err = old.log.MoveTo(path)
	}
	if err != nil {
		return nil, err
	}
	l, err := m.reopen(old.dir, old.log, storage.LogOptions{
		Dir: path, TopicPartition: tp, TopicID: old.log.TopicID(), Config: *old.log.Config(), Compacted: true,
	})
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	if err = old.dir.err; err == nil { // in one step, so that no checkpoint lacks the partition
		m.logs[tp], old.dir.logs[tp], m.sorted = &entry{log: l, dir: old.dir}, l, nil
	}
	m.mu.Unlock()
	if err != nil {
		return nil, errors.Join(err, l.CloseFiles())
	}
	return l, nil
}
