package election

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/registration"
)

// Log describes the end of a replica's log, as its broker has reported it.
type Log struct {
	// LastEpoch is the leader epoch of the last record, or -1 if the log has no record or no epochs.
	// LastEpochStart is the offset of the first record of that epoch.
	LastEpoch                                int32
	LastEpochStart, EndOffset, HighWatermark int64
	// Replaced is set if the replica has lost its log directory, and has started again elsewhere.
	Replaced bool
}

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
		return Wait, registration.NoLeader
	}
	switch last := c.Replicas[i]; {
	case last.Log == nil && last.Online:
		return NotCompared, registration.NoLeader // the last leader's reports do not arrive
	case last.Log == nil || !best.Online:
		return Wait, registration.NoLeader
	case best.Log.EndOffset == 0 && last.Log.Replaced:
		return Wait, registration.NoLeader // the partition may have data, on a missing replica
	}
	return BestOfSome, best.Broker
}

// best returns the replica with the most complete reported log. Among equal logs it prefers one that
// is online, then the last leader, and then the first.
func (c Comparison) best(candidates []Replica) (best Replica, anyReported bool) {
	reported := slices.DeleteFunc(slices.Clone(candidates), func(r Replica) bool { return r.Log == nil })
	preference := func(r Replica) int {
		switch {
		case !r.Online:
			return 0
		case r.Broker != c.LastLeader:
			return 1
		}
		return 2
	}
	for _, r := range reported {
		if slices.ContainsFunc(reported, func(other Replica) bool { return r.Log.isOverruledBy(other.Log) }) {
			continue
		}
		if !anyReported || cmp.Or(r.Log.compare(best.Log), cmp.Compare(preference(r), preference(best))) > 0 {
			best, anyReported = r, true
		}
	}
	return best, anyReported
}

// compare orders logs by last epoch, then by end offset. If either has no epoch, for example because
// retention has deleted all its records, only the offsets count.
func (l *Log) compare(other *Log) int {
	if l.LastEpoch >= 0 && other.LastEpoch >= 0 && l.LastEpoch != other.LastEpoch {
		return cmp.Compare(l.LastEpoch, other.LastEpoch)
	}
	return cmp.Compare(l.EndOffset, other.EndOffset)
}

// isOverruledBy reports whether l's last epoch is uncommitted, and occupies offsets at which the other
// log has committed records of an earlier epoch. This happens if l's broker led briefly without
// followers, and the next leader then committed older records without appending any of its own. The
// later epoch must not win in that case.
func (l *Log) isOverruledBy(other *Log) bool {
	return other.LastEpoch >= 0 && other.LastEpoch < l.LastEpoch &&
		other.HighWatermark > l.LastEpochStart && l.HighWatermark <= l.LastEpochStart
}
