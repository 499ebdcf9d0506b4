package election

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/registration"
)

// Replica is a replica that the election waits for.
type Replica struct {
	Broker int32
	// Online is set if the replica may be elected: its broker is active and its directory is online.
	Online bool
	// NeverReports is set if the broker is known to send no reports, as a Kafka broker does not.
	NeverReports bool
	Log          *Log // nil without a report
}

// Comparison chooses a leader when no replica is known to have every committed record.
type Comparison struct {
	Replicas   []Replica // in the order of the assignment
	LastLeader int32     // or registration.NoLeader
	// Unclean is set if the election may ignore the replicas that are offline.
	Unclean bool
	// TimedOut is set once the controller has waited long enough for missing reports.
	TimedOut bool
}

// Outcome is the result of a Comparison.
type Outcome int

const (
	// NotCompared leaves the election to Kafka's rules.
	NotCompared Outcome = iota
	// Wait leaves the partition without a leader for now.
	Wait
	// BestOfSome elects the best of the reported logs. A missing replica may have more records.
	BestOfSome
	// BestOfAll elects the best of all logs.
	BestOfAll
)

// Decide returns the outcome, and the leader for BestOfSome and BestOfAll.
func (c Comparison) Decide() (Outcome, int32) {
	online := slices.DeleteFunc(slices.Clone(c.Replicas), func(r Replica) bool { return !r.Online })
	candidates := c.Replicas
	if c.Unclean {
		candidates = online
	}
	if len(online) == 0 || len(candidates) == 1 ||
		slices.ContainsFunc(candidates, func(r Replica) bool { return r.NeverReports }) {
		return NotCompared, registration.NoLeader
	}

	isMissing := func(r Replica) bool { return !r.Online || r.Log == nil }
	best, anyReported := c.best(candidates)
	switch {
	case !slices.ContainsFunc(c.Replicas, isMissing):
		return BestOfAll, best.Broker
	case slices.ContainsFunc(candidates, isMissing) && !c.TimedOut:
		return Wait, registration.NoLeader
	case c.Unclean && anyReported:
		return BestOfSome, best.Broker
	case c.Unclean:
		return NotCompared, registration.NoLeader
	}
	return c.decideWithoutMissing(best)
}

// decideWithoutMissing decides after the timeout. It is never bolder than Kafka, which elects the
// last leader when that returns. best is the best reported log, or the zero value.
func (c Comparison) decideWithoutMissing(best Replica) (Outcome, int32) {
	i := slices.IndexFunc(c.Replicas, func(r Replica) bool { return r.Broker == c.LastLeader })
	if i < 0 {
		return Wait, registration.NoLeader // a change of min.insync.replicas has cleared the last leader
	}
	switch last := c.Replicas[i]; {
	case last.Log == nil && last.Online:
		return NotCompared, registration.NoLeader // the last leader's reports do not arrive
	case last.Log == nil || !best.Online:
		return Wait, registration.NoLeader
	case best.Log.EndOffset == 0 && last.Log.isStandIn():
		return Wait, registration.NoLeader // the partition may have data, on a missing replica
	}
	return BestOfSome, best.Broker
}

// best returns the replica with the most complete reported log, in three steps:
//
//  1. The last leader had every committed record, and a crash can only have shortened its log. Only
//     logs that continue what it still has are considered, so it wins whenever it has lost nothing.
//     A log that has committed records of a later epoch is considered too.
//  2. A log drops out if it lacks a record that another log knows to be committed.
//  3. The highest last epoch wins, and then the highest end offset. Among equal logs, best prefers
//     one that is online, the last leader's, the one with the most deleted records, and the first.
func (c Comparison) best(candidates []Replica) (best Replica, anyReported bool) {
	reported := slices.DeleteFunc(slices.Clone(candidates), func(r Replica) bool { return r.Log == nil })
	if len(reported) == 0 {
		return Replica{}, false
	}
	// In a replaced directory, the last leader has another log than the one that it led with.
	if i := slices.IndexFunc(reported, func(r Replica) bool { return r.Broker == c.LastLeader && !r.Log.isStandIn() }); i >= 0 {
		last := reported[i].Log
		reported = slices.DeleteFunc(reported, func(r Replica) bool {
			return r.Log != last && !r.Log.continues(last) && !r.Log.outdates(last)
		})
	}
	complete := slices.DeleteFunc(slices.Clone(reported), func(r Replica) bool {
		return slices.ContainsFunc(reported, func(other Replica) bool { return r.Log.lacksCommitted(other.Log) })
	})
	if len(complete) == 0 { // after an unclean election, committed records can contradict each other
		complete = reported
	}
	preference := func(r Replica) int {
		switch {
		case !r.Online:
			return 0
		case r.Broker != c.LastLeader:
			return 1
		}
		return 2
	}
	return slices.MaxFunc(complete, func(a, b Replica) int {
		return cmp.Or(a.Log.compare(b.Log), cmp.Compare(preference(a), preference(b)), cmp.Compare(a.Log.StartOffset, b.Log.StartOffset))
	}), true
}
