package logdir

import (
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// secure makes durable what the cleaning of everything below offset rests on, markers of transactions behind it among them. What is
// below counts as sound at the next start: a segment from which batches were removed does not say where leader epochs begin, so it
// must not be recovered.
func (m *Manager) secure(e *entry, offset int64) error {
	if err := e.log.Flush(); err != nil {
		return err
	}
	e.dir.checkpoints.Lock() // who is just writing the file has noted it already
	noted := e.log.NotedRecoveryPoint()
	e.dir.checkpoints.Unlock()
	if noted >= offset {
		return nil
	}
	return m.writeRecoveryPoints(e.dir)
}

// writeCleanerPoints notes up to where the logs of a directory are clean.
func (m *Manager) writeCleanerPoints(d *directory) error {
	return m.writeOffsets(d, layout.CleanerCheckpoint, func(l *storage.Log) (int64, bool) {
		offset := l.CleanedOffset()
		return offset, offset >= 0
	})
}

// Uncleanable returns the partitions whose compaction has failed, sorted.
func (m *Manager) Uncleanable() []storage.TopicPartition { return m.cleaner.Uncleanable() }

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

func (h cleanerHost) Secure(l *storage.Log, offset int64) error {
	e := h.m.entry(l.TopicPartition())
	if e == nil || e.log != l {
		return storage.ErrCleaningAborted
	}
	return h.m.secure(e, offset)
}

func (h cleanerHost) Cleaned(l *storage.Log) {
	if e := h.m.entry(l.TopicPartition()); e != nil {
		if err := h.m.writeCleanerPoints(e.dir); err != nil {
			h.m.fail(e.dir, err)
		}
	}
}
