package replication

import (
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// CreatePartitions returns the records that add partitions to topics. Topics succeed or fail
// independently, and topicErrs[i] is set to the error of topics[i], or nil.
func (m *Manager) CreatePartitions(topics []*protocol.CreatePartitionsRequestCreatePartitionsTopic, topicErrs []error,
	charge ChargeFunc) ([]metadata.Versioned, error) {
	total := int64(0)
	for _, t := range topics {
		if existing := m.TopicByName(t.Name); existing != nil && t.Count >= 0 {
			total += max(0, int64(t.Count)-int64(existing.partitions.Len()))
		}
		if total > int64(m.Limit.Records()) {
			return nil, m.Limit.TooManyPartitions()
		}
	}
	var records []metadata.Versioned
	for i, t := range topics {
		if topicErrs[i] = m.refuseMirrorTopic(t.Name); topicErrs[i] != nil {
			continue
		}
		added, err := m.addPartitions(t)
		if err == nil {
			replicas := len(added[0].Record.(*metadata.PartitionRecord).Replicas)
			err = m.configs.Policy().CheckGrowth(topicpolicy.Topic{Name: t.Name, Partitions: int(t.Count), Replicas: replicas})
		}
		if err == nil {
			err = charge(len(added))
		}
		topicErrs[i] = err
		if err != nil {
			continue
		}
		records = append(records, added...)
		if len(records) > m.Limit.Records() {
			return nil, m.Limit.TooManyRecords()
		}
	}
	return records, nil
}

// addPartitions validates the request for one topic and returns the records of its new partitions.
func (m *Manager) addPartitions(req *protocol.CreatePartitionsRequestCreatePartitionsTopic) ([]metadata.Versioned, error) {
	t := m.TopicByName(req.Name)
	if t == nil {
		return nil, operation.Reject(kerr.UnknownTopicOrPartition)
	}
	current := int32(t.partitions.Len())
	if req.Count <= current {
		return nil, operation.Rejectf(kerr.InvalidPartitions,
			"topic %s already has %d partitions; request a total above that, not %d", t.Name, current, req.Count)
	}
	additional := int(req.Count - current)
	if req.Assignments != nil && len(req.Assignments) != additional {
		return nil, operation.Rejectf(kerr.InvalidReplicaAssignment,
			"topic %s: the request adds %d partitions but assigns %d; give one assignment for each new partition",
			t.Name, additional, len(req.Assignments))
	}
	if int(additional) > m.Limit.Records() {
		return nil, m.Limit.TooManyRecords()
	}
	first, _ := t.partitions.Get(0)
	if first == nil {
		return nil, operation.Rejectf(kerr.UnknownServerError, "topic %s has no partition 0", t.Name)
	}
	// During a reassignment, the replicas are the old and the new ones together.
	partitions, err := m.additionalPartitions(req, current, len(registration.Without(first.Replicas, first.RemovingReplicas...)))
	if err != nil {
		return nil, err
	}
	version := m.features.MetadataVersion()
	records := make([]metadata.Versioned, 0, additional)
	for i, p := range partitions {
		records = append(records, version.Versioned(p.Record(t.ID, current+int32(i), version)))
	}
	return records, nil
}

// additionalPartitions returns the new partitions from firstID on. It uses the request's
// assignments if there are any, and places the replicas itself otherwise.
func (m *Manager) additionalPartitions(req *protocol.CreatePartitionsRequestCreatePartitionsTopic, firstID int32,
	replicationFactor int) ([]*partition, error) {
	if req.Assignments == nil {
		return m.placePartitions(req.Name, int(req.Count-firstID), replicationFactor)
	}

	var partitions []*partition
	for i, a := range req.Assignments {
		p, err := m.assignedPartition(req.Name, firstID+int32(i), a.BrokerIds, replicationFactor)
		if err != nil {
			return nil, err
		}
		partitions = append(partitions, p)
	}
	return partitions, nil
}
