package replication

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/placement"
	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/topicpolicy"
	"github.com/ottla-io/ottla/internal/uuid"
)

type (
	creatableTopic    = protocol.CreateTopicsRequestCreatableTopic
	createTopicResult = protocol.CreateTopicsResponseCreatableTopicResult
)

// ChargeFunc charges the client's mutation quota for partitions that are created or deleted. It
// returns an error if the client is over its quota (KIP-599).
type ChargeFunc func(partitions int) error

// CreateTopics returns the records for a CreateTopics request. Topics succeed or fail
// independently. forwarded is set if a broker has validated the request.
func (m *Manager) CreateTopics(req *protocol.CreateTopicsRequest, principal string, forwarded bool,
	charge ChargeFunc) (operation.Result[*protocol.CreateTopicsResponse], error) {
	resp := protocol.NewCreateTopicsResponse()
	res := operation.Atomic(resp)
	total := int64(0)
	for _, t := range req.Topics {
		switch {
		case len(t.Assignments) > 0:
			total += int64(len(t.Assignments))
		case t.NumPartitions == -1:
			total += int64(m.partitionCount())
		case t.NumPartitions > 0:
			total += int64(t.NumPartitions)
		}
		if total > int64(m.Limit.Records()) {
			return res, m.Limit.TooManyPartitions()
		}
	}
	var created []createTopicResult
	for i := range req.Topics {
		t := &req.Topics[i]
		records, result, err := m.createTopic(t, forwarded)
		if err == nil {
			err = m.checkRules(t, &result)
		}
		if err == nil {
			err = charge(int(result.NumPartitions))
		}
		if err != nil {
			result = CreateTopicError(t.Name, err)
			m.logger.Debug("Rejected topic creation", "topic", t.Name, "error", err, "principal", principal)
		} else {
			created = append(created, result)
			res.Records = append(res.Records, records...)
		}
		resp.Topics = append(resp.Topics, result)
		if len(res.Records) > m.Limit.Records() {
			return res, m.Limit.TooManyRecords()
		}
	}
	if req.ValidateOnly {
		res.Records = nil
	} else {
		m.logCreatedTopics(created, res.Records, principal)
	}
	return res, nil
}

func (m *Manager) logCreatedTopics(created []createTopicResult, records []metadata.Versioned, principal string) {
	switch len(created) {
	case 0:
	case 1:
		t := created[0]
		m.logger.Info("Created topic",
			"topic", t.Name, "topicId", t.TopicId, "partitions", t.NumPartitions,
			"replicationFactor", t.ReplicationFactor, "settings", logattr.List(configs.Describe(records)),
			"principal", principal)
	default:
		var names []string
		var partitions int32
		for _, t := range created {
			names = append(names, t.Name)
			partitions += t.NumPartitions
		}
		m.logger.Info("Created topics",
			"count", len(names), "topics", logattr.List(names), "partitions", partitions, "principal", principal)
	}
}

// CreateTopicError returns the result for a topic that was not created. As in Kafka, its list of
// settings is empty rather than null.
func CreateTopicError(name string, err error) createTopicResult {
	r := protocol.NewCreateTopicsResponseCreatableTopicResult()
	r.Name = name
	r.ErrorCode, r.ErrorMessage = operation.CodeAndMessage(err)
	r.Configs = []protocol.CreateTopicsResponseCreatableTopicConfigs{}
	return r
}

// createTopic validates one topic in Kafka's order: name, settings, assignment.
func (m *Manager) createTopic(t *creatableTopic,
	forwarded bool) (records []metadata.Versioned, result createTopicResult, err error) {
	if err := m.checkNewName(t.Name); err != nil {
		return nil, result, err
	}
	alterations, err := creationConfigs(t)
	if err != nil {
		return nil, result, err
	}
	var configRecords []metadata.Versioned
	if len(alterations) > 0 {
		topic := configs.Resource{Type: configs.Topic, Name: t.Name}
		const isNewTopic = true
		configRecords, err = m.configs.AlterIncremental(topic, alterations, isNewTopic, forwarded)
		if err != nil {
			return nil, result, err
		}
		configRecords = append(configRecords, m.configs.ClearELRRecords(configRecords)...)
	}
	partitions, err := m.newPartitions(t)
	if err != nil {
		return nil, result, err
	}

	id, version := m.NewTopicID(), m.features.MetadataVersion()
	rec := metadata.NewTopicRecord()
	rec.Name, rec.TopicId = t.Name, id
	records = make([]metadata.Versioned, 0, 1+len(configRecords)+len(partitions))
	records = append(records, metadata.Versioned{Record: rec})
	records = append(records, configRecords...)
	for i, p := range partitions {
		records = append(records, version.Versioned(p.Record(id, int32(i), version)))
	}

	result = protocol.NewCreateTopicsResponseCreatableTopicResult()
	result.Name, result.TopicId, result.ErrorMessage = t.Name, id, nil
	result.NumPartitions, result.ReplicationFactor = int32(len(partitions)), int16(len(partitions[0].Replicas))
	result.Configs = m.configs.DescribeNewTopic(t.Name, alterations)
	return records, result, nil
}

// checkRules judges a valid new topic by the cluster's rules. result has the counts with their defaults applied.
func (m *Manager) checkRules(t *creatableTopic, result *createTopicResult) error {
	settings := map[string]string{}
	for _, c := range t.Configs {
		settings[c.Name] = *c.Value
	}
	topic := topicpolicy.Topic{Name: t.Name, Partitions: int(result.NumPartitions), Replicas: int(result.ReplicationFactor)}
	return m.configs.Policy().CheckCreation(topic, settings)
}

func (m *Manager) checkNewName(name string) error {
	if m.idsByName.Has(name) {
		// Keep Kafka's wording, because users' scripts match this message.
		return operation.Rejectf(kerr.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if topicname.CanCollide(name) {
		if names, ok := m.collisions.Get(topicname.CollisionKey(name)); ok {
			for existing := range names.All() {
				return operation.Rejectf(kerr.InvalidTopicException,
					"topic %s would share its metric names with topic %s, because '.' and '_' count as equal; "+
						"choose another name",
					name, existing)
			}
		}
	}
	return topicname.Validate(name)
}

// creationConfigs converts the settings of a new topic. The last value of a repeated setting wins.
func creationConfigs(t *creatableTopic) ([]configs.Alteration, error) {
	var alterations []configs.Alteration
	var nullKeys []string
	last := map[string]int{}
	for i, c := range t.Configs {
		last[c.Name] = i
	}
	for i, c := range t.Configs {
		if c.Value == nil {
			nullKeys = append(nullKeys, c.Name)
			continue
		}
		if i == last[c.Name] {
			alterations = append(alterations, configs.Alteration{Key: c.Name, Op: configs.OpSet, Value: c.Value})
		}
	}
	if len(nullKeys) > 0 {
		return nil, operation.Rejectf(kerr.InvalidConfig,
			"topic %s: the request has no value for %s; give one, or omit the setting", t.Name,
			strings.Join(nullKeys, ", "))
	}
	return alterations, nil
}

// newPartitions returns the partitions of a new topic. It uses the request's assignments if there
// are any, and places the replicas itself otherwise.
func (m *Manager) newPartitions(t *creatableTopic) ([]*partition, error) {
	if len(t.Assignments) > 0 {
		return m.assignedPartitions(t)
	}
	if t.ReplicationFactor < -1 || t.ReplicationFactor == 0 {
		return nil, operation.Rejectf(kerr.InvalidReplicationFactor,
			"topic %s: replication factor %d is invalid; use 1 or more, or -1 for the default", t.Name, t.ReplicationFactor)
	}
	if t.NumPartitions < -1 || t.NumPartitions == 0 {
		return nil, operation.Rejectf(kerr.InvalidPartitions,
			"topic %s: partition count %d is invalid; use 1 or more, or -1 for the default", t.Name, t.NumPartitions)
	}
	count, factor := t.NumPartitions, t.ReplicationFactor
	if count == -1 {
		count = m.partitionCount()
	}
	if factor == -1 {
		factor = m.ReplicationFactor()
	}
	return m.placePartitions(t.Name, int(count), int(factor))
}

func (m *Manager) placePartitions(topic string, count, replicationFactor int) ([]*partition, error) {
	placer := placement.NewStripedPlacer(m.cluster.UsableBrokers(), m.IntN)
	if err := placer.Check(replicationFactor); err != nil {
		return nil, operation.Rejectf(kerr.InvalidReplicationFactor, "topic %s: %v", topic, err)
	}
	partitions := make([]*partition, 0, count)
	for range count {
		p, ok := m.newPartition(placer.Place(replicationFactor))
		if !ok {
			return nil, operation.Rejectf(kerr.InvalidReplicationFactor,
				"topic %s: the chosen brokers are all fenced or shutting down; retry when a broker is active", topic)
		}
		partitions = append(partitions, p)
	}
	return partitions, nil
}

// assignedPartitions returns the partitions of a new topic whose replicas the client chose.
func (m *Manager) assignedPartitions(t *creatableTopic) ([]*partition, error) {
	if t.ReplicationFactor != -1 || t.NumPartitions != -1 {
		return nil, operation.Rejectf(kerr.InvalidRequest,
			"topic %s: the request has both a replica assignment and counts; "+
				"set the partition count and the replication factor to -1",
			t.Name)
	}
	byID := map[int32]*partition{}
	factor := anyReplicationFactor
	for _, a := range t.Assignments {
		if byID[a.PartitionIndex] != nil {
			return nil, operation.Rejectf(kerr.InvalidReplicaAssignment,
				"topic %s: the assignment lists partition %d twice", t.Name, a.PartitionIndex)
		}
		p, err := m.assignedPartition(t.Name, a.PartitionIndex, a.BrokerIds, factor)
		if err != nil {
			return nil, err
		}
		factor = len(a.BrokerIds)
		byID[a.PartitionIndex] = p
	}
	partitions := make([]*partition, len(byID))
	for i := range partitions {
		p := byID[int32(i)]
		if p == nil {
			return nil, operation.Rejectf(kerr.InvalidReplicaAssignment,
				"topic %s: the assignment lacks partition %d; number the partitions from 0 without gaps", t.Name, i)
		}
		partitions[i] = p
	}
	return partitions, nil
}

// assignedPartition returns a new partition on the replicas that a client chose.
func (m *Manager) assignedPartition(topic string, id int32, replicas []int32, replicationFactor int) (*partition, error) {
	name := fmt.Sprintf("%s-%d", topic, id)
	if err := m.checkAssignment(name, replicas, replicationFactor); err != nil {
		return nil, err
	}
	p, ok := m.newPartition(replicas)
	if !ok {
		return nil, operation.Rejectf(kerr.InvalidReplicaAssignment,
			"partition %s: brokers %v are all fenced or shutting down; include an active broker", name, replicas)
	}
	return p, nil
}

// anyReplicationFactor makes checkAssignment accept any number of replicas.
const anyReplicationFactor = -1

// checkAssignment validates the replicas that a client chose for the named partition.
func (m *Manager) checkAssignment(name string, replicas []int32, replicationFactor int) error {
	invalid := func(format string, args ...any) error {
		return operation.Rejectf(kerr.InvalidReplicaAssignment, "partition %s: %s", name, fmt.Sprintf(format, args...))
	}
	if len(replicas) == 0 {
		return invalid("the assignment is empty; list at least one broker")
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		b := m.cluster.Broker(id)
		switch {
		case b == nil:
			return invalid("broker %d has no registration", id)
		case !b.HasUncordonedDirs():
			return invalid("broker %d has only cordoned log directories; choose another broker, or change its cordoned.log.dirs",
				id)
		case i > 0 && id == sorted[i-1]:
			return invalid("the assignment lists broker %d twice", id)
		}
	}
	if replicationFactor != anyReplicationFactor && len(replicas) != replicationFactor {
		return invalid("the assignment has %d replicas, but the topic's other partitions have %d", len(replicas),
			replicationFactor)
	}
	return nil
}

// newPartition returns a partition whose ISR holds the active replicas and whose leader is the
// first of them that is not demoted, if there is one. It returns false if no replica is active.
func (m *Manager) newPartition(replicas []int32) (p *partition, ok bool) {
	assignment := registration.ReplicaState{Replicas: replicas, Directories: make([]uuid.UUID, len(replicas)),
		ISR: make([]int32, 0, len(replicas))}
	for i, id := range replicas {
		assignment.Directories[i] = m.defaultDir(id)
		if m.cluster.IsActive(id) {
			assignment.ISR = append(assignment.ISR, id)
		}
	}
	if len(assignment.ISR) == 0 {
		return nil, false
	}
	// NewReplicaState cannot fail here, because each replica has a directory.
	replicaState, _ := registration.NewReplicaState(assignment, registration.TransientState{})
	return &partition{ReplicaState: replicaState, Leader: m.health.firstLeader(assignment.ISR)}, true
}
