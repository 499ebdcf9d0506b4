package storage

import (
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/storage/compaction"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/storage/space"
)

// This file makes max.compaction.lag.ms hold for a log that nobody writes. Two things would otherwise wait for the next
// append: the roll of the active segment, and the pass that removes an expired tombstone with its key.

// HasCompactionDeadline reports whether a compacted topic has max.compaction.lag.ms.
func (c *LogConfig) HasCompactionDeadline() bool {
	return c.Compact && c.MaxCompactionLagMs > 0 && c.MaxCompactionLagMs < math.MaxInt64
}

// deadlineState is guarded by Log.mu.
type deadlineState struct {
	nextRoll time.Duration // monotonic; RollForDeadline does nothing before it
	// expiry describes the tombstones below expiryCleanedTo. It is void unless that is the cleaned offset.
	expiry          compaction.Expiry
	expiryCleanedTo int64
	mark            string // the name of the log's ExpiryMark, or ""
}

// firstAppendMs returns when a segment got its first record, by the broker's clock. Loading finds only the time of the
// last append, so a loaded segment counts from its first timestamp if that is earlier. The segment is scanned.
func firstAppendMs(s *segment.Segment) int64 {
	switch {
	case s.FirstAppendMs > 0:
		return s.FirstAppendMs
	case s.FirstTimestamp > 0:
		return min(s.ModifiedMs, s.FirstTimestamp)
	}
	return s.ModifiedMs
}

// RollForDeadline starts a new segment if the first append to the active one is older than max.compaction.lag.ms. It
// does so at most once in each pause, and not on a disk that has no space for compaction. An error of the roll fails the log.
func (l *Log) RollForDeadline(pause time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	cfg, v := l.cfg.Load(), &l.views.published
	isOpen := l.health.failure == nil && !l.health.closed
	if !isOpen || !cfg.HasCompactionDeadline() || v.size == 0 || l.env.Monotonic() < l.cleaning.deadline.nextRoll {
		return nil
	}
	if err := l.ensureActiveScanned(v); err != nil {
		return err
	}
	nowMs := l.env.Now().UnixMilli()
	if nowMs-firstAppendMs(v.active()) < cfg.MaxCompactionLagMs || !l.host.space.Allows(space.Compacted) {
		return nil
	}
	l.cleaning.deadline.nextRoll = l.env.Monotonic() + pause
	return l.failOnError(l.roll(v.end, nowMs, cfg))
}

// NoteExpiry records when the tombstones expire that a pass has left below an offset. A log with a deadline stores
// that in a mark, without an fsync: if the mark is lost, the cleaner only makes one more pass. The Rewrite must be locked.
func (r *Rewrite) NoteExpiry(cleanedTo int64, e compaction.Expiry) error {
	l := r.l
	return l.storeExclusively(func() error {
		d := &l.cleaning.deadline
		d.expiry, d.expiryCleanedTo = e, cleanedTo
		mark := layout.ExpiryMark{CleanedTo: cleanedTo, NextMs: e.NextMs}
		if e.IsHeld {
			mark.NextMs = 0
		}
		old := d.mark
		if !l.cfg.Load().HasCompactionDeadline() || old == mark.Name() {
			return nil
		}
		d.mark = mark.Name()
		if old == "" {
			return l.createMark(d.mark)
		}
		return l.replaceMark(old, d.mark)
	})
}

// loadExpiry takes the log's ExpiryMark. Several come from different logs, so it believes none of them.
func (ld *loader) loadExpiry() error {
	d, marks := &ld.l.cleaning.deadline, ld.marks.expiries
	if len(marks) == 1 {
		d.mark, d.expiryCleanedTo = marks[0].Name(), marks[0].CleanedTo
		d.expiry = compaction.Expiry{NextMs: marks[0].NextMs}
		return nil
	}
	var names []string
	for _, m := range marks {
		names = append(names, m.Name())
	}
	return ld.l.unlinkFiles(names)
}

// expiry returns what is known of the tombstones in the compacted part. Without knowledge, one may have expired. mu is held.
func (l *Log) expiry() compaction.Expiry {
	if d := &l.cleaning.deadline; d.expiryCleanedTo == l.CleanedOffset() {
		return d.expiry
	}
	return compaction.Expiry{}
}
