package kept

import (
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/duration"
)

// raiseConditions updates the conditions of a log directory. They only count the entries, because their reader may
// lack access to the topics. The makers of the other kinds raise conditions of their own.
func raiseConditions(conditions *condition.Set, dir string, entries []*entry) {
	counts := map[Kind]int{}
	for _, e := range entries {
		counts[e.Kind]++
	}
	raise := func(kind condition.Kind, parts ...string) {
		if detail := strings.TrimPrefix(strings.Join(parts, ""), ", "); detail != "" {
			conditions.Raise(kind, condition.Subject{Directory: dir}, detail)
		} else {
			conditions.Clear(kind, condition.Subject{Directory: dir})
		}
	}
	raise(condition.StrayLog, counted("stray logs", counts[Stray]+counts[Unmirrored]), counted("saved files", counts[Damaged]+counts[Unverified]))
	raise(condition.TruncatedRecords, counted("truncated.*-stray directories", counts[Truncated]))
}

func counted(what string, count int) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(", %s: %d", what, count)
}

func (d *directory) report() (list []condition.Kept) {
	for _, e := range d.entries {
		r := e.Report(e.since)
		if e.cause != "" {
			r.Reason += ", because " + e.cause
		}
		r.Until, r.Stays = d.endOf(e)
		list = append(list, r)
	}
	return list
}

// endOf returns the earliest time at which retention deletes an entry, or else says why it stays.
func (d *directory) endOf(e *entry) (until time.Time, stays string) {
	retentionMs, stays := d.retentionOf(e)
	fromMs := e.since.UnixMilli()
	switch {
	case stays != "":
		return time.Time{}, stays
	case e.datingErr != nil:
		return time.Time{}, "its age is unknown: " + e.datingErr.Error()
	case e.dating != nil:
		fromMs = max(fromMs, e.dating.newestMs)
	}
	const latestMs = 253402300799_000 // in the year 9999, after which a time has no JSON
	return time.UnixMilli(min(duration.AddMillis(fromMs, retentionMs), latestMs)), ""
}
