package consumer

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Replay applies a record. name is the member id or the regular expression in its key.
func (g *Group) Replay(recordType int16, name string, value []byte) error {
	switch recordType {
	case recordtype.ConsumerGroup:
		return coordinator.ReplayValue(value, func(v *protocol.ConsumerGroupMetadataValue) { g.Epoch, g.Hash = v.Epoch, v.MetadataHash })
	case recordtype.ConsumerMember:
		return coordinator.ReplayValue(value, func(v *metadata) { g.replayMember(name, v) })
	case recordtype.ConsumerTargetMetadata:
		return coordinator.ReplayValue(value, func(v *protocol.ConsumerGroupTargetAssignmentMetadataValue) {
			if g.TargetEpoch, g.TargetTimeMs = -1, 0; v != nil {
				g.TargetEpoch, g.TargetTimeMs = v.AssignmentEpoch, v.AssignmentTimestamp
			}
		})
	case recordtype.ConsumerTargetMember:
		return coordinator.ReplayValue(value, func(v *protocol.ConsumerGroupTargetAssignmentMemberValue) { g.replayTarget(name, v) })
	case recordtype.ConsumerCurrentAssignment:
		return coordinator.ReplayValue(value, func(v *protocol.ConsumerGroupCurrentMemberAssignmentValue) { g.ReplayCurrent(name, currentOf(v)) })
	case recordtype.ConsumerRegex:
		return coordinator.ReplayValue(value, func(v *resolution) {
			if delete(g.resolved, name); v != nil {
				slices.Sort(v.Topics)
				g.resolved[name] = v
			}
		})
	case recordtype.ConsumerPartitions: // the metadata hash has replaced it
	}
	return nil
}

func (g *Group) replayMember(id string, v *metadata) {
	if old := g.Members[id]; old != nil {
		g.count(&old.Meta, -1)
		g.classic.count(&old.Meta, -1)
	}
	if v != nil {
		slices.Sort(v.SubscribedTopicNames)
		g.count(v, 1)
		g.classic.count(v, 1)
	}
	g.ReplayMember(id, v)
}

func (g *Group) replayTarget(id string, v *protocol.ConsumerGroupTargetAssignmentMemberValue) {
	if delete(g.Targets, id); v == nil {
		return
	}
	var a assignment
	for _, t := range v.TopicPartitions {
		a = a.Append(membership.Active, membership.TopicKey(t.TopicId), t.Partitions)
	}
	g.Targets[id] = a.Sorted()
}

type heldPartitions = protocol.ConsumerGroupCurrentMemberAssignmentValueTopicPartitions

func currentOf(v *protocol.ConsumerGroupCurrentMemberAssignmentValue) *membership.Current {
	if v == nil {
		return nil
	}
	read := func(topics []heldPartitions) (a assignment) {
		for _, t := range topics {
			a = a.AppendSince(membership.Active, membership.TopicKey(t.TopicId), t.Partitions, t.AssignmentEpochs, v.MemberEpoch)
		}
		return a.Sorted()
	}
	return &membership.Current{
		Epoch: v.MemberEpoch, PreviousEpoch: v.PreviousMemberEpoch, State: membership.State(v.State),
		Assigned: read(v.AssignedPartitions), Revoking: read(v.PartitionsPendingRevocation),
	}
}

// Profile implements membership.Protocol.
func (g *Group) Profile(meta *metadata) membership.Profile {
	p := membership.Profile{InstanceID: coordinator.StringOrEmpty(meta.InstanceId), RebalanceTimeoutMs: meta.RebalanceTimeoutMs}
	if isClassic(meta) {
		p.SessionTimeoutMs = meta.ClassicMemberMetadata.SessionTimeoutMs
	}
	return p
}

// MemberRecord implements membership.Protocol.
func (g *Group) MemberRecord(id string, meta *metadata) coordinator.Record {
	return coordinator.NewRecord(&protocol.ConsumerGroupMemberMetadataKey{GroupId: g.ID, MemberId: id}, meta)
}

// TargetRecord implements membership.Protocol.
func (g *Group) TargetRecord(id string, target assignment) coordinator.Record {
	type topic = protocol.ConsumerGroupTargetAssignmentMemberValueTopicPartition
	return coordinator.NewRecord(&protocol.ConsumerGroupTargetAssignmentMemberKey{GroupId: g.ID, MemberId: id},
		&protocol.ConsumerGroupTargetAssignmentMemberValue{TopicPartitions: coordinator.ListField(target.Runs(membership.Active), func(r membership.Run) topic {
			return topic{TopicId: membership.TopicID(r.Key), Partitions: r.Partitions}
		})})
}

// CurrentRecord implements membership.Protocol.
func (g *Group) CurrentRecord(id string, c membership.Current) coordinator.Record {
	write := func(a assignment) []heldPartitions {
		return coordinator.ListField(a.Runs(membership.Active), func(r membership.Run) heldPartitions {
			return heldPartitions{TopicId: membership.TopicID(r.Key), Partitions: r.Partitions, AssignmentEpochs: r.Epochs}
		})
	}
	return coordinator.NewRecord(&protocol.ConsumerGroupCurrentMemberAssignmentKey{GroupId: g.ID, MemberId: id},
		&protocol.ConsumerGroupCurrentMemberAssignmentValue{
			MemberEpoch: c.Epoch, PreviousMemberEpoch: c.PreviousEpoch, State: int8(c.State),
			AssignedPartitions: write(c.Assigned), PartitionsPendingRevocation: write(c.Revoking),
		})
}

// TargetEpochRecord implements membership.Protocol.
func (g *Group) TargetEpochRecord(epoch int32, timeMs int64) coordinator.Record {
	return coordinator.NewRecord(&protocol.ConsumerGroupTargetAssignmentMetadataKey{GroupId: g.ID},
		&protocol.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: timeMs})
}

func (g *Group) epochRecord(epoch int32, hash int64) coordinator.Record {
	return coordinator.NewRecord(&protocol.ConsumerGroupMetadataKey{GroupId: g.ID}, &protocol.ConsumerGroupMetadataValue{Epoch: epoch, MetadataHash: hash})
}

func (g *Group) regexKey(expr string) coordinator.Message {
	return &protocol.ConsumerGroupRegularExpressionKey{GroupId: g.ID, RegularExpression: expr}
}

// Tombstones deletes the group.
func (g *Group) Tombstones() []coordinator.Record {
	records := g.MemberTombstones()
	for _, expr := range slices.Sorted(maps.Keys(g.resolved)) {
		records = append(records, coordinator.Tombstone(g.regexKey(expr)))
	}
	return append(records, coordinator.Tombstone(&protocol.ConsumerGroupPartitionMetadataKey{GroupId: g.ID}),
		coordinator.Tombstone(&protocol.ConsumerGroupMetadataKey{GroupId: g.ID}))
}
