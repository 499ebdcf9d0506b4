package fetcher

import (
	"cmp"
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/replica"
)

// errRequestFailed is the error of each partition in a request that failed as a whole. The
// request's own error has already been logged, so this error is not logged.
var errRequestFailed = errors.New("the request to the leader failed")

// warnAfter is how long requests may go unanswered before the fetcher logs a warning. If a leader
// dies, the controller replaces it well within this time, and its fetchers are closed without a
// warning.
const warnAfter = 30 * time.Second

// failureLog remembers which failures a fetcher has logged. A fetcher retries every second, and
// would otherwise log the same failure on each retry.
type failureLog struct {
	failing      bool // the last request failed
	failingSince time.Duration
	warned       bool // the current run of failed requests has been logged as a warning

	// partitions lists the partitions that have failed with a new error since the last request.
	// firstErr is the error of the first of them.
	partitions []replica.TopicPartition
	firstErr   error
}

func (l *failureLog) addPartition(state *partitionState, err error) {
	routine := errors.Is(err, replica.ErrNotFollowing) || errors.Is(err, replica.ErrSettingAside) ||
		errors.Is(err, errRequestFailed) || isMetadataLag(err)
	if routine || state.lastError == err.Error() {
		return
	}
	state.lastError = err.Error()
	l.partitions, l.firstErr = append(l.partitions, state.p.Name()), cmp.Or(l.firstErr, err)
}

func (f *fetcher) logPartitionFailures() {
	if l := &f.failures; len(l.partitions) > 0 {
		f.m.env.Logger().Warn("Cannot replicate partitions; retrying",
			"leader", f.id.leader, "count", len(l.partitions), "partitions", logattr.List(l.partitions), "error", l.firstErr)
		l.partitions, l.firstErr = nil, nil
	}
}

// logRequestFailure logs one warning for a run of failed requests, and the other failures at DEBUG.
// The warning comes immediately if the leader rejected the request, and only after warnAfter if the
// leader did not respond.
func (f *fetcher) logRequestFailure(err error) {
	l, now := &f.failures, f.m.env.Monotonic()
	if !l.failing {
		l.failing, l.failingSince = true, now
	}
	_, rejected := errors.AsType[*kerr.Error](err)
	if l.warned || !rejected && now-l.failingSince < warnAfter {
		f.m.env.Logger().Debug("Request to the leader failed", "leader", f.id.leader, "error", err)
		return
	}
	l.warned = true
	f.m.env.Logger().Warn("Cannot fetch from the leader; check that broker and the network",
		"leader", f.id.leader, "count", len(f.partitions), "error", err)
}

func (f *fetcher) logRecovery() {
	if f.failures.warned {
		f.m.env.Logger().Info("Fetching from the leader again", "leader", f.id.leader)
	}
	f.failures.failing, f.failures.warned = false, false
}
