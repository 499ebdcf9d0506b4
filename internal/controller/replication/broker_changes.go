package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The methods in this file compute how partitions change when a broker does. Each returns an
// operation.Step and counts its changes in a Summary. In a large cluster the step runs several
// times, and each run (a slice) handles a bounded number of partitions.

// RemoveFromISRs takes a broker out of every ISR and moves its leaderships. The broker enters the
// eligible leader replicas (ELR) of a partition whose ISR falls below min.insync.replicas.
func (m *Manager) RemoveFromISRs(brokerID int32, summary *Summary) operation.Step {
	inISR := func(p *partition) bool { return slices.Contains(p.ISR, brokerID) }
	return m.scan(inISR, m.changesAfter(removal(brokerID)), summary)
}

// RemoveUnregistered is RemoveFromISRs for a broker that is being unregistered. It also revisits
// the partitions that have the broker in their ELR.
func (m *Manager) RemoveUnregistered(brokerID int32, summary *Summary) operation.Step {
	return m.scan(inISROrELR(brokerID), m.changesAfter(removal(brokerID)), summary)
}

// RemovePreviousIncarnation prepares the partitions for a new incarnation of a broker. After an
// unclean shutdown, the broker may have lost the tails of its logs, so it leaves the ELRs as well
// as the ISRs (KIP-966).
func (m *Manager) RemovePreviousIncarnation(brokerID int32, cleanShutdown bool, summary *Summary) operation.Step {
	if cleanShutdown || !m.features.ELREnabled() {
		return m.RemoveFromISRs(brokerID, summary)
	}
	change := removal(brokerID)
	change.uncleanShutdown = true
	return m.scan(inISROrELR(brokerID), m.changesAfter(change), summary)
}

// RemoveFromFailedDirs is RemoveFromISRs for a broker's replicas in the given directories.
func (m *Manager) RemoveFromFailedDirs(brokerID int32, dirs []uuid.UUID, summary *Summary) operation.Step {
	inDirs := func(p *partition) bool { return p.HasReplica(brokerID) && slices.Contains(dirs, p.Directory(brokerID)) }
	return m.scan(inDirs, m.changesAfter(removal(brokerID)), summary)
}

// ElectForLeaderless runs an election for each partition without a leader. unfenced is a broker
// that may be elected because the same operation unfences it, or NoBroker.
func (m *Manager) ElectForLeaderless(unfenced int32, summary *Summary) operation.Step {
	return m.scan(isLeaderless, m.changesAfter(brokerChange{removed: NoBroker, unfenced: unfenced}), summary)
}

// NoBroker stands for the absence of a broker id.
const NoBroker int32 = -1

// brokerChange describes what an operation does to a broker. The broker registrations may not show
// the change yet, because the registration's record is part of the same operation.
type brokerChange struct {
	removed         int32 // the broker that leaves the ISR and may not lead, or NoBroker
	uncleanShutdown bool  // the removed broker leaves the ELR too
	unfenced        int32 // the broker that may lead although it is still fenced, or NoBroker
}

func removal(brokerID int32) brokerChange { return brokerChange{removed: brokerID, unfenced: NoBroker} }

// changesAfter returns a function that yields, for a topic, the changeFunc that applies a broker
// change to its partitions (Kafka's generateLeaderAndIsrUpdates).
func (m *Manager) changesAfter(change brokerChange) func(*Topic) changeFunc {
	isActive := func(id int32) bool {
		return id != change.removed && (id == change.unfenced || m.cluster.IsActive(id))
	}

	var uncleanShutdown []int32
	if change.uncleanShutdown {
		uncleanShutdown = []int32{change.removed}
	}
	return func(t *Topic) changeFunc {
		minISR, electionType := m.configs.MinISR(t.Name), election.Online
		if m.configs.UncleanElectionEnabled(t.Name) {
			electionType = election.Unclean
		}
		return func(id int32, p *partition) (metadata.Versioned, bool) {
			builder := m.newBuilderWith(p, t, id, minISR, isActive)
			builder.Election = electionType
			builder.UncleanShutdownReplicas = uncleanShutdown
			builder.TargetISR = registration.Without(p.ISR, change.removed)
			return builder.Build()
		}
	}
}

func isLeaderless(p *partition) bool { return !p.HasLeader() }

func inISROrELR(brokerID int32) func(p *partition) bool {
	return func(p *partition) bool { return slices.Contains(p.ISR, brokerID) || slices.Contains(p.ELR, brokerID) }
}

// maxVisitsPerSlice bounds the partitions that one slice examines, which keeps a slice to a few
// milliseconds even if it changes nothing.
const maxVisitsPerSlice = 50_000

// changeFunc returns the record for one partition of a topic, or false if the partition stays as it
// is.
type changeFunc func(id int32, p *partition) (metadata.Versioned, bool)

// scan returns a step that visits all partitions in order and changes the affected ones. forTopic
// is called once for each topic and slice, so that it can look up the topic's settings; it returns
// nil to skip the topic. Each partition is visited once, even if another event changes it between
// two slices.
func (m *Manager) scan(affected func(*partition) bool, forTopic func(*Topic) changeFunc, summary *Summary) operation.Step {
	var cursor topicPartition
	return func(records *[]metadata.Versioned) bool {
		visitsLeft, changesLeft := maxVisitsPerSlice, max(m.SliceChanges-len(*records), 1)
		for id, t := range m.topics.From(cursor.topicID) {
			if id != cursor.topicID {
				cursor = topicPartition{topicID: id}
			}
			var change changeFunc
			for n := int32(t.partitions.Len()); cursor.partition < n; cursor.partition++ {
				if visitsLeft == 0 || changesLeft == 0 {
					return false
				}
				visitsLeft--
				p, ok := t.partitions.Get(cursor.partition)
				if !ok || !affected(p) {
					continue
				}
				if change == nil {
					change = forTopic(t)
				}
				if change == nil {
					break
				}
				if record, ok := change(cursor.partition, p); ok {
					*records = append(*records, record)
					changesLeft--
					summary.add(t, p, record)
				}
			}
		}
		return true
	}
}
