package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
)

// Summary counts the partition changes of one operation, so that the operation can log one line
// instead of one for each partition.
type Summary struct {
	Partitions   []string // the names of the changed partitions
	LeadersMoved int      // partitions that got a new leader
	Leaderless   []string // the names of the partitions that lost their leader and got none
}

func (s *Summary) add(t *Topic, prev *partition, record metadata.Versioned) {
	r := record.Record.(*metadata.PartitionChangeRecord)
	name := t.partitionName(r.PartitionId)
	s.Partitions = append(s.Partitions, name)
	switch r.Leader {
	case registration.NoLeaderChange, prev.Leader: // the leader stays
	case registration.NoLeader:
		s.Leaderless = append(s.Leaderless, name)
	default:
		s.LeadersMoved++
	}
}

// Attrs returns the given log attributes, followed by those of the summary if any partition
// changed.
func (s *Summary) Attrs(attrs ...any) []any {
	if len(s.Partitions) == 0 {
		return attrs
	}
	return append(attrs, "leadersMoved", s.LeadersMoved, "leaderless", len(s.Leaderless), "changed", len(s.Partitions),
		"partitions", logattr.List(s.Partitions))
}

// ReportUncleanElections logs one warning for the unclean elections in a batch that the active
// controller is about to replay, and returns their number. It works on the batch because many
// different operations can cause such an election.
func (m *Manager) ReportUncleanElections(batch []metadata.Versioned) (count int) {
	var partitions, compared, undeleted []string
	var leaders, comparedLeaders []int32
	var deletedTo []int64
	for _, v := range batch {
		r, ok := v.Record.(*metadata.PartitionChangeRecord)
		if !ok {
			continue
		}
		tp := topicPartition{r.TopicId, r.PartitionId}
		t, p := m.find(tp)
		if p == nil || !electsUncleanly(r, p) {
			continue
		}
		if offset := m.undeletedBy(r, tp, p); offset > 0 {
			undeleted, deletedTo = append(undeleted, t.partitionName(r.PartitionId)), append(deletedTo, offset)
		}
		if m.reports.bestOfAll[tp] {
			delete(m.reports.bestOfAll, tp)
			compared = append(compared, t.partitionName(r.PartitionId))
			comparedLeaders = append(comparedLeaders, r.Leader)
		} else {
			partitions = append(partitions, t.partitionName(r.PartitionId))
			leaders = append(leaders, r.Leader)
		}
	}
	m.logComparedElections(compared, comparedLeaders)
	m.logUndeleted(undeleted, deletedTo)
	if len(partitions) > 0 {
		m.logger.Warn("Elected leaders uncleanly; committed records may be lost, so check these partitions",
			"reason", "no replica in the ISR or ELR was available", "count", len(partitions),
			"partitions", logattr.List(partitions), "leaders", logattr.List(leaders))
	}
	return len(partitions) + len(compared)
}

// electsUncleanly reports whether a change makes a replica leader that may lack committed records. Only
// the first such change starts leader recovery, which lasts until a follower joins the ISR.
func electsUncleanly(r *metadata.PartitionChangeRecord, prev *partition) bool {
	if r.Leader < 0 || len(r.Isr) != 1 {
		return false // an unclean election names a leader and makes it the only member of the ISR
	}
	if r.LeaderRecoveryState == registration.Recovered {
		return false // the old leader has added the new one to the ISR, which completes a reassignment
	}
	return r.LeaderRecoveryState == registration.Recovering ||
		prev.LeaderRecoveryState == registration.Recovering && !slices.Contains(prev.ISR, r.Leader) && !slices.Contains(prev.ELR, r.Leader)
}
