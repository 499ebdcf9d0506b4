package replication

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The election types of an ElectLeaders request.
const (
	requestPreferred = 0
	requestUnclean   = 1
)

// ElectLeaders returns the records for an ElectLeaders request. A null list of partitions means all
// partitions, and the response then omits the partitions that need no election.
func (m *Manager) ElectLeaders(req *protocol.ElectLeadersRequest,
	principal string) (operation.Result[*protocol.ElectLeadersResponse], error) {
	resp := protocol.NewElectLeadersResponse()
	res := operation.Result[*protocol.ElectLeadersResponse]{Response: resp}
	var electionType election.Type
	switch req.ElectionType {
	case requestPreferred:
		electionType = election.Preferred
	case requestUnclean:
		electionType = election.Unclean
	default:
		return res, operation.Rejectf(kerr.InvalidRequest,
			"election type %d is unknown; use 0 (preferred) or 1 (unclean)", req.ElectionType)
	}
	topics := req.TopicPartitions
	if topics == nil {
		topics = m.partitionsNeeding(electionType)
	}

	var summary Summary
	awaitsReports := false
	for _, t := range topics {
		topicResult := protocol.ElectLeadersResponseReplicaElectionResult{Topic: t.Topic}
		for _, id := range t.Partitions {
			record, err := m.electLeader(t.Topic, id, electionType, &summary)
			awaitsReports = awaitsReports || errors.Is(err, ErrAwaitingReports)
			if err == nil {
				res.Records = append(res.Records, record)
			}
			if len(res.Records) > m.Limit.Records() {
				return res, m.Limit.TooManyRecords()
			}
			result := protocol.ElectLeadersResponsePartitionResult{PartitionId: id}
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
			topicResult.PartitionResult = append(topicResult.PartitionResult, result)
		}
		resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, topicResult)
	}
	if awaitsReports {
		return operation.Result[*protocol.ElectLeadersResponse]{}, ErrAwaitingReports
	}
	if len(res.Records) > 0 {
		m.logger.Info("Elected leaders on request",
			summary.Attrs("unclean", electionType == election.Unclean, "principal", principal)...)
	}
	return res, nil
}

// partitionsNeeding lists every topic, sorted by name, with its partitions that need an election.
func (m *Manager) partitionsNeeding(electionType election.Type) []protocol.ElectLeadersRequestTopicPartitions {
	var topics []protocol.ElectLeadersRequestTopicPartitions
	for name := range m.idsByName.All() {
		t := protocol.ElectLeadersRequestTopicPartitions{Topic: name}
		for id, p := range m.TopicByName(name).partitions.All() {
			if needsElection(p, electionType) {
				t.Partitions = append(t.Partitions, id)
			}
		}
		topics = append(topics, t)
	}
	return topics
}

func needsElection(p *partition, electionType election.Type) bool {
	if electionType == election.Preferred {
		return !p.HasPreferredLeader()
	}
	return !p.HasLeader()
}

func (m *Manager) electLeader(topic string, id int32, electionType election.Type,
	summary *Summary) (metadata.Versioned, error) {
	t, p, err := m.findByName(topic, id)
	if err != nil {
		return metadata.Versioned{}, err
	}
	if !needsElection(p, electionType) {
		return metadata.Versioned{}, operation.Rejectf(kerr.ElectionNotNeeded,
			"partition %s is already led by broker %d", t.partitionName(id), p.Leader)
	}
	builder := m.newBuilder(p, t, id)
	builder.Election = electionType
	// An operator's request overrides the probation of a broker that was demoted.
	builder.LastResorts = slices.DeleteFunc(builder.LastResorts, func(broker int32) bool {
		return !m.health.isDemoted(broker) && !m.health.handsOver(broker, t.ID, id)
	})
	record, changed := builder.Build()
	_, awaitsReports := m.reports.waits[electionKey{topicPartition{t.ID, id}, true}]
	switch {
	case awaitsReports && electionType == election.Unclean:
		return record, ErrAwaitingReports
	case changed:
		summary.add(t, p, record)
		return record, nil
	case electionType == election.Preferred && slices.Contains(builder.LastResorts, p.Replicas[0]):
		return record, operation.Rejectf(kerr.PreferredLeaderNotAvailable,
			"partition %s: preferred leader %d is demoted, out of disk space or damaged; run ottla explain problems",
			t.partitionName(id), p.Replicas[0])
	case electionType == election.Preferred:
		return record, operation.Rejectf(kerr.PreferredLeaderNotAvailable,
			"partition %s: preferred leader %d is offline or not in the ISR; retry when it has caught up",
			t.partitionName(id), p.Replicas[0])
	}
	return record, operation.Rejectf(kerr.EligibleLeadersNotAvailable,
		"partition %s: no replica is online; start one of the brokers %v", t.partitionName(id), p.Replicas)
}

// BalanceLeaders returns the periodic operation that gives leadership back to preferred replicas
// (auto.leader.rebalance.enable), except on the brokers that have just started.
func (m *Manager) BalanceLeaders(justStarted ...int32) operation.Steps {
	if m.numImbalanced.Get() == 0 {
		return nil
	}
	imbalanced := func(p *partition) bool {
		return !p.HasPreferredLeader() && !slices.Contains(justStarted, p.Replicas[0])
	}
	var summary Summary
	return operation.Steps{
		m.scan(imbalanced, m.elect(election.Preferred), &summary),
		operation.Do(func() {
			if len(summary.Partitions) > 0 {
				m.logger.Info("Elected preferred leaders", summary.Attrs("reason", "periodic rebalance")...)
			}
		}),
	}
}

// ElectUncleanly returns the periodic operation that elects leaders for the offline partitions of
// topics with unclean.leader.election.enable. ReportUncleanElections logs the outcome.
func (m *Manager) ElectUncleanly() operation.Steps {
	if !m.HasLeaderlessPartitions() {
		return nil
	}
	ifEnabled := func(t *Topic) changeFunc {
		if !m.configs.UncleanElectionEnabled(t.Name) {
			return nil
		}
		return m.elect(election.Unclean)(t)
	}
	return operation.Steps{m.scan(isLeaderless, ifEnabled, new(Summary))}
}

// elect returns a function that yields, for a topic, the changeFunc that runs an election among the
// active brokers.
func (m *Manager) elect(electionType election.Type) func(*Topic) changeFunc {
	return func(t *Topic) changeFunc {
		minISR := m.configs.MinISR(t.Name)
		return func(id int32, p *partition) (metadata.Versioned, bool) {
			builder := m.newBuilderWith(p, t, id, minISR, m.cluster.IsActive)
			builder.Election = electionType
			return builder.Build()
		}
	}
}
