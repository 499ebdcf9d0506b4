package storage

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/layout"
)

// The cleaned offset is the offset below which a log is compacted. If it is too high, the cleaner removes tombstones
// without their values, and deleted keys return. If it is too low, the cleaner only repeats some work.
//
// Only this file changes the offset. The log stores it as a mark in its own directory, so every copy of that directory
// says how far it is compacted. Raising the offset needs no fsync, and lowering it is durable at once. The
// log directory's cleaner-offset-checkpoint is written for Kafka; it can lower the offset, but never raise it.

// CleanedOffset returns the offset below which the log is compacted, or -1 if it has never been compacted.
func (l *Log) CleanedOffset() int64 { return l.cleaning.cleanedOffset.Load() }

// MarkCleaned notes that a pass has mapped the keys from one offset to another, and has durably swapped in
// all its segments. It does nothing if the cleaned offset has since been lowered. The Rewrite must be locked.
func (r *Rewrite) MarkCleaned(from, to int64) error {
	l := r.l
	return l.storeExclusively(func() error {
		if from > max(l.CleanedOffset(), l.start.Load()) {
			return nil
		}
		return l.raiseCleanedOffset(to)
	})
}

// InheritCleanedOffset gives a complete copy of a log the cleaned offset of its original. An error fails the log.
func (l *Log) InheritCleanedOffset(original *Log) error {
	return l.storeExclusively(func() error { return l.raiseCleanedOffset(original.CleanedOffset()) })
}

// CompactAgainFrom is called before the log receives old records at offset that later ones may supersede.
// Its effect is durable. An error fails the log.
func (l *Log) CompactAgainFrom(offset int64) error {
	if err := l.SetSourceCompactedTo(min(l.source().CompactedTo, offset)); err != nil {
		return err
	}
	if l.CleanedOffset() <= offset {
		return nil
	}
	if err := l.storeExclusively(func() error { return l.lowerCleanedOffset(offset) }); err != nil {
		return err
	}
	if l.host.onCheckpointsStale == nil {
		return nil
	}
	return l.host.onCheckpointsStale()
}

// CompareCleanerCheckpoint gives a loaded log its entry of cleaner-offset-checkpoint, which is 0 if there is none.
// It reports whether the log confirms the entry. If not, the caller must rewrite the file. An error fails the log.
//
// An entry that the log cannot account for comes from Kafka, or from a log that this one has replaced. Either may
// have removed any tombstone or marker below it.
func (l *Log) CompareCleanerCheckpoint(entry int64) (isConfirmed bool, err error) {
	end := l.EndOffset()
	if highest := max(entry, l.CleanedOffset()); highest > l.accountedTo() {
		if err := l.ExtendCompactionHistory(CompactionHistory{RemovedTo: min(highest, end)}); err != nil {
			return false, err
		}
	}
	err = l.storeExclusively(func() error {
		if entry > 0 && l.CleanedOffset() < 0 {
			return l.raiseCleanedOffset(min(entry, end, l.loaded.cleanedWithoutMarks))
		}
		return l.lowerCleanedOffset(entry)
	})
	return entry <= max(l.CleanedOffset(), 0), err
}

// accountedTo returns the offset up to which the history of a loaded log describes all its compactions. Kafka and
// earlier releases remove the cleaned mark, so no cleaner but this one has touched a log that has the mark.
func (l *Log) accountedTo() int64 {
	if l.CleanedOffset() >= 0 {
		return l.CompactionHistory().GapsTo
	}
	return l.CompactionHistory().CleanedTo
}

// raiseCleanedOffset needs no fsync, because the old offset stays true. The caller holds flushing.mu and mu.
func (l *Log) raiseCleanedOffset(offset int64) error {
	if offset <= l.CleanedOffset() {
		return nil
	}
	return l.moveCleanedMark(offset)
}

// lowerCleanedOffset is durable when it returns. The caller holds flushing.mu and mu.
func (l *Log) lowerCleanedOffset(offset int64) error {
	if offset >= l.CleanedOffset() {
		return nil
	}
	return errors.Join(l.moveCleanedMark(offset), l.syncDir())
}

func (l *Log) moveCleanedMark(offset int64) error {
	old := l.cleaning.cleanedOffset.Swap(offset)
	return l.replaceMark(layout.CleanedMark(old), layout.CleanedMark(offset))
}

// loadCleanedOffset runs after loadCompactionHistory. Of several marks, the lowest is true.
//
// A log without any mark was last written by Kafka or an earlier release. Its history says how far the last pass of
// such a release was to reach, and only cleaner-offset-checkpoint says whether that pass has ended.
func (ld *loader) loadCleanedOffset() error {
	l := ld.l
	l.cleaning.cleanedOffset.Store(-1)
	if err := ld.loadExpiry(); err != nil {
		return err
	}
	if len(ld.marks.cleaned) == 0 {
		if len(ld.marks.prefixes) == 0 {
			l.loaded.cleanedWithoutMarks = l.CompactionHistory().CleanedTo
		}
		return nil
	}
	offset := slices.Min(ld.marks.cleaned)
	l.cleaning.cleanedOffset.Store(offset)
	if err := l.keepOneMark(ld.marks.cleaned, offset, layout.CleanedMark); err != nil {
		return err
	}
	return l.lowerCleanedOffset(ld.logEnd)
}
