package storage

import (
	"slices"

	"github.com/ottla-io/ottla/internal/storage/layout"
)

// A replica that missed a deletion repeats it if it is elected, so the other replicas must say truly whether their
// log start offset comes from one. It may also come from lost segments, or from a follower's own retention. So a log
// stores the last offset of AdvanceStart as a mark. If a crash takes that mark, the deletion is only not repeated.

// IsStartConfirmed reports whether AdvanceStart has put the log start offset where it is. It is always false
// without LogOptions.CheckStart.
func (l *Log) IsStartConfirmed() bool {
	start := l.start.Load()
	return l.loaded.checksStart && start > 0 && start == l.removals.deletedTo.Load()
}

// InheritStartMark gives a complete copy of a log what its original knows about its start. An error fails the log.
func (l *Log) InheritStartMark(original *Log) error {
	l.removals.deletedTo.Store(original.removals.deletedTo.Load())
	return l.storeExclusively(l.storeStartMark)
}

// storeStartMark runs before the log start offset is checkpointed, which a full disk postpones. The write of the leader
// epochs then makes the mark durable. mu is held.
func (l *Log) storeStartMark() error {
	old, offset := l.removals.startMark, l.removals.deletedTo.Load()
	if old == offset || !l.loaded.checksStart {
		return nil
	}
	if err := l.replaceMark(layout.StartMark(old), layout.StartMark(offset)); err != nil {
		return err
	}
	l.removals.startMark = offset
	return nil
}

// storeStartMarkIfUsable is storeStartMark for any log. On an error, the log takes its directory offline.
func (l *Log) storeStartMarkIfUsable() {
	if !l.health.closed && l.health.failure == nil {
		_ = l.failOnError(l.storeStartMark())
	}
}

func (ld *loader) loadStartMark() error {
	if len(ld.marks.starts) == 0 {
		return nil
	}
	l, offset := ld.l, slices.Max(ld.marks.starts)
	l.removals.startMark = offset
	l.removals.deletedTo.Store(offset)
	return l.keepOneMark(ld.marks.starts, offset, layout.StartMark)
}
