package mirror

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/mirror/source"
)

// A partition either waits for the source's metadata, or is in a fetcher. There it takes these steps:
//
//	waiting -> comparing -> copying <-> auditing
//	waiting -> probing -> waiting
//
// A log that has never had a record skips the comparison. Every failure leads back to waiting, so the partition is compared
// again. A job may run besides: the partition then ignores responses, and joins no fetcher. It waits for good while its mirror
// is paused, after it has stopped, and from the seal on. status.go derives the states that operators see.

// step says what a partition's next fetch is for.
type step int8

const (
	comparing step = iota // the last local batch, with the source's
	probing               // whether the source's log still reaches the local log end
	auditing              // the source's whole log, for deletions that the mirror has missed
	copying
)

// job is the work for a partition that is in flight outside its fetcher's request.
type job int8

const (
	noJob     job = iota
	locating      // the source is asked for its log start offset
	appending     // a background job appends to the log, even if the partition has left its fetcher
)

// failure is why a partition makes no progress.
type failure struct {
	cause     string // "" if there is none; the other fields are then those of the last one
	isLasting bool   // no retry is expected to end it
	since     time.Duration
}

// noteFailure keeps the time at which a series of failures began.
func (p *partition) noteFailure(err error) {
	if p.failure.cause == "" {
		p.failure.since = p.m.s.Env.Monotonic()
	}
	p.failure.cause, p.failure.isLasting = err.Error(), errors.As(err, new(lastingError)) || errors.Is(err, source.ErrReplaced)
}

func (p *partition) isSettled() bool { return p.settledAt >= 0 }

// checkInvariants runs after a change of the ledger, a response, an append and a tick. A violation is a bug that
// could append to a promoted topic, or to a log that the source does not continue, so the partition stops.
func (p *partition) checkInvariants() {
	var violation string
	switch isFetching := p.fetcher != nil; {
	case isFetching && !p.wantsRecords():
		violation = "it fetches while it is sealed, stopped, paused or led by another broker"
	case isFetching && p.job == locating:
		violation = "it fetches while it looks for the source's log start offset"
	case !isFetching && (p.isVerified || p.restoration != nil || p.atSource != nil || p.audit != nil):
		violation = "it relies on what it has read of the source before it left its fetcher"
	case (p.step == auditing) != (p.audit != nil):
		violation = "its step and its audit disagree"
	case (p.isVerified || p.restoration != nil) && (p.step == comparing || p.step == probing):
		violation = "it counts as verified before the comparison"
	case isFetching && p.step == copying && p.offset < p.end:
		violation = "it copies offsets that it has"
	default:
		return
	}
	violation = fmt.Sprintf("%s (step %d, job %d, fetch offset %d, log end offset %d)", violation, p.step, p.job, p.offset, p.end)
	if p.m.s.IsStrict {
		panic(fmt.Sprintf("mirror %s, partition %s: %s", p.m.name, p.name, violation))
	}
	p.m.logger.Error("A bug in Ottla has stopped a mirror partition; report it, run ottla mirror verify, and then pause and resume the mirror",
		"partition", p.name, "violation", violation)
	p.stop("a bug in Ottla has broken its state: %s", violation)
	p.step = comparing
}
