package group

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// The value versions that this package writes. It reads all versions.
const (
	groupMetadataVersion      = 3 // the last version without tagged fields, as Kafka 4.4.0 writes
	offsetCommitVersion       = 4 // with the topic id
	offsetCommitExpireVersion = 1 // the only version with an expiry time; used if a commit sets one
)

func offsetKey(group, topic string, partition int32) []byte {
	return coordinator.EncodeKey(&protocol.OffsetCommitKey{Group: group, Topic: topic, Partition: partition})
}

// offsetRecord encodes a committed offset.
func offsetRecord(group, topic string, partition int32, o offset) coordinator.Record {
	version := int16(offsetCommitVersion)
	if o.expireTimeMs >= 0 {
		version = offsetCommitExpireVersion
	}
	return coordinator.Record{
		Key: offsetKey(group, topic, partition),
		Value: coordinator.EncodeValue(&protocol.OffsetCommitValue{
			Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: o.metadata, CommitTimestamp: o.commitTimeMs,
			ExpireTimestamp: o.expireTimeMs, TopicId: o.topicID,
		}, version),
	}
}

func offsetTombstone(group, topic string, partition int32) coordinator.Record {
	return coordinator.Record{Key: offsetKey(group, topic, partition)}
}

// groupRecord encodes a classic group with the given assignments, by member id. If assignments is
// nil, it uses the members' current assignments.
func groupRecord(g *classicGroup, assignments map[string][]byte) coordinator.Record {
	v := protocol.NewGroupMetadataValue()
	v.ProtocolType, v.Protocol = coordinator.StringOrEmpty(g.protocolType), g.protocol
	v.Generation, v.Leader = g.generation, g.leader
	if g.owesRebalance {
		v.Leader = new(noLeaderYet)
	}
	v.CurrentStateTimestamp = g.stateTimeMs
	for _, m := range g.members {
		d := protocol.NewGroupMetadataValueMemberMetadata()
		d.MemberId, d.GroupInstanceId, d.ClientId, d.ClientHost = m.id, m.instanceID, m.clientID, m.clientHost
		d.RebalanceTimeout, d.SessionTimeout = m.rebalanceTimeoutMs, m.sessionTimeoutMs
		d.Subscription, d.Assignment = m.metadata(coordinator.StringOrEmpty(g.protocol)), m.assignment
		if assignments != nil {
			d.Assignment = assignments[m.id]
		}
		v.Members = append(v.Members, d)
	}
	return coordinator.Record{Key: groupKey(g.id), Value: coordinator.EncodeValue(v, groupMetadataVersion)}
}

func groupKey(id string) []byte { return coordinator.EncodeKey(&protocol.GroupMetadataKey{Group: id}) }

// Replay applies one record of the log. It skips unknown record types, which a newer release has
// written and may need again.
func (s *shard) Replay(recordOffset, producerID int64, _ int16, key, value []byte) error {
	// A key starts with its record type as an int16. Offset commits take a fast path.
	if len(key) >= 2 && key[0] == 0 && (int16(key[1]) == recordtype.Offset || int16(key[1]) == recordtype.LegacyOffset) {
		return s.replayOffset(recordOffset, producerID, key[2:], value)
	}
	recordType, d, err := coordinator.SplitKey(key)
	if err != nil {
		return err
	}
	if recordType == recordtype.ClassicGroup {
		var k protocol.GroupMetadataKey
		if err := k.Decode(d, 0); err != nil {
			return err
		}
		return s.replayClassic(k.Group, value)
	}
	kind, known := groupTypeOf(recordType)
	if !known {
		s.rt.Logger().Warn("Skipping a group record that only a newer release can read", "recordType", recordType)
		s.trackUnknownRecord(d.String(false), key, value)
		return nil
	}
	return s.replayServerAssigned(kind, recordType, d, value)
}

// trackUnknownRecord remembers a record of an unknown type, so that its group does not expire. The
// caller assumes that the key starts with the group id, as the keys of all known types do.
func (s *shard) trackUnknownRecord(groupID string, key, value []byte) {
	if value == nil {
		delete(s.unknownRecords[groupID], string(key))
		return
	}
	if s.unknownRecords[groupID] == nil {
		s.unknownRecords[groupID] = make(map[string]struct{})
	}
	s.unknownRecords[groupID][string(key)] = struct{}{}
}

// replayOffset applies an offset commit or its tombstone. Nearly all records of the log are of this
// type, so it calls the decoders directly. Going through the Message interface would move the
// decoders and the value to the heap.
func (s *shard) replayOffset(recordOffset, producerID int64, key, value []byte) error {
	var k protocol.OffsetCommitKey // the legacy key has the same fields
	if err := k.Decode(wire.NewDecoder(key), 0); err != nil {
		return err
	}
	if value == nil {
		s.offsets.replayTombstone(k.Group, k.Topic, k.Partition)
		return nil
	}
	v, d := protocol.NewOffsetCommitValue(), wire.NewDecoder(value)
	if err := v.Decode(d, d.Int16()); err != nil {
		return err
	}
	if _, ok := s.groups[k.Group]; !ok {
		s.groups[k.Group] = s.newClassicGroup(k.Group) // a group that only stores offsets
	}
	s.offsets.replayCommit(producerID, k.Group, k.Topic, k.Partition, offsetFromValue(v, recordOffset))
	return nil
}

// replayClassic replaces a classic group with the contents of its record. It starts no timers;
// shard.Loaded does that after the whole log has been replayed.
func (s *shard) replayClassic(id string, value []byte) error {
	old, classic := s.groups[id].(*classicGroup)
	if classic {
		s.stopTimers(old)
	}
	if value == nil {
		if classic { // otherwise the group has been converted to another protocol
			delete(s.groups, id)
		}
		return nil
	}
	v := protocol.NewGroupMetadataValue()
	if err := coordinator.DecodeValue(v, value); err != nil {
		return err
	}
	g := s.newClassicGroup(id)
	g.state = empty
	if len(v.Members) > 0 {
		g.state = stable
	}
	if v.ProtocolType != "" {
		g.protocolType = &v.ProtocolType
	}
	g.generation, g.stateTimeMs = v.Generation, v.CurrentStateTimestamp
	for i := range v.Members {
		if _, duplicate := g.byID[v.Members[i].MemberId]; duplicate {
			return fmt.Errorf("group %q has member %q twice", id, v.Members[i].MemberId)
		}
		g.add(s.memberFromRecord(g, v, &v.Members[i]), nil)
	}
	g.protocol, g.leader = v.Protocol, v.Leader
	g.owesRebalance = v.Leader != nil && *v.Leader == noLeaderYet
	if g.leader != nil && g.byID[*g.leader] == nil {
		g.leader = nil
		if len(g.members) > 0 {
			g.leader = &g.members[0].id
		}
	}
	g.subscribedTopics = g.parseSubscriptions()
	s.groups[id] = g
	return nil
}

func (s *shard) memberFromRecord(
	g *classicGroup, v *protocol.GroupMetadataValue, d *protocol.GroupMetadataValueMemberMetadata,
) *member {
	m := &member{
		id: d.MemberId, instanceID: d.GroupInstanceId, clientID: d.ClientId, clientHost: d.ClientHost,
		rebalanceTimeoutMs: d.RebalanceTimeout, sessionTimeoutMs: d.SessionTimeout, protocolType: v.ProtocolType,
		protocols:  []memberProtocol{{coordinator.StringOrEmpty(v.Protocol), slices.Clone(d.Subscription)}},
		assignment: slices.Clone(d.Assignment),
	}
	if m.rebalanceTimeoutMs == -1 { // a record of version 0 has no rebalance timeout
		m.rebalanceTimeoutMs = m.sessionTimeoutMs
	}
	m.sessionTimer = s.newSessionTimer(g, m)
	return m
}
