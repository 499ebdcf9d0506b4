package streams

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	heldTasks   = protocol.StreamsGroupCurrentMemberAssignmentValueTaskIds
	targetTasks = protocol.StreamsGroupTargetAssignmentMemberValueTaskIds
)

// byRole converts the active, standby and warm-up tasks of an assignment.
func byRole[T any](a assignment, convert func(membership.Run) T) (active, standby, warmup []T) {
	return coordinator.ListField(a.Runs(membership.Active), convert), coordinator.ListField(a.Runs(membership.Standby), convert),
		coordinator.ListField(a.Runs(membership.Warmup), convert)
}

// fromRoles is the inverse of byRole.
func fromRoles[T any](memberEpoch int32, convert func(T) membership.Run, lists ...[]T) (a assignment) {
	for role, list := range lists {
		for _, r := range coordinator.ListField(list, convert) {
			a = a.AppendSince(membership.Role(role), r.Key, r.Partitions, r.Epochs, memberEpoch)
		}
	}
	return a.Sorted()
}

// Replay applies a record. id is the member id in its key.
func (g *Group) Replay(recordType int16, id string, value []byte) error {
	switch recordType {
	case recordtype.StreamsGroup:
		return coordinator.ReplayValue(value, func(v *protocol.StreamsGroupMetadataValue) { g.stored, g.Epoch, g.Hash = *v, v.Epoch, v.MetadataHash })
	case recordtype.StreamsMember:
		return coordinator.ReplayValue(value, func(v *metadata) { g.replayMember(id, v) })
	case recordtype.StreamsTargetMetadata:
		return coordinator.ReplayValue(value, func(v *protocol.StreamsGroupTargetAssignmentMetadataValue) {
			if g.TargetEpoch, g.TargetTimeMs = -1, 0; v != nil {
				g.TargetEpoch, g.TargetTimeMs = v.AssignmentEpoch, v.AssignmentTimestamp
			}
		})
	case recordtype.StreamsTargetMember:
		return coordinator.ReplayValue(value, func(v *protocol.StreamsGroupTargetAssignmentMemberValue) {
			if delete(g.Targets, id); v != nil {
				run := func(t targetTasks) membership.Run {
					return membership.Run{Key: t.SubtopologyId, Partitions: t.Partitions}
				}
				g.Targets[id] = fromRoles(0, run, v.ActiveTasks, v.StandbyTasks, v.WarmupTasks)
			}
		})
	case recordtype.StreamsCurrentAssignment:
		return coordinator.ReplayValue(value, func(v *protocol.StreamsGroupCurrentMemberAssignmentValue) { g.ReplayCurrent(id, currentOf(v)) })
	case recordtype.StreamsTopology:
		return coordinator.ReplayValue(value, func(v *topology) {
			g.topology = v
			g.layout = nil
			g.readers = nil
		})
	}
	return nil
}

func (g *Group) replayMember(id string, meta *metadata) {
	delete(g.withEndpoint, id)
	switch {
	case meta == nil:
		delete(g.progress, id)
	case meta.UserEndpoint != nil:
		g.withEndpoint[id] = true
	}
	g.ReplayMember(id, meta)
}

// stateOffset is how much the numbers of member states exceed those of consumer groups.
const stateOffset = 1

func currentOf(v *protocol.StreamsGroupCurrentMemberAssignmentValue) *membership.Current {
	if v == nil {
		return nil
	}
	run := func(t heldTasks) membership.Run {
		return membership.Run{Key: t.SubtopologyId, Partitions: t.Partitions, Epochs: t.AssignmentEpochs}
	}
	return &membership.Current{
		Epoch: v.MemberEpoch, PreviousEpoch: v.PreviousMemberEpoch, State: membership.State(v.State - stateOffset),
		Assigned: fromRoles(v.MemberEpoch, run, v.ActiveTasks, v.StandbyTasks, v.WarmupTasks),
		Revoking: fromRoles(v.MemberEpoch, run, v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation, v.WarmupTasksPendingRevocation),
	}
}

// Profile implements membership.Protocol.
func (g *Group) Profile(meta *metadata) membership.Profile {
	return membership.Profile{InstanceID: coordinator.StringOrEmpty(meta.InstanceId), Process: meta.ProcessId, RebalanceTimeoutMs: meta.RebalanceTimeoutMs}
}

// MemberRecord implements membership.Protocol.
func (g *Group) MemberRecord(id string, meta *metadata) coordinator.Record {
	return coordinator.NewRecord(&protocol.StreamsGroupMemberMetadataKey{GroupId: g.ID, MemberId: id}, meta)
}

// TargetRecord implements membership.Protocol.
func (g *Group) TargetRecord(id string, target assignment) coordinator.Record {
	var v protocol.StreamsGroupTargetAssignmentMemberValue
	v.ActiveTasks, v.StandbyTasks, v.WarmupTasks = byRole(target, func(r membership.Run) targetTasks {
		return targetTasks{SubtopologyId: r.Key, Partitions: r.Partitions}
	})
	return coordinator.NewRecord(&protocol.StreamsGroupTargetAssignmentMemberKey{GroupId: g.ID, MemberId: id}, &v)
}

// CurrentRecord implements membership.Protocol.
func (g *Group) CurrentRecord(id string, c membership.Current) coordinator.Record {
	v := protocol.StreamsGroupCurrentMemberAssignmentValue{MemberEpoch: c.Epoch, PreviousMemberEpoch: c.PreviousEpoch, State: int8(c.State) + stateOffset}
	v.ActiveTasks, v.StandbyTasks, v.WarmupTasks = held(c.Assigned)
	v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation, v.WarmupTasksPendingRevocation = held(c.Revoking)
	return coordinator.NewRecord(&protocol.StreamsGroupCurrentMemberAssignmentKey{GroupId: g.ID, MemberId: id}, &v)
}

// held lists tasks for a record, in which only active ones have epochs.
func held(a assignment) (active, standby, warmup []heldTasks) {
	active, standby, warmup = byRole(a, func(r membership.Run) heldTasks {
		return heldTasks{SubtopologyId: r.Key, Partitions: r.Partitions, AssignmentEpochs: []int32{}}
	})
	for i, r := range a.Runs(membership.Active) {
		active[i].AssignmentEpochs = r.Epochs
	}
	return active, standby, warmup
}

// TargetEpochRecord implements membership.Protocol.
func (g *Group) TargetEpochRecord(epoch int32, timeMs int64) coordinator.Record {
	return coordinator.NewRecord(&protocol.StreamsGroupTargetAssignmentMetadataKey{GroupId: g.ID},
		&protocol.StreamsGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: timeMs})
}

func (g *Group) nextEpochRecord(v protocol.StreamsGroupMetadataValue) coordinator.Record {
	v.Epoch = g.Epoch + 1
	return coordinator.NewRecord(&protocol.StreamsGroupMetadataKey{GroupId: g.ID}, &v)
}

// Tombstones deletes the group.
func (g *Group) Tombstones() []coordinator.Record {
	return append(g.MemberTombstones(), coordinator.Tombstone(&protocol.StreamsGroupMetadataKey{GroupId: g.ID}),
		coordinator.Tombstone(&protocol.StreamsGroupTopologyKey{GroupId: g.ID}))
}
