package logdir

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/cleaner"
	"github.com/ottla-io/ottla/internal/uuid"
)

// CleanerStats describes the work of log compaction.
func (m *Manager) CleanerStats() cleaner.Stats { return m.cleaner.Stats() }

// Usage describes a log directory, with totals instead of a list of its logs.
type Usage struct {
	Path          string
	ID            uuid.UUID
	Err           error // set if it is offline
	Cordoned      bool
	Uncleanable   int   // the number of logs whose compaction has failed
	Logs, ToLoad  int   // the number of open logs, and of logs that are still to be loaded
	Size          int64 // the bytes in its logs
	Total, Usable int64 // the size of its volume and the free space on it, in bytes; -1 if unknown
}

// Usage describes all directories. It is cheaper than Directories, which sorts and lists the logs,
// so it suits callers that ask every second.
func (m *Manager) Usage() []Usage {
	all, anyUncleanable := make([]Usage, len(m.dirs)), len(m.cleaner.Uncleanable()) > 0
	for i, d := range m.dirs {
		u := &all[i]
		*u = Usage{Path: d.Path, ID: d.ID, Err: m.failure(d), Cordoned: m.cordoned(d), Total: -1, Usable: -1}
		if u.Err != nil {
			continue
		}
		if total, usable, err := m.fsys.Usage(d.Path); err == nil {
			u.Total, u.Usable = total, usable
		}
		m.mu.Lock()
		logs := slices.AppendSeq(make([]*storage.Log, 0, len(d.logs)), maps.Values(d.logs))
		m.mu.Unlock()
		u.Logs, u.ToLoad = len(logs), int(d.toLoad.Load())
		for _, l := range logs {
			u.Size += l.Size()
			if anyUncleanable && m.cleaner.FailedOn(l) {
				u.Uncleanable++
			}
		}
	}
	return all
}

// CurrentLogs returns the current logs in no particular order, without future logs.
func (m *Manager) CurrentLogs() []*storage.Log {
	m.mu.Lock()
	defer m.mu.Unlock()
	logs := make([]*storage.Log, 0, len(m.logs))
	for _, e := range m.logs {
		logs = append(logs, e.log)
	}
	return logs
}
