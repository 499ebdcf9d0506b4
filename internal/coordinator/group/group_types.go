package group

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/group/streams"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// groupType is a group's protocol, as ListGroups reports it.
type groupType int8

const (
	classicType groupType = iota
	consumerType
	shareType
	streamsType
)

var groupTypeNames = [...]string{"classic", "consumer", "share", "streams"}

func (t groupType) String() string { return groupTypeNames[t] }

// anyGroup is a *classicGroup or an *assignedGroup.
type anyGroup interface {
	groupID() string
	groupType() groupType
	stateName() string
	isEmpty() bool
	subscribedTo(topic string) bool
}

// protocolGroup is a *consumer.Group, a *sharegroup.Group or a *streams.Group.
type protocolGroup interface {
	// Replay applies any record of the group except the tombstone that deletes it.
	Replay(recordType int16, name string, value []byte) error
	Loaded()
	Replaces(tombstones []coordinator.Record)
	Written() bool
	Tombstones() []coordinator.Record
	StateName() string
	IsEmpty() bool
	SubscribedTo(topic string) bool
	ValidateCommit(membership.Commit) error
	ValidateFetch(memberID *string, epoch int32) error
}

// assignedGroup is a consumer, share or streams group. The coordinator computes its assignment,
// whereas a classic group's leader computes its own.
type assignedGroup struct {
	protocolGroup
	id   string
	kind groupType

	recordSizes map[recordName]int // see noteRecord
	bytes       int
}

func (g *assignedGroup) groupID() string                { return g.id }
func (g *assignedGroup) groupType() groupType           { return g.kind }
func (g *assignedGroup) stateName() string              { return g.StateName() }
func (g *assignedGroup) isEmpty() bool                  { return g.IsEmpty() }
func (g *assignedGroup) subscribedTo(topic string) bool { return g.SubscribedTo(topic) }

func (s *shard) newAssignedGroup(id string, kind groupType) *assignedGroup {
	g := &assignedGroup{id: id, kind: kind}
	switch kind {
	case shareType:
		g.protocolGroup = sharegroup.New(id, s.rt.Shard, s.host, s.host)
	case streamsType:
		g.protocolGroup = streams.New(id, s.rt.Shard, s.host)
	default:
		g.protocolGroup = consumer.New(id, s.rt.Shard, s.host, s.downgrade)
	}
	return g
}

// groupAs returns the group with this id, if it has type G.
func groupAs[G protocolGroup](s *shard, id string) (g G, ok bool) {
	if a, assigned := s.groups[id].(*assignedGroup); assigned {
		g, ok = a.protocolGroup.(G)
	}
	return g, ok
}

// notFound returns GROUP_ID_NOT_FOUND. The tools print its message as their result, so it matches
// Kafka's.
func (s *shard) notFound(id string, kind groupType) error {
	if s.groups[id] == nil {
		return coordinator.Errorf(kerr.GroupIdNotFound, "Group %s not found.", id)
	}
	return coordinator.Errorf(kerr.GroupIdNotFound, "Group %s is not a %s group.", id, kind)
}

// withGroup runs fn on a group of type G. With create, it creates the group if the id is unused. A
// consumer or streams group may also replace an empty classic group, and inherits its offsets.
func withGroup[G protocolGroup](s *shard, id string, kind groupType, create bool, fn func(G) error) error {
	if g, ok := groupAs[G](s, id); ok {
		return fn(g)
	}
	if old := s.groups[id]; create && (old == nil || old.groupType() == classicType && old.isEmpty() && kind != shareType) {
		return withNewGroup(s, id, kind, fn)
	}
	return s.notFound(id, kind)
}

// withNewGroup runs fn on a new group. The group is kept, and replaces a classic group with the
// same id, only if fn writes a record.
func withNewGroup[G protocolGroup](s *shard, id string, kind groupType, fn func(G) error) error {
	old, _ := s.groups[id].(*classicGroup)
	g := s.newAssignedGroup(id, kind)
	s.groups[id] = g
	if old != nil {
		g.Replaces(groupTombstones(old))
	}
	err := fn(g.protocolGroup.(G))
	switch {
	case old != nil && g.Written():
		s.unloadClassic(old, kerr.RebalanceInProgress)
	case old != nil:
		s.groups[id] = old
	case !g.Written():
		delete(s.groups, id)
	}
	return err
}

// groupTypeOf returns the protocol that a record type belongs to, or false for an unknown record
// type.
func groupTypeOf(key int16) (groupType, bool) {
	switch key {
	case recordtype.ConsumerGroup, recordtype.ConsumerPartitions, recordtype.ConsumerMember,
		recordtype.ConsumerTargetMetadata, recordtype.ConsumerTargetMember, recordtype.ConsumerCurrentAssignment,
		recordtype.ConsumerRegex:
		return consumerType, true
	case recordtype.ShareMember, recordtype.ShareGroup, recordtype.ShareTargetMetadata,
		recordtype.ShareTargetMember, recordtype.ShareCurrentAssignment, recordtype.ShareStatePartitions:
		return shareType, true
	case recordtype.StreamsGroup, recordtype.StreamsMember, recordtype.StreamsTargetMetadata,
		recordtype.StreamsTargetMember, recordtype.StreamsCurrentAssignment, recordtype.StreamsTopology:
		return streamsType, true
	}
	return classicType, false
}

// replayAssigned routes a record to its group. Compaction may have removed the tombstone of an
// earlier group with the same id, so a value of another protocol replaces that group.
func (s *shard) replayAssigned(kind groupType, recordType int16, key *wire.Decoder, value []byte) error {
	id, name := key.String(false), ""
	if key.Remaining() > 0 {
		name = key.String(false)
	}
	if key.Failed() {
		return key.Err()
	}
	g, ok := s.groups[id].(*assignedGroup)
	switch exists := ok && g.kind == kind; {
	case !exists && value == nil:
		return nil
	case !exists:
		g = s.newAssignedGroup(id, kind)
		s.groups[id] = g
	case value == nil &&
		(recordType == recordtype.ConsumerGroup || recordType == recordtype.ShareGroup || recordType == recordtype.StreamsGroup):
		delete(s.groups, id)
		return nil
	}
	g.noteRecord(recordName{recordType, name}, value)
	return g.Replay(recordType, name, value)
}
