package storage

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Close ends the log in order: everything is flushed, and a producer snapshot at the end spares the next life to read the log.
// An error means that the log must be recovered.
func (l *Log) Close() error {
	if err := l.Flush(); err != nil {
		return errors.Join(err, l.CloseFiles())
	}
	l.mu.Lock()
	err := l.seal()
	l.mu.Unlock()
	return errors.Join(err, l.CloseFiles())
}

// seal writes what a log in order has at its end. Of a log to which nothing was done since it was opened no file is opened. mu is held.
func (l *Log) seal() error {
	if l.closed || l.failure != nil {
		return l.failure
	}
	v := l.published
	if l.snapshotted != v.end {
		if err := l.writeSnapshot(v.end); err != nil {
			return err
		}
	}
	if s := v.active(); s.Known { // else it is as the last life sealed it
		if !l.keepIndexes {
			if err := s.Seal(); err != nil {
				return err
			}
		}
		// The flush before had nothing to do for a segment that was cut off where it was durable; its indexes were cut, too.
		if err := s.SyncIndexes(); err != nil {
			return err
		}
	}
	l.sealed = true
	if l.names == l.synced {
		return nil
	}
	if err := l.removeSnapshots(func(o int64) bool {
		return o != v.end && !slices.ContainsFunc(v.segments, func(s *segment.Segment) bool { return s.Base == o })
	}); err != nil {
		return err
	}
	return l.syncNames()
}

// CloseFiles closes the log as it is.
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
	if l.cleaning != nil {
		errs = append(errs, l.cleaning.abort())
	}
	for _, s := range l.published.segments {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}
