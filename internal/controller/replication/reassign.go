package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
)

// A reassignment has two phases. First, the replica list becomes the union of the old and the new
// replicas, and the partition lists which of them are being added and removed. The leader admits
// the new replicas to the ISR as they catch up. Second, the AlterPartition request that admits the
// last new replica also drops the removed replicas (election.Builder.Build). A reassignment that
// only reorders the replicas completes at once.

// AlterReassignments returns the records that start or cancel reassignments. Partitions succeed or
// fail independently.
func (m *Manager) AlterReassignments(req *protocol.AlterPartitionReassignmentsRequest,
	principal string) (operation.Result[*protocol.AlterPartitionReassignmentsResponse], error) {
	resp := protocol.NewAlterPartitionReassignmentsResponse()
	resp.AllowReplicationFactorChange, resp.ErrorMessage = req.AllowReplicationFactorChange, nil
	res := operation.Atomic(resp)
	var started, canceled Summary
	for i := range req.Topics {
		t := &req.Topics[i]
		topicResult := protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{Name: t.Name}
		for j := range t.Partitions {
			target, summary := &t.Partitions[j], &started
			if target.Replicas == nil {
				summary = &canceled
			}
			record, changed, err := m.alterReassignment(t.Name, target, req.AllowReplicationFactorChange, summary)
			if changed {
				res.Records = append(res.Records, record)
			}
			if len(res.Records) > m.Limit.Records() {
				return res, m.Limit.TooManyRecords()
			}
			result := protocol.AlterPartitionReassignmentsResponseReassignablePartitionResponse{
				PartitionIndex: target.PartitionIndex,
			}
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
			topicResult.Partitions = append(topicResult.Partitions, result)
		}
		resp.Responses = append(resp.Responses, topicResult)
	}
	if len(started.Partitions) > 0 {
		m.logger.Info("Started reassignments", started.Attrs("principal", principal)...)
	}
	if len(canceled.Partitions) > 0 {
		m.logger.Info("Canceled reassignments", canceled.Attrs("principal", principal)...)
	}
	return res, nil
}

func (m *Manager) alterReassignment(topic string,
	target *protocol.AlterPartitionReassignmentsRequestReassignablePartition, allowFactorChange bool,
	summary *Summary) (record metadata.Versioned, changed bool, err error) {
	t, p, err := m.findByName(topic, target.PartitionIndex)
	if err != nil {
		return record, false, err
	}
	builder := m.newBuilder(p, t, target.PartitionIndex)
	if target.Replicas == nil {
		err = m.cancelReassignment(builder, t)
	} else {
		err = m.startReassignment(builder, t, target.Replicas, allowFactorChange)
	}
	if err != nil {
		return record, false, err
	}
	record, changed = builder.Build()
	if changed {
		summary.add(t, p, record)
	}
	return record, changed, nil
}

// startReassignment sets the builder's targets for the first phase (Kafka's
// PartitionReassignmentReplicas). If a reassignment is already running, the new one replaces it. A
// replica that was being added is still being added if the new list names it, and a replica that
// was being removed stays if the new list names it.
func (m *Manager) startReassignment(builder *election.Builder, t *Topic, replicas []int32, allowFactorChange bool) error {
	p, name := builder.Partition, t.partitionName(builder.PartitionID)
	if err := m.checkAssignment(name, replicas, anyReplicationFactor); err != nil {
		return err
	}
	factor := len(registration.Without(p.Replicas, p.RemovingReplicas...))
	if !allowFactorChange && factor != len(replicas) {
		return operation.Rejectf(kerr.InvalidReplicationFactor,
			"partition %s: the request forbids changing the replication factor, but lists %d replicas instead of %d",
			name, len(replicas), factor)
	}
	original := registration.Without(p.Replicas, p.AddingReplicas...)
	builder.TargetRemoving = slices.Sorted(slices.Values(registration.Without(p.Replicas, replicas...)))
	builder.TargetAdding = slices.Sorted(slices.Values(registration.Without(replicas, original...)))
	builder.TargetReplicas = slices.Concat(replicas, builder.TargetRemoving)
	return nil
}

// cancelReassignment restores the original replicas (Kafka's PartitionReassignmentRevert). If no
// original replica is in the ISR, canceling can lose records, so the topic must then allow unclean
// elections.
func (m *Manager) cancelReassignment(builder *election.Builder, t *Topic) error {
	p, name := builder.Partition, t.partitionName(builder.PartitionID)
	if !p.IsReassigning() {
		return operation.Reject(kerr.NoReassignmentInProgress)
	}
	unclean := m.configs.UncleanElectionEnabled(t.Name)
	builder.TargetReplicas = registration.Without(p.Replicas, p.AddingReplicas...)
	builder.TargetISR = registration.Without(p.ISR, p.AddingReplicas...)
	if len(builder.TargetISR) == 0 {
		if len(builder.TargetReplicas) == 0 {
			return operation.Rejectf(kerr.InvalidReplicaAssignment,
				"partition %s has no original replica to return to; start a new reassignment instead", name)
		}
		if !unclean {
			return operation.Rejectf(kerr.InvalidReplicaAssignment,
				"partition %s: canceling could lose records, because no original replica is in the ISR; "+
					"wait for one, or set unclean.leader.election.enable", name)
		}
		builder.TargetISR = builder.TargetReplicas[:1]
	}
	if unclean {
		builder.Election = election.Unclean
	}
	builder.TargetRemoving, builder.TargetAdding = nil, nil
	return nil
}

// ListReassignments returns the running reassignments as of an offset. A nil list means all topics.
func (m *Manager) ListReassignments(topics []protocol.ListPartitionReassignmentsRequestListPartitionReassignmentsTopics,
	offset int64) *protocol.ListPartitionReassignmentsResponse {
	resp := protocol.NewListPartitionReassignmentsResponse()
	resp.ErrorMessage = nil
	addTopic := func(t *Topic, ids []int32) {
		topicResult := protocol.ListPartitionReassignmentsResponseOngoingTopicReassignment{Name: t.Name}
		for _, id := range ids {
			if p, ok := t.partitions.GetAt(id, offset); ok && p.IsReassigning() {
				topicResult.Partitions = append(topicResult.Partitions,
					protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment{
						PartitionIndex: id, Replicas: p.Replicas, AddingReplicas: p.AddingReplicas,
						RemovingReplicas: p.RemovingReplicas,
					})
			}
		}
		if len(topicResult.Partitions) > 0 {
			resp.Topics = append(resp.Topics, topicResult)
		}
	}
	if topics != nil {
		for i := range topics {
			if id, ok := m.idsByName.GetAt(topics[i].Name, offset); ok {
				t, _ := m.topics.GetAt(id, offset)
				addTopic(t, topics[i].PartitionIndexes)
			}
		}
		return resp
	}
	// The set is sorted, so the partitions of a topic are adjacent.
	var t *Topic
	var ids []int32
	for tp := range m.reassigning.AllAt(offset) {
		if t == nil || t.ID != tp.topicID {
			if t != nil {
				addTopic(t, ids)
			}
			t, _ = m.topics.GetAt(tp.topicID, offset)
			ids = nil
		}
		ids = append(ids, tp.partition)
	}
	if t != nil {
		addTopic(t, ids)
	}
	return resp
}
