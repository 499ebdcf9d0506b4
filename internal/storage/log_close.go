package storage

import (
	"errors"
)

// Close closes the log cleanly. It flushes everything, and writes a producer snapshot at the log
// end offset so that the next start need not read the records. If Close fails, the next start must
// recover the log.
func (l *Log) Close() error {
	if err := errors.Join(l.Flush(), l.leaveJournal()); err != nil {
		return errors.Join(err, l.CloseFiles())
	}
	l.saveAbortedCounts()
	l.flushMu.Lock() // retention may be renaming files
	l.mu.Lock()
	err := l.prepareCleanClose()
	l.mu.Unlock()
	l.flushMu.Unlock()
	return errors.Join(err, l.CloseFiles())
}

// prepareCleanClose writes the final producer snapshot, and trims the preallocated space off the
// active segment's indexes. If the log is unchanged since it was loaded, it opens no file. mu is
// held.
func (l *Log) prepareCleanClose() error {
	if l.closed || l.failure != nil {
		return l.failure
	}
	v := l.published
	if l.snapshotOffset != v.end {
		if err := l.writeSnapshot(v.end); err != nil {
			return err
		}
	}
	// Every append scans the segment first. A segment that has not been scanned is therefore
	// unchanged since the last clean close, and is already trimmed.
	if s := v.active(); s.Scanned {
		if !l.keepIndexes {
			if err := s.Seal(); err != nil {
				return err
			}
		}
		// The flush skips the active segment if it has no records above the recovery point. A
		// truncation may still have changed its indexes, so sync them here.
		if err := s.SyncIndexes(); err != nil {
			return err
		}
	}
	l.closedCleanly = true
	if l.dirChanges == l.dirChangesSynced {
		return nil
	}
	// Keep only the producer snapshots at the log end offset and at the starts of segments.
	if err := l.removeSnapshots(func(o int64) bool {
		return o != v.end && v.segments[max(v.find(o), 0)].Base != o
	}); err != nil {
		return err
	}
	return l.syncDir()
}

// CloseFiles closes the log without flushing it.
func (l *Log) CloseFiles() error {
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	l.tail.Drop()
	l.producers.Release()
	l.epochs.AwaitFlush() // the caller may rename the directory next, so no write may be in progress
	var errs []error
	if l.rewrite != nil {
		errs = append(errs, l.rewrite.abort())
	}
	for _, s := range l.published.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}
