package replication

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
)

// When no replica of a partition is known to have every committed record, the controller compares
// the logs that the brokers report, and elects the most complete one. This file keeps the reports,
// and election.Comparison decides.

// uncleanReportTimeout is how long an unclean election waits for the report of a replica that is
// online. Such a report normally takes a few milliseconds.
const uncleanReportTimeout = 2 * time.Second

// ErrAwaitingReports means that an unclean election should be tried again in a moment.
var ErrAwaitingReports = errors.New("an online replica has not reported its log yet")

// logReports is what the active controller knows about the logs of leaderless partitions. It is not
// in the metadata log; the brokers report again to the next active controller.
type logReports struct {
	// neverReports holds the broker epoch of each broker whose heartbeats say that it sends no reports.
	neverReports map[int32]int64
	byPartition  map[topicPartition][]logReport
	// waits holds the partitions whose election waits for a report.
	waits map[electionKey]electionWait
	// bestOfAll holds the partitions whose new leader was chosen among all replicas, until
	// ReportUncleanElections sees the record.
	bestOfAll map[topicPartition]bool
}

// electionKey tells an unclean election of a partition from its ordinary one, which waits longer.
type electionKey struct {
	topicPartition
	unclean bool
}

// logReport is valid only for the broker incarnation and the leader epoch in which it was made.
type logReport struct {
	broker      cluster.Incarnation
	leaderEpoch int32
	log         election.Log
}

func newLogReports() logReports {
	return logReports{
		neverReports: map[int32]int64{}, byPartition: map[topicPartition][]logReport{},
		waits: map[electionKey]electionWait{}, bestOfAll: map[topicPartition]bool{},
	}
}

// forget drops the state of a partition that has a leader again, or was deleted.
func (r *logReports) forget(tp topicPartition) {
	delete(r.byPartition, tp)
	delete(r.waits, electionKey{tp, false})
	delete(r.waits, electionKey{tp, true})
}

// Deactivate drops the state that only the active controller keeps.
func (m *Manager) Deactivate() { m.reports, m.health = newLogReports(), Health{} }

// SetReportsLogs notes, from a heartbeat, whether a broker reports its logs.
func (m *Manager) SetReportsLogs(broker cluster.Incarnation, reportsLogs bool) {
	if !reportsLogs && m.cluster.CheckBrokerEpoch(broker.ID, broker.Epoch) == nil {
		m.reports.neverReports[broker.ID] = broker.Epoch
	}
}

// AddLogReports stores a broker's reports, and returns the records of the elections that they decide.
func (m *Manager) AddLogReports(broker cluster.Incarnation, logs []protocol.ReportedLog) (records []metadata.Versioned) {
	if !m.CompareLogs || m.cluster.CheckBrokerEpoch(broker.ID, broker.Epoch) != nil {
		return nil
	}
	var topic *Topic
	var elect changeFunc
	seen := map[topicPartition]bool{}
	for _, l := range logs {
		tp := topicPartition{l.TopicID, l.Partition}
		t, p := m.find(tp)
		if p == nil || p.HasLeader() || p.LeaderEpoch != l.LeaderEpoch || !p.HasReplica(broker.ID) || seen[tp] {
			continue
		}
		seen[tp] = true
		others := slices.DeleteFunc(m.reports.byPartition[tp], func(r logReport) bool { return r.broker.ID == broker.ID })
		m.reports.byPartition[tp] = append(others, logReport{broker, l.LeaderEpoch, electionLog(l)})
		if t != topic {
			topic, elect = t, m.changesAfter(brokerChange{removed: NoBroker, unfenced: NoBroker})(t)
		}
		if record, changed := elect(l.Partition, p); changed {
			records = append(records, record)
		}
	}
	return records
}

// electionLog converts a report.
func electionLog(l protocol.ReportedLog) election.Log {
	log := election.Log{
		StartOffset: l.StartOffset, EndOffset: l.EndOffset, HighWatermark: l.HighWatermark, Replaced: l.Replaced,
		IsStartConfirmed: l.IsStartConfirmed, WasInSyncWhileEmpty: l.WasInSyncWhileEmpty,
	}
	for _, e := range l.Epochs {
		log.Epochs = append(log.Epochs, election.Epoch(e))
	}
	return log
}

// compareLogs implements election.Context.CompareLogs.
func (m *Manager) compareLogs(b *election.Builder) (leader int32, decided bool) {
	if !m.CompareLogs {
		return registration.NoLeader, false
	}
	p, tp := b.Partition, topicPartition{b.TopicID, b.PartitionID}
	if len(p.Replicas) == 1 && slices.Equal(b.TargetReplicas, p.Replicas) && b.IsAcceptableLeader(p.Replicas[0]) {
		return p.Replicas[0], true // also if a change of min.insync.replicas has cleared the last known leader
	}
	key, now := electionKey{tp, b.Election == election.Unclean}, m.Monotonic()
	wait, isWaiting := m.reports.waits[key]
	if !isWaiting {
		wait.since = now
	}
	timeout := m.ReportTimeout
	if key.unclean {
		timeout = min(timeout, uncleanReportTimeout)
	}
	c := election.Comparison{LastLeader: registration.NoLeader, Unclean: key.unclean}
	if len(p.LastKnownELR) == 1 {
		c.LastLeader = p.LastKnownELR[0]
	}
	for _, id := range b.TargetReplicas {
		if broker := m.cluster.Broker(id); broker != nil {
			epoch, neverReports := m.reports.neverReports[id]
			c.Replicas = append(c.Replicas, election.Replica{
				Broker: id, Online: b.IsAcceptableLeader(id), NeverReports: neverReports && epoch == broker.Epoch,
				Log: m.reportedLog(tp, p, broker),
			})
		} else if id == c.LastLeader || c.LastLeader == registration.NoLeader {
			// An unregistered broker is not waited for, unless it may be the one with the most records.
			c.Replicas = append(c.Replicas, election.Replica{Broker: id})
		}
	}
	wait.update(c.Replicas, now)
	c.TimedOut = isWaiting && now-wait.latestStart() >= timeout

	outcome, leader := c.Decide()
	delete(m.reports.bestOfAll, tp)
	if outcome == election.Wait {
		m.reports.waits[key] = wait
	} else {
		delete(m.reports.waits, key)
	}
	if outcome == election.BestOfAll && len(c.Replicas) == len(b.TargetReplicas) {
		m.reports.bestOfAll[tp] = true
	}
	b.MissedDeletion = c.MissedDeletion(leader)
	return leader, outcome != election.NotCompared
}

// reportedLog returns the log that a broker has reported in its current incarnation and in the
// partition's current leader epoch, or nil.
func (m *Manager) reportedLog(tp topicPartition, p *partition, broker *cluster.Broker) *election.Log {
	for _, r := range m.reports.byPartition[tp] {
		if r.broker == broker.Incarnation() && r.leaderEpoch == p.LeaderEpoch {
			return &r.log
		}
	}
	return nil
}

// IsAwaitingReports reports whether any election waits for a replica.
func (m *Manager) IsAwaitingReports() bool { return len(m.reports.waits) > 0 }

// AwaitedReplicas returns the number of partitions whose election has waited for at least minWait,
// and the sorted brokers that they wait for.
func (m *Manager) AwaitedReplicas(minWait time.Duration) (partitions int, brokers []int32) {
	missing, now := map[int32]bool{}, m.Monotonic()
	for key, wait := range m.reports.waits {
		_, p := m.find(key.topicPartition)
		if p == nil || p.HasLeader() || (key.unclean && now-wait.latestStart() > 2*uncleanReportTimeout) {
			delete(m.reports.waits, key) // the change or the request that began the wait has failed
			continue
		}
		if key.unclean || now-wait.since < minWait {
			continue
		}
		partitions++
		for _, id := range p.Replicas {
			if b := m.cluster.Broker(id); !m.cluster.IsActive(id) || m.reportedLog(key.topicPartition, p, b) == nil {
				missing[id] = true
			}
		}
	}
	return partitions, slices.Sorted(maps.Keys(missing))
}

// logComparedElections logs the elections that have compared the logs of all replicas.
func (m *Manager) logComparedElections(partitions []string, leaders []int32) {
	if len(partitions) > 0 {
		m.logger.Info("Elected the replicas with the most complete logs",
			"reason", "all replicas had shut down uncleanly or left the ISR", "count", len(partitions),
			"partitions", logattr.List(partitions), "leaders", logattr.List(leaders))
	}
}

// undeletedBy returns the offset below which the replica that r elects will serve records that the
// partition's last leader no longer has, or 0 if there are none.
func (m *Manager) undeletedBy(r *metadata.PartitionChangeRecord, tp topicPartition, p *partition) int64 {
	if len(p.LastKnownELR) != 1 {
		return 0
	}
	last, next := m.cluster.Broker(p.LastKnownELR[0]), m.cluster.Broker(r.Leader)
	if last == nil || next == nil {
		return 0
	}
	lastLog, nextLog := m.reportedLog(tp, p, last), m.reportedLog(tp, p, next)
	if lastLog == nil || nextLog == nil || nextLog.StartOffset >= min(lastLog.StartOffset, nextLog.EndOffset) {
		return 0
	}
	if registration.DeletionIn(r).Offset >= lastLog.StartOffset {
		return 0
	}
	return min(lastLog.StartOffset, nextLog.EndOffset) // new records get the offsets from the log end on
}

// logUndeleted warns of elections that may have made deleted records readable again: the last leader's
// log start offset is unconfirmed and may come from damage.
func (m *Manager) logUndeleted(partitions []string, offsets []int64) {
	for len(partitions) > 0 { // the operator needs every offset
		n := min(len(partitions), logattr.MaxItems)
		m.logger.Warn("Elected replicas that still have deleted records, or records that the last leader has lost; "+
			"if you had deleted them, run delete-records with these offsets",
			"reason", "the last leader's log starts later, and no deletion is confirmed", "count", n,
			"partitions", logattr.List(partitions[:n]), "offsets", logattr.List(offsets[:n]))
		partitions, offsets = partitions[n:], offsets[n:]
	}
}
