package storage

import "github.com/ottla-io/ottla/internal/storage/layout"

// An election must tell the log of an emptied disk from that of a partition which has never had a record. A leader's
// log has an epoch, but a follower's has none. So an empty follower stores a mark once it is in sync. If a crash
// takes that mark, the election only waits for the other replicas.

// NoteInSync runs when the replica is in the ISR of a partition that has a leader. An error fails the log.
func (l *Log) NoteInSync() error {
	if l.LatestEpoch() >= 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasInSyncMark || l.health.closed || l.health.failure != nil {
		return nil
	}
	err := l.createMark(layout.InSyncMark)
	l.hasInSyncMark = err == nil
	return l.failOnError(err)
}

// WasInSyncWhileEmpty reports whether NoteInSync has stored its mark.
func (l *Log) WasInSyncWhileEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasInSyncMark
}
