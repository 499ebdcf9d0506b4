package replication

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
)

// isrMember is a replica in a proposed ISR, with the broker epoch that the leader saw in its
// fetches.
type isrMember struct {
	id    int32
	epoch int64 // -1 if unknown
}

// AlterPartition returns the records for the ISR changes that a leader proposes. Partitions succeed
// or fail independently. The controller does not log each ISR change, because the partition's
// leader logs it together with the reason.
func (m *Manager) AlterPartition(req *protocol.AlterPartitionRequest,
	apiVersion int16) (operation.Result[*protocol.AlterPartitionResponse], error) {
	resp := protocol.NewAlterPartitionResponse()
	res := operation.Result[*protocol.AlterPartitionResponse]{Response: resp}
	if err := m.cluster.CheckBrokerEpoch(req.BrokerId, req.BrokerEpoch); err != nil {
		return res, err
	}
	var reassigned Summary
	for _, topic := range req.Topics {
		topicResult := protocol.AlterPartitionResponseTopicData{TopicId: topic.TopicId}
		t, _ := m.topics.Get(topic.TopicId)
		for i := range topic.Partitions {
			proposal := &topic.Partitions[i]
			result := protocol.AlterPartitionResponsePartitionData{PartitionIndex: proposal.PartitionIndex}
			if t == nil {
				result.ErrorCode = kerr.UnknownTopicId.Code
			} else if record, changed := m.alterISR(req.BrokerId, t, proposal, apiVersion, &result, &reassigned); changed {
				res.Records = append(res.Records, record)
			}
			topicResult.Partitions = append(topicResult.Partitions, result)
		}
		resp.Topics = append(resp.Topics, topicResult)
	}
	if len(reassigned.Partitions) > 0 {
		m.logger.Info("Completed reassignments", reassigned.Attrs()...)
	}
	return res, nil
}

// alterISR handles one partition: it fills in result, and returns the record if the partition
// changes. It adds the partition to the summary reassigned if the new ISR completes a reassignment.
func (m *Manager) alterISR(brokerID int32, t *Topic, req *protocol.AlterPartitionRequestPartitionData, apiVersion int16,
	result *protocol.AlterPartitionResponsePartitionData, reassigned *Summary) (record metadata.Versioned, changed bool) {
	id := req.PartitionIndex
	p, _ := t.partitions.Get(id)
	isr, members := proposedISR(req, apiVersion)
	err := validateProposal(brokerID, p, req, isr)
	if err == nil {
		err = m.checkEligible(members)
	}
	if err == nil {
		err = m.checkDirsOnline(p, isr)
	}
	if err == nil {
		err = m.checkNotDemoted(t, p, isr)
	}
	if err != nil {
		m.logger.Debug("Rejected ISR change", "topic", t.Name, "partition", id, "broker", brokerID, "error", err)
		result.ErrorCode = kerr.Code(err)
		return record, false
	}

	builder := m.newBuilder(p, t, id)
	if m.configs.UncleanElectionEnabled(t.Name) {
		builder.Election = election.Unclean
	}
	builder.TargetISR = isr
	builder.TargetRecoveryState = req.LeaderRecoveryState
	record, changed = builder.Build()
	if changed {
		r := record.Record.(*metadata.PartitionChangeRecord)
		next, err := p.Merge(r)
		if err != nil {
			panic(fmt.Sprintf("controller: the new ISR of %s does not apply: %v", t.partitionName(id), err))
		}
		if p.IsReassigning() && !next.IsReassigning() {
			reassigned.add(t, p, record)
		}
		if r.Leader != brokerID && r.Leader != registration.NoLeaderChange {
			// The completed reassignment has replaced the leader. The record is still written.
			// NEW_LEADER_ELECTED tells the old leader to wait for the new metadata.
			result.ErrorCode = kerr.NewLeaderElected.Code
			return record, true
		}
		p = next
	}
	result.LeaderId, result.LeaderEpoch, result.PartitionEpoch = p.Leader, p.LeaderEpoch, p.PartitionEpoch
	result.Isr, result.LeaderRecoveryState = p.ISR, p.LeaderRecoveryState
	return record, changed
}

// proposedISR reads the ISR from either version of the request. Version 3 added the broker epochs.
func proposedISR(req *protocol.AlterPartitionRequestPartitionData, apiVersion int16) (isr []int32, members []isrMember) {
	if apiVersion >= 3 {
		for _, s := range req.NewIsrWithEpochs {
			members = append(members, isrMember{s.BrokerId, s.BrokerEpoch})
		}
	} else {
		for _, id := range req.NewIsr {
			members = append(members, isrMember{id, -1})
		}
	}
	isr = make([]int32, len(members))
	for i, member := range members {
		isr[i] = member.id
	}
	return isr, members
}

// validateProposal rejects an ISR change that is stale or malformed. If the leader knows a newer
// epoch than this controller does, another controller must have taken over, so the error is
// NOT_CONTROLLER.
func validateProposal(brokerID int32, p *partition, req *protocol.AlterPartitionRequestPartitionData, isr []int32) error {
	switch {
	case p == nil:
		return operation.Reject(kerr.UnknownTopicOrPartition)
	case req.LeaderEpoch > p.LeaderEpoch:
		return operation.Rejectf(kerr.NotController,
			"leader epoch %d is ahead of the controller's %d", req.LeaderEpoch, p.LeaderEpoch)
	case req.PartitionEpoch > p.PartitionEpoch:
		return operation.Rejectf(kerr.NotController,
			"partition epoch %d is ahead of the controller's %d", req.PartitionEpoch, p.PartitionEpoch)
	case req.LeaderEpoch < p.LeaderEpoch:
		return operation.Rejectf(kerr.FencedLeaderEpoch, "leader epoch %d is behind %d", req.LeaderEpoch, p.LeaderEpoch)
	case brokerID != p.Leader:
		return operation.Rejectf(kerr.InvalidRequest, "broker %d leads the partition", p.Leader)
	case req.PartitionEpoch < p.PartitionEpoch:
		return operation.Rejectf(kerr.InvalidUpdateVersion,
			"partition epoch %d is behind %d", req.PartitionEpoch, p.PartitionEpoch)
	case !registration.ValidISR(p.Replicas, isr):
		return operation.Rejectf(kerr.InvalidRequest, "ISR %v is not a subset of the replicas %v", isr, p.Replicas)
	case !slices.Contains(isr, p.Leader):
		return operation.Rejectf(kerr.InvalidRequest, "ISR %v lacks the leader", isr)
	case req.LeaderRecoveryState != registration.Recovered && req.LeaderRecoveryState != registration.Recovering:
		return operation.Rejectf(kerr.InvalidRequest, "leader recovery state %d is unknown", req.LeaderRecoveryState)
	case req.LeaderRecoveryState == registration.Recovering && len(isr) > 1:
		return operation.Rejectf(kerr.InvalidRequest, "a recovering leader must be alone in its ISR")
	case p.LeaderRecoveryState == registration.Recovered && req.LeaderRecoveryState == registration.Recovering:
		return operation.Rejectf(kerr.InvalidRequest, "only an unclean election starts leader recovery")
	}
	return nil
}

// checkEligible rejects an ISR with a broker that is not active. It also rejects a broker that has
// restarted since the leader saw it catch up, because the restart may have lost records (KIP-903).
func (m *Manager) checkEligible(members []isrMember) error {
	for _, member := range members {
		switch b := m.cluster.Broker(member.id); {
		case b == nil:
			return operation.Rejectf(kerr.IneligibleReplica, "broker %d has no registration", member.id)
		case b.InControlledShutdown:
			return operation.Rejectf(kerr.IneligibleReplica, "broker %d is shutting down", member.id)
		case b.Fenced || m.cluster.IsLeaving(member.id):
			return operation.Rejectf(kerr.IneligibleReplica, "broker %d is fenced", member.id)
		case member.epoch != -1 && member.epoch != b.Epoch:
			return operation.Rejectf(kerr.IneligibleReplica,
				"broker %d has epoch %d, not %d", member.id, b.Epoch, member.epoch)
		}
	}
	return nil
}

// checkDirsOnline rejects an ISR that adds a replica whose directory is offline. The leader may still see
// that replica as caught up. It would never remove it from a quiet partition, so it could become the last
// member, which cannot lead.
func (m *Manager) checkDirsOnline(p *partition, isr []int32) error {
	for _, id := range isr {
		if dir := p.Directory(id); !slices.Contains(p.ISR, id) && !m.cluster.IsDirOnline(id, dir) {
			return operation.Rejectf(kerr.IneligibleReplica, "log directory %s of broker %d is offline", dir, id)
		}
	}
	return nil
}
