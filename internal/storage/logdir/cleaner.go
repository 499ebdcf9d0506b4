package logdir

import (
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// prepareCleaning runs before a flushed log is compacted below offset. It makes sure that the
// checkpointed recovery point is at or above offset. Recovery must never replay a compacted
// segment, because such a segment no longer shows where leader epochs start.
func (m *Manager) prepareCleaning(e *entry, offset int64) error {
	// The log reports its checkpointed recovery point as soon as a write of the file begins. Take
	// the lock to wait until any such write has finished.
	e.dir.checkpointMu.Lock()
	checkpointed := e.log.CheckpointedRecoveryPoint()
	e.dir.checkpointMu.Unlock()
	if checkpointed >= offset {
		return nil
	}
	return m.writeRecoveryPoints(e.dir)
}

// writeCleanerPoints writes cleaner-offset-checkpoint.
func (m *Manager) writeCleanerPoints(d *directory) error {
	return m.writeOffsets(d, layout.CleanerCheckpoint, func(l *storage.Log) (int64, bool) {
		offset := l.CleanedOffset()
		return offset, offset >= 0
	})
}

// Uncleanable returns the partitions whose compaction has failed, sorted.
func (m *Manager) Uncleanable() []storage.TopicPartition { return m.cleaner.Uncleanable() }

// RetryCleaning resumes the compaction of a log whose damage has been repaired.
func (m *Manager) RetryCleaning(l *storage.Log) { m.cleaner.Retry(l) }

// CleanerThreads returns the number of running cleaner threads.
func (m *Manager) CleanerThreads() int { return m.cleaner.Threads() }

// cleanerHost gives the cleaner the Manager's logs.
type cleanerHost struct{ m *Manager }

func (h cleanerHost) Logs() []*storage.Log {
	entries := h.m.all()
	logs := make([]*storage.Log, len(entries))
	for i, e := range entries {
		logs[i] = e.log
	}
	return logs
}

func (h cleanerHost) CompactionFilter() func(*storage.Log) bool {
	mayDeleteIn := h.m.deletionFilter()
	return func(l *storage.Log) bool {
		e := h.m.entry(l.TopicPartition())
		return e == nil || mayDeleteIn(e.dir)
	}
}

func (h cleanerHost) PrepareCleaning(l *storage.Log, offset int64) error {
	e := h.m.entry(l.TopicPartition())
	if e == nil || e.log != l {
		return storage.ErrCleaningAborted
	}
	return h.m.prepareCleaning(e, offset)
}

func (h cleanerHost) Cleaned(l *storage.Log) {
	if e := h.m.entry(l.TopicPartition()); e != nil {
		h.m.checkpointLater(e.dir, layout.CleanerCheckpoint)
		e.dir.hasNewPasses.Store(true)
	}
}

func (h cleanerHost) Idle() {
	h.m.onDirectories(func(d *directory) error {
		if !d.hasNewPasses.Swap(false) {
			return nil
		}
		return h.m.writeCleanerPoints(d)
	})()
}
