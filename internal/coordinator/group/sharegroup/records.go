package sharegroup

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	targetPartitions = protocol.ShareGroupTargetAssignmentMemberValueTopicPartition
	heldPartitions   = protocol.ShareGroupCurrentMemberAssignmentValueTopicPartitions
	statePartitions  = protocol.ShareGroupStatePartitionMetadataValueTopicPartitionsInfo
)

// topicPartitions is the record types that consist of a topic id and partitions.
type topicPartitions interface {
	targetPartitions | heldPartitions
}

func listed[T topicPartitions](a assignment) []T {
	return coordinator.ListField(a.Runs(membership.Active), func(r membership.Run) T {
		return T(heldPartitions{TopicId: membership.TopicID(r.Key), Partitions: r.Partitions})
	})
}

func assignmentOf[T topicPartitions](topics []T) (a assignment) {
	for _, topic := range topics {
		t := heldPartitions(topic)
		a = a.Append(membership.Active, membership.TopicKey(t.TopicId), t.Partitions)
	}
	return a.Sorted()
}

func (g *Group) replayMember(id string, meta *metadata) {
	if old := g.Members[id]; old != nil {
		g.topics.Add(-1, old.Meta.SubscribedTopicNames...)
	}
	if meta != nil {
		g.topics.Add(1, meta.SubscribedTopicNames...)
	}
	g.ReplayMember(id, meta)
}

// Replay applies a record. id is the member id in its key.
func (g *Group) Replay(recordType int16, id string, value []byte) error {
	if recordType != recordtype.ShareCurrentAssignment {
		g.unsettle()
	}
	switch recordType {
	case recordtype.ShareGroup:
		return coordinator.ReplayValue(value, func(v *protocol.ShareGroupMetadataValue) { g.Epoch, g.Hash = v.Epoch, v.MetadataHash })
	case recordtype.ShareMember:
		return coordinator.ReplayValue(value, func(v *metadata) { g.replayMember(id, v) })
	case recordtype.ShareTargetMetadata:
		return coordinator.ReplayValue(value, func(v *protocol.ShareGroupTargetAssignmentMetadataValue) {
			if g.TargetEpoch, g.TargetTimeMs = -1, 0; v != nil {
				g.TargetEpoch, g.TargetTimeMs = v.AssignmentEpoch, v.AssignmentTimestamp
			}
		})
	case recordtype.ShareTargetMember:
		return coordinator.ReplayValue(value, func(v *protocol.ShareGroupTargetAssignmentMemberValue) {
			if delete(g.Targets, id); v != nil {
				g.Targets[id] = assignmentOf(v.TopicPartitions)
			}
		})
	case recordtype.ShareCurrentAssignment:
		return coordinator.ReplayValue(value, func(v *protocol.ShareGroupCurrentMemberAssignmentValue) {
			var c *membership.Current
			if v != nil {
				c = &membership.Current{Epoch: v.MemberEpoch, PreviousEpoch: v.PreviousMemberEpoch, Assigned: assignmentOf(v.AssignedPartitions)}
			}
			g.ReplayCurrent(id, c)
		})
	case recordtype.ShareStatePartitions:
		return coordinator.ReplayValue(value, g.replayInventory)
	}
	return nil
}

// inventory is the partitions that have, or may have, state in the share coordinator.
type inventory struct {
	initializing, initialized assignment
	deleting                  assignment // whole topics
	// starts has the start offsets of initializing partitions. It is not modified once it is built.
	starts map[membership.Unit]int64
}

// beginning returns the inventory in which the units are being initialized.
func (v inventory) beginning(units assignment) inventory {
	v.initializing = v.initializing.Union(units)
	_, v.deleting = v.deleting.Split(ofSameTopics(units))
	return v
}

func (g *Group) replayInventory(v *protocol.ShareGroupStatePartitionMetadataValue) {
	if g.inventory = (inventory{}); v == nil {
		return
	}
	plain := func(t statePartitions) heldPartitions {
		return heldPartitions{TopicId: t.TopicId, Partitions: t.Partitions}
	}
	g.initializing = assignmentOf(coordinator.ListField(v.InitializingTopics, plain))
	g.starts = decodeStarts(v.InitializingTopics)
	g.initialized = assignmentOf(coordinator.ListField(v.InitializedTopics, plain))
	for _, t := range v.DeletingTopics {
		topic, _ := g.Cluster.TopicByID(t.TopicId)
		g.deleting = g.deleting.Union(topic.Units())
	}
}

func (g *Group) writeInventory(next inventory) error { return g.Apply(g.inventoryRecord(next)) }

// inventoryRecord leaves out topics that no longer exist: the share coordinator drops their state itself.
func (g *Group) inventoryRecord(next inventory) coordinator.Record {
	named := func(a assignment) (topics []statePartitions) {
		for t, partitions := range a.ByTopic(g.Cluster) {
			topics = append(topics, statePartitions{TopicId: t.ID, TopicName: t.Name, Partitions: partitions})
		}
		return topics
	}
	v := protocol.ShareGroupStatePartitionMetadataValue{InitializingTopics: named(next.initializing), InitializedTopics: named(next.initialized)}
	for i, t := range v.InitializingTopics {
		v.InitializingTopics[i].UnknownTags = encodeStarts(t, next.starts)
	}
	for t := range next.deleting.ByTopic(g.Cluster) {
		v.DeletingTopics = append(v.DeletingTopics, protocol.ShareGroupStatePartitionMetadataValueTopicInfo{TopicId: t.ID, TopicName: t.Name})
	}
	return coordinator.NewRecord(&protocol.ShareGroupStatePartitionMetadataKey{GroupId: g.ID}, &v)
}

// Profile implements membership.Protocol.
func (g *Group) Profile(*metadata) membership.Profile { return membership.Profile{} }

// MemberRecord implements membership.Protocol.
func (g *Group) MemberRecord(id string, meta *metadata) coordinator.Record {
	return coordinator.NewRecord(&protocol.ShareGroupMemberMetadataKey{GroupId: g.ID, MemberId: id}, meta)
}

// TargetRecord implements membership.Protocol.
func (g *Group) TargetRecord(id string, target assignment) coordinator.Record {
	return coordinator.NewRecord(&protocol.ShareGroupTargetAssignmentMemberKey{GroupId: g.ID, MemberId: id},
		&protocol.ShareGroupTargetAssignmentMemberValue{TopicPartitions: listed[targetPartitions](target)})
}

// CurrentRecord implements membership.Protocol.
func (g *Group) CurrentRecord(id string, c membership.Current) coordinator.Record {
	return coordinator.NewRecord(&protocol.ShareGroupCurrentMemberAssignmentKey{GroupId: g.ID, MemberId: id},
		&protocol.ShareGroupCurrentMemberAssignmentValue{MemberEpoch: c.Epoch, PreviousMemberEpoch: c.PreviousEpoch, AssignedPartitions: listed[heldPartitions](c.Assigned)})
}

// TargetEpochRecord implements membership.Protocol.
func (g *Group) TargetEpochRecord(epoch int32, timeMs int64) coordinator.Record {
	return coordinator.NewRecord(&protocol.ShareGroupTargetAssignmentMetadataKey{GroupId: g.ID},
		&protocol.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: timeMs})
}

func (g *Group) nextEpochRecord(topics []string) coordinator.Record {
	return coordinator.NewRecord(&protocol.ShareGroupMetadataKey{GroupId: g.ID}, &protocol.ShareGroupMetadataValue{Epoch: g.Epoch + 1, MetadataHash: g.hash(topics)})
}

// Tombstones deletes the group. DeleteState has to come first.
func (g *Group) Tombstones() []coordinator.Record {
	return append(g.MemberTombstones(), coordinator.Tombstone(&protocol.ShareGroupStatePartitionMetadataKey{GroupId: g.ID}),
		coordinator.Tombstone(&protocol.ShareGroupMetadataKey{GroupId: g.ID}))
}
