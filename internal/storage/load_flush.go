package storage

import (
	"slices"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// This file has the fsyncs between a log's recovery and its first use. A node waits for those of all its logs, so they
// leave out what the next recovery would rebuild: the indexes and the producer state of the recovered segments.

// removeJournalMarkers runs once their journal has been replayed. The fsync keeps them out of a later stray log.
func (ld *loader) removeJournalMarkers(names []string) error {
	if len(names) == 0 {
		return nil
	}
	if err := ld.l.unlinkFiles(names); err != nil {
		return err
	}
	ld.l.flushing.dirChanges++
	ld.l.loaded.hadJournalMarker = true
	return ld.l.syncDir()
}

// NeedsFlushAfterRecovery reports whether a recovered log needs FlushRecovered before the first append. Any other
// needs SyncRecoveredRecords.
//
// A flush is needed if recovery has removed data, because a crash could otherwise bring that data
// back among new appends. It is also needed if flush.messages asks for an fsync of several segments.
func (l *Log) NeedsFlushAfterRecovery() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isOnlyActive := slices.Equal(l.flushing.unsynced, []*segment.Segment{l.views.published.active()})
	return l.loaded.recoveryRemovedData || (l.owesRecoveredRecords() && !isOnlyActive)
}

// owesRecoveredRecords reports whether flush.messages asks for an fsync. The log may not know its topic's own value yet,
// but a journal marker shows it.
func (l *Log) owesRecoveredRecords() bool { return l.NeedsFlush() || l.loaded.hadJournalMarker }

// SyncRecoveredRecords makes the records of the active segment durable, if flush.messages asks for that. Without it,
// they are as durable as they were before the start. synced has the sorted paths of segments that a replay of the journal
// has fsynced. An error fails the log.
func (l *Log) SyncRecoveredRecords(synced []string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.owesRecoveredRecords() {
		return nil
	}
	v := l.views.published
	if _, isSynced := slices.BinarySearch(synced, v.active().Path(layout.LogSuffix)); !isSynced {
		if err := v.active().SyncRecords(); err != nil {
			return l.failOnError(err)
		}
	}
	if !l.loaded.hadJournalMarker {
		if err := l.syncDir(); err != nil {
			return l.failOnError(err)
		}
	}
	l.flushing.recoveryPoint.Store(v.end)
	return nil
}

// FlushRecovered makes the result of recovery durable, with a producer snapshot at the log end
// offset.
func (l *Log) FlushRecovered() error {
	l.mu.Lock()
	if end := l.views.published.end; l.health.failure == nil && !l.health.closed && !slices.Contains(l.producers.snapshots, end) {
		_ = l.failOnError(l.writeSnapshot(end)) // the Flush below returns the log's failure
	}
	l.mu.Unlock()
	return l.Flush()
}
