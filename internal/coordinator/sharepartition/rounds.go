package sharepartition

import (
	"cmp"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// librdkafka, and the Java client with share.acquire.mode=record_limit, fetch from one broker at a time. While such a
// member waits at a broker that has nothing for it, its records on the other brokers wait too. With jobs of 100 ms
// and a wait of 500 ms, it would work for a sixth of the time. So a member that has just been busy does not wait. If it
// finds no work elsewhere either, it is back at once, and then its fetch waits as usual.
const (
	// minAbsence is the shortest time between a response and the next fetch that shows a member to be busy.
	minAbsence = 10 * time.Millisecond
	// quietAfter ends the rule for a session that gets no records. A distant member always looks busy, and
	// would otherwise fetch without a pause for as long as its queue is empty.
	quietAfter = 10 * time.Second
	// After freeSkips empty responses, such a member's fetches are at least slowRound apart.
	freeSkips, slowRound = 8, 100 * time.Millisecond
	// maxSkippedWait is twice the default of fetch.max.wait.ms. A client that has raised it wants to wait.
	maxSkippedWait = time.Second
	// gracesPerAbsence keeps a busy member's short waits to a small part of its time.
	gracesPerAbsence = 16
)

// rounds is when a session's member was last here, in monotonic time.
type rounds struct {
	respondedAt time.Duration
	activeUntil time.Duration
	skips       int // the waits that were skipped since its last records
	// grace is the wait of the next fetch, or 0 for the usual one. The Java client skips a broker that has yet to
	// confirm its acknowledgements, so it can be back at once without having looked there.
	grace time.Duration
}

func (r *rounds) noteResponse(now time.Duration, hasRecords bool) {
	r.respondedAt = now
	if hasRecords {
		r.activeUntil, r.grace = now+quietAfter, 0
		r.skips = 0
	}
}

// chooseWait returns how long a fetch that has found no records waits for some. It is called once for a fetch.
func (f *fetch) chooseWait() time.Duration {
	r, now := &f.session.rounds, f.lane.env.Monotonic()
	wait, grace := duration.Millis(max(f.req.MaxWaitMs, 0)), r.grace
	r.grace = 0
	switch absence := now - r.respondedAt; {
	case now >= r.activeUntil, f.minBytes > 1, wait > maxSkippedWait:
		return wait
	case absence < minAbsence:
		return min(cmp.Or(grace, wait), wait)
	case r.skips >= freeSkips && absence < slowRound:
		return min(slowRound-absence, wait)
	case !f.acknowledges():
		r.grace = absence / gracesPerAbsence
	}
	r.skips++
	return 0
}

func (x *exchange) acknowledges() bool {
	for _, batches := range x.named {
		if len(batches) > 0 {
			return true
		}
	}
	return false
}
