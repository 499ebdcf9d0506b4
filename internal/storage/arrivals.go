package storage

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// This file tells how long a record has been in the log, by the broker's own clock. A record's timestamp cannot tell that,
// because its producer chooses it. The marks are only in memory, and a log that nobody writes has none.

const (
	markIntervalMs = 15_000
	maxMarks       = 16
	// The newest denseMarks are never thinned out, so that an age of a minute is known within markIntervalMs.
	denseMarks = 6
	// Only one mark is kept beyond markHorizonMs.
	markHorizonMs = 24 * 3_600_000
)

// arrivalMark says that at a time the log had the offsets below end, and no open transaction below stable.
type arrivalMark struct{ atMs, end, stable int64 }

// arrivalState is guarded by Log.mu.
type arrivalState struct {
	lastMs int64         // of the last append, or else of the log's opening
	marks  []arrivalMark // the oldest first
}

// RecordAges are lower bounds of the times for which a record has been in a log.
type RecordAges struct {
	Stored time.Duration
	Stable time.Duration // for so long, no open transaction has held it back
}

// AgesAt returns the ages of the record at an offset. An age can be as little as a quarter of the true one. It counts from
// the log's opening for an earlier record, and is 0 for an offset that the log has not reached.
func (l *Log) AgesAt(offset int64) RecordAges {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.arrivals.agesAt(offset, l.currentMark(), l.env.Now().UnixMilli())
}

// currentMark describes the log as it has been since its last append. The caller holds mu.
func (l *Log) currentMark() arrivalMark {
	end := l.views.published.end
	return arrivalMark{l.arrivals.lastMs, end, min(end, l.producers.firstUnstableOffset.Load())}
}

func (a *arrivalState) agesAt(offset int64, current arrivalMark, nowMs int64) (ages RecordAges) {
	for _, m := range append(slices.Clone(a.marks), current) {
		age := duration.Millis(nowMs - m.atMs)
		if offset < min(m.end, current.end) {
			ages.Stored = max(ages.Stored, age)
		}
		if offset < min(m.stable, current.stable) {
			ages.Stable = max(ages.Stable, age)
		}
	}
	return ages
}

// noteAppend precedes each append.
func (a *arrivalState) noteAppend(current arrivalMark, nowMs int64) {
	a.lastMs = nowMs
	if len(a.marks) > 0 {
		newest := a.marks[len(a.marks)-1]
		if nowMs < newest.atMs { // the clock was set back
			a.marks = nil
			return
		}
		if newest.end > current.end {
			a.forgetFrom(current.end)
		}
		if nowMs-newest.atMs < markIntervalMs {
			return
		}
	}
	if len(a.marks) == maxMarks {
		a.thinOut(nowMs)
	}
	a.marks = append(a.marks, current)
}

// forgetFrom follows a truncation, after which other records get the same offsets.
func (a *arrivalState) forgetFrom(offset int64) {
	for i, m := range a.marks {
		a.marks[i] = arrivalMark{m.atMs, min(m.end, offset), min(m.stable, offset)}
	}
}

// thinOut removes the mark whose loss lowers an age by the smallest factor.
func (a *arrivalState) thinOut(nowMs int64) {
	if nowMs-a.marks[1].atMs > markHorizonMs {
		a.marks = slices.Delete(a.marks, 0, 1)
		return
	}
	loss := func(i int) float64 {
		return float64(min(nowMs-a.marks[i-1].atMs, markHorizonMs)) / float64(max(nowMs-a.marks[i+1].atMs, 1))
	}
	least := 1
	for i := 2; i < len(a.marks)-denseMarks; i++ {
		if loss(i) < loss(least) {
			least = i
		}
	}
	a.marks = slices.Delete(a.marks, least, least+1)
}
