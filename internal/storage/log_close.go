package storage

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Close closes the log cleanly. It flushes everything and writes a producer snapshot at the end, so
// that the next start need not read the log. After an error the log must be recovered.
func (l *Log) Close() error {
	if err := l.Flush(); err != nil {
		return errors.Join(err, l.CloseFiles())
	}
	l.mu.Lock()
	err := l.seal()
	l.mu.Unlock()
	return errors.Join(err, l.CloseFiles())
}

// seal writes the final producer snapshot and trims the indexes. It opens no file of a log that is
// unchanged since loading. mu is held.
func (l *Log) seal() error {
	if l.closed || l.failure != nil {
		return l.failure
	}
	v := l.published
	if l.snapshotOffset != v.end {
		if err := l.writeSnapshot(v.end); err != nil {
			return err
		}
	}
	// A segment is scanned before its first write, so an unscanned one is still sealed.
	if s := v.active(); s.Scanned {
		if !l.keepIndexes {
			if err := s.Seal(); err != nil {
				return err
			}
		}
		// If the segment was truncated below the recovery point, the flush skipped it, but its
		// indexes changed.
		if err := s.SyncIndexes(); err != nil {
			return err
		}
	}
	l.sealed = true
	if l.dirChanges == l.dirChangesSynced {
		return nil
	}
	if err := l.removeSnapshots(func(o int64) bool {
		return o != v.end && !slices.ContainsFunc(v.segments, func(s *segment.Segment) bool { return s.Base == o })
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
	l.producers.Release()
	l.epochs.AwaitFlush() // the directory may be renamed next
	var errs []error
	if l.rewrite != nil {
		errs = append(errs, l.rewrite.abort())
	}
	for _, s := range l.published.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}
