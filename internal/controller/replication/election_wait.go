package replication

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/election"
)

// electionWait has the monotonic times of an election that waits for reports.
//
// Each missing report has a timeout of its own. Otherwise a broker that returns late would be judged in
// the moment between its registration and its report, which may show an empty disk, or the best log.
type electionWait struct {
	since   time.Duration
	missing []missingReport
}

// missingReport is timed from when the controller began to miss it, and once more from when its broker
// came online. A broker that keeps restarting without a report thus cannot prolong the wait for ever.
type missingReport struct {
	broker    int32
	since     time.Duration
	wasOnline bool
}

// update notes which reports are missing now.
func (w *electionWait) update(replicas []election.Replica, now time.Duration) {
	var missing []missingReport
	for _, r := range replicas {
		if r.Log != nil {
			continue
		}
		report := missingReport{broker: r.Broker, since: now, wasOnline: r.Online}
		i := slices.IndexFunc(w.missing, func(m missingReport) bool { return m.broker == r.Broker })
		if i >= 0 && (w.missing[i].wasOnline || !r.Online) {
			report = w.missing[i]
		}
		missing = append(missing, report)
	}
	w.missing = missing
}

// latestStart returns when the last of the timeouts began.
func (w *electionWait) latestStart() time.Duration {
	start := w.since
	for _, report := range w.missing {
		start = max(start, report.since)
	}
	return start
}
