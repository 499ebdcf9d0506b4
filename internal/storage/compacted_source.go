package storage

import (
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// A log that is compacted up to an offset has no value that a record below that offset supersedes. Nor has
// a copy of it, however unfinished, so the copy needs none of the tombstones below that offset. The copy
// stores the offset, which lets it continue after a restart or under another leader.

// compactedSource is what a log knows about the logs that it was copied from.
type compactedSource struct {
	compactedTo int64
	// mayHaveHole is set if the copy is unfinished, and recovery has met a gap at holeAt. A crash may have
	// lost the end of a segment there, which looks like compaction.
	mayHaveHole bool
	holeAt      int64
}

func (l *Log) source() compactedSource {
	if s := l.compactedSource.Load(); s != nil {
		return *s
	}
	return compactedSource{}
}

// CompactedTo returns an offset below which no record of the partition supersedes a value in this log. It
// is above the log end offset in an unfinished copy.
func (l *Log) CompactedTo() int64 { return max(l.CleanedOffset(), l.source().compactedTo) }

// PossibleHole returns the offset at which a crash may have left a hole in an unfinished copy. A truncation
// to that offset removes the doubt.
func (l *Log) PossibleHole() (offset int64, ok bool) {
	s := l.source()
	return s.holeAt, s.mayHaveHole
}

// SetSourceCompactedTo durably notes up to where all sources of the log's records were compacted. Call it
// before the log receives records from a source that is compacted less far. An error fails the log.
func (l *Log) SetSourceCompactedTo(offset int64) error {
	if l.source().compactedTo == offset {
		return nil
	}
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil || l.closed {
		return l.closedError()
	}
	return l.failOnError(l.storeSource(offset))
}

// CompactAgainFrom is called before the log receives old records at offset that later ones may supersede.
func (l *Log) CompactAgainFrom(offset int64) error {
	l.SetCleanedOffset(min(l.CleanedOffset(), offset))
	return l.SetSourceCompactedTo(min(l.source().compactedTo, offset))
}

// storeSource replaces the log's compactedSource. The caller holds flushMu and mu.
func (l *Log) storeSource(compactedTo int64) error {
	l.compactedSource.Store(&compactedSource{compactedTo: compactedTo})
	return checkpoint.WriteCompactedSource(l.fsys, l.dir, compactedTo)
}

// loadCompactedSource runs after loadCompactionHistory. Without a readable file, the log knows nothing
// about its sources, which is safe.
func (ld *loader) loadCompactedSource() error {
	l := ld.l
	if !ld.hasFile(layout.CompactedSourceFile) {
		return nil
	}
	offset, err := checkpoint.ReadCompactedSource(l.fsys, l.dir)
	if err != nil {
		l.logger.Warn("Ignoring an unreadable file; an unfinished copy of this log may start again", "partition", l.tp, "error", err)
		return nil
	}
	// An earlier release lowers only the history when it truncates the log.
	source := &compactedSource{compactedTo: min(offset, l.CompactionHistory().GapsTo)}
	l.compactedSource.Store(source)
	for i := 0; i+1 < len(ld.segments) && ld.logEnd < source.compactedTo; i++ {
		if end, recovered := ld.replayedEnds[ld.segments[i]]; recovered && end < ld.segments[i+1].Base {
			source.mayHaveHole, source.holeAt = true, end
			return checkpoint.WriteCompactedSource(l.fsys, l.dir, 0) // the next start would not see the hole
		}
	}
	return nil
}
