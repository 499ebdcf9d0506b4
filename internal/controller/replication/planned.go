package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/election"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// PlannedAction is what a PlannedStep does.
type PlannedAction int

// The actions of the balancer.
const (
	Reassign PlannedAction = iota + 1
	CancelReassignment
	// ElectPreferred does nothing if the preferred replica cannot lead, or is on probation.
	ElectPreferred
)

// PlannedStep is the balancer's change of one partition.
type PlannedStep struct {
	TopicID   uuid.UUID
	Partition int32
	// PartitionEpoch is the state that the balancer saw. ElectPreferred ignores it.
	PartitionEpoch int32
	Action         PlannedAction
	// Replicas is the target of Reassign, and Dirs has the log directories of its new replicas.
	Replicas []int32
	Dirs     map[int32]uuid.UUID
}

// PlannedRecords returns the records for steps on distinct partitions. It fails with
// INVALID_UPDATE_VERSION if a partition has changed or a target cannot take its replica. It also
// starts nothing if more reassignments are running than the balancer has seen.
func (m *Manager) PlannedRecords(steps []PlannedStep, reassigning int) (records []metadata.Versioned, err error) {
	var elected Summary
	for _, step := range steps {
		t, p := m.find(topicPartition{step.TopicID, step.Partition})
		if p == nil || step.Action != ElectPreferred && p.PartitionEpoch != step.PartitionEpoch {
			return nil, operation.Rejectf(kerr.InvalidUpdateVersion, "partition %d of topic %s has changed", step.Partition, step.TopicID)
		}
		builder := m.newBuilder(p, t, step.Partition)
		switch step.Action {
		case Reassign:
			if m.reassigning.Len() > reassigning {
				return nil, operation.Rejectf(kerr.InvalidUpdateVersion, "another reassignment has started")
			}
			err = m.startPlanned(builder, step)
		case CancelReassignment:
			err = m.cancelReassignment(builder, t)
		case ElectPreferred:
			if !p.HasLeader() {
				continue
			}
			builder.Election = election.Preferred
		}
		if err != nil {
			return nil, err
		}
		if record, changed := builder.Build(); changed {
			if records = append(records, record); step.Action == ElectPreferred {
				elected.add(t, p, record)
			}
		}
	}
	if len(elected.Partitions) > 0 {
		m.logger.Info("Elected preferred leaders", elected.Attrs("reason", "balancer")...)
	}
	return records, nil
}

// startPlanned is startReassignment for a partition that is not being reassigned. It checks only the
// new replicas, so that those on cordoned or unregistered brokers can stay.
func (m *Manager) startPlanned(builder *election.Builder, step PlannedStep) error {
	p := builder.Partition
	builder.TargetRemoving = slices.Sorted(slices.Values(registration.Without(p.Replicas, step.Replicas...)))
	builder.TargetAdding = slices.Sorted(slices.Values(registration.Without(step.Replicas, p.Replicas...)))
	builder.TargetReplicas, builder.TargetDirs = slices.Concat(step.Replicas, builder.TargetRemoving), step.Dirs
	if len(step.Replicas) != len(p.Replicas) || registration.HasDuplicates(step.Replicas) || p.IsReassigning() {
		return operation.Rejectf(kerr.InvalidReplicaAssignment, "replicas %v cannot replace %v", step.Replicas, p.Replicas)
	}
	for _, id := range builder.TargetAdding {
		dir, hasDir := step.Dirs[id]
		if !m.cluster.IsActive(id) || !m.cluster.Broker(id).HasUncordonedDirs() || hasDir && !m.cluster.IsDirOnline(id, dir) {
			return operation.Rejectf(kerr.InvalidUpdateVersion, "broker %d can no longer take a replica", id)
		}
	}
	return nil
}
