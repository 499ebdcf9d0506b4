package fetcher

import (
	"cmp"
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logattr"
	"github.com/ottla-io/ottla/internal/replica"
)

// errRequestFailed fails the partitions of a request whose error has already been logged.
var errRequestFailed = errors.New("the request to the leader failed")

// warnAfter is how long requests may fail before that is worth a warning. A leader that has died is
// replaced well within this time, which ends its fetchers.
const warnAfter = 30 * time.Second

// failureLog keeps a fetcher, which retries every second, from repeating itself in the log.
type failureLog struct {
	failing      bool // the last request failed
	failingSince time.Duration
	warned       bool

	// partitions have failed with a new error since the last request; firstErr is the first one's.
	partitions []replica.TopicPartition
	firstErr   error
}

func (l *failureLog) addPartition(state *partitionState, err error) {
	routine := errors.Is(err, replica.ErrNotFollowing) || errors.Is(err, errRequestFailed) || isMetadataLag(err)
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

// logRequestFailure warns once: at once if the leader rejected the request, and after warnAfter if
// it did not respond.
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
