package replica

import (
	"slices"
	"time"
)

// logEnds remembers where the leader's log ended at some recent times, as far as a follower in the ISR has not
// reached that. Kafka remembers only the end at the follower's previous fetch. Under steady load, a follower that
// is more than one response behind then never counts as caught up, however few seconds that is.
type logEnds []logEndAt

type logEndAt struct {
	at  time.Duration
	end int64
}

// reach returns the latest remembered time at which the log had no record from offset on, or 0. It then
// remembers the current end, if the follower lacks that. A follower that needs more than half of lagMax is
// falling behind, and gets no credit.
func (l *logEnds) reach(offset, end int64, now, lagMax time.Duration) (caughtUpAt time.Duration) {
	if offset >= end {
		*l = (*l)[:0]
		return now
	}
	*l = slices.DeleteFunc(*l, func(e logEndAt) bool {
		isExpired := now-e.at > lagMax/2
		if e.end <= offset && !isExpired {
			caughtUpAt = e.at
		}
		return e.end <= offset || isExpired
	})
	if n := len(*l); n == 0 || now-(*l)[n-1].at >= lagMax/16 {
		*l = append(*l, logEndAt{now, end})
	}
	return caughtUpAt
}
