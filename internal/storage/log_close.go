package storage

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
)

// healthState says whether the log is in service. Log.mu guards the first three fields.
type healthState struct {
	failure       error // the disk error that has failed the log, or nil
	closed        bool
	closedCleanly bool // everything is durable, including the indexes

	damaged          atomic.Bool  // a segment awaits its repair; see SetDamaged
	nextReadErrorLog atomic.Int64 // the monotonic time before which no further read error is logged
}

// Close closes the log cleanly. It flushes everything, and writes a producer snapshot at the log
// end offset so that the next start need not read the records. If Close fails, the next start must
// recover the log.
func (l *Log) Close() error {
	if err := errors.Join(l.Flush(), l.leaveJournal()); err != nil {
		return errors.Join(err, l.CloseFiles())
	}
	l.saveAbortedCounts()
	l.flushing.mu.Lock() // retention may be renaming files
	l.mu.Lock()
	err := l.prepareCleanClose()
	l.mu.Unlock()
	l.flushing.mu.Unlock()
	return errors.Join(err, l.CloseFiles())
}

// prepareCleanClose writes the final producer snapshot, and trims the preallocated space off the
// active segment's indexes. If the log is unchanged since it was loaded, it opens no file. mu is
// held.
func (l *Log) prepareCleanClose() error {
	if l.health.closed || l.health.failure != nil {
		return l.health.failure
	}
	// Local retention or a repair may have rolled the log since the flush.
	if len(l.flushing.unsynced) > 0 || len(l.producers.unsyncedSnapshots) > 0 {
		if err := l.flushFilesLocked(); err != nil {
			return err
		}
	}
	v := l.views.published
	if l.producers.snapshotOffset != v.end {
		if err := l.writeSnapshot(v.end); err != nil {
			return err
		}
	}
	// Every append scans the segment first. A segment that has not been scanned is therefore
	// unchanged since the last clean close, and is already trimmed.
	if s := v.active(); s.Scanned {
		if !l.keepIndexes {
			if err := s.SealAndTrim(); err != nil {
				return err
			}
		}
		// The flush skips the active segment if it has no records above the recovery point. A
		// truncation may still have changed its indexes, so sync them here.
		if err := s.SyncIndexes(); err != nil {
			return err
		}
	}
	l.health.closedCleanly = true
	if l.flushing.dirChanges == l.flushing.dirChangesSynced {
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
	l.cleaning.mu.Lock()
	defer l.cleaning.mu.Unlock()
	l.flushing.mu.Lock()
	defer l.flushing.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.health.closed {
		return nil
	}
	l.health.closed = true
	l.tail.Drop()
	l.producers.state.Release()
	l.epochs.AwaitFlush() // the caller may rename the directory next, so no write may be in progress
	var errs []error
	if l.cleaning.rewrite != nil {
		errs = append(errs, l.cleaning.rewrite.abort())
	}
	for _, s := range l.views.published.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// failOnError fails the log permanently if err, which must be a disk error, is not nil. It returns
// nil only if err is nil and the log has not failed earlier. ErrDiskFull is returned without
// failing the log, because that write has been undone. mu is held.
func (l *Log) failOnError(err error) error {
	if err == nil || l.health.failure != nil || errors.Is(err, ErrDiskFull) {
		return errors.Join(l.health.failure, err)
	}
	l.tail.Drop()
	l.health.failure = fmt.Errorf("log of %s: %w: %w", l.tp, kerr.KafkaStorageError, err)
	l.logger.Error("Log failed on a disk error", "partition", l.tp, "dir", l.dir, "error", err)
	if l.host.onFailure != nil {
		l.host.onFailure(l.health.failure)
	}
	return l.health.failure
}
