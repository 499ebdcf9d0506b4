package storage

// This file ends a log's links to the journal. That takes two fsyncs, so a roll leaves its link in place: a connection
// or a fetcher then goes on to its next partition, and logs that roll together fsync side by side. The roll's flush and
// the next link make those two fsyncs anyway.

// leaveJournal ends the log's use of the journal for good.
func (l *Log) leaveJournal() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.journaling.journal = nil
	if l.journaling.anyLink() == nil {
		return nil
	}
	if l.health.failure != nil || l.health.closed {
		return l.closedError()
	}
	return l.failOnError(l.unlinkJournal())
}

// unlinkJournal makes the journal's entries for this log unnecessary, and then revokes them durably.
// It precedes a truncation, a rename of the directory and a clean close. mu is held.
func (l *Log) unlinkJournal() error {
	l.journaling.roll()
	return l.unlinkRolled()
}

// roll gives the link no further entries. Those that it has still count.
func (j *journalState) roll() {
	if link := j.link.Load(); link != nil {
		j.rolled.Store(link)
		j.link.Store(nil)
	}
}

// unlinkRolled is unlinkJournal for only a segment that has rolled. It precedes each removal or replacement of a
// sealed segment, which a replay would otherwise miss or overwrite. mu is held.
func (l *Log) unlinkRolled() error {
	if l.journaling.rolled.Load() == nil {
		return nil
	}
	if err := l.revokeRolled(); err != nil {
		return err
	}
	return l.syncDir()
}

// revokeRolled is unlinkRolled for a caller that fsyncs the directory before it releases mu.
func (l *Log) revokeRolled() error {
	link := l.journaling.rolled.Load()
	if link == nil {
		return nil
	}
	if l.flushing.recoveryPoint.Load() < link.end {
		if err := link.segment.SyncRecords(); err != nil {
			return err
		}
		l.flushing.recoveryPoint.Store(link.end)
	}
	l.journaling.rolled.Store(nil)
	l.flushing.dirChanges++
	return link.Revoke(l.fsys)
}

// lockAndUnlinkRolled is unlinkRolled for a caller that does not hold mu. An error fails the log.
func (l *Log) lockAndUnlinkRolled() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failOnError(l.unlinkRolled())
}

// awaitRollsFlush keeps the next link from repeating the fsyncs of a roll's flush, and from blocking appends for them.
func (l *Log) awaitRollsFlush() error {
	if l.journaling.rolled.Load() == nil {
		return nil
	}
	if base := l.view().active().Base; l.flushing.recoveryPoint.Load() < base {
		return l.flushTo(base)
	}
	return nil
}
