package group

import (
	"github.com/ottla-io/ottla/internal/condition"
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

// anyGroup is a *classicGroup or a *serverAssignedGroup.
type anyGroup interface {
	groupID() string
	groupType() groupType
	stateName() string
	isEmpty() bool
	subscribedTo(topic string) bool
	subscriptions() []string // in no order, and possibly repeated
	memberCount() int
	owners() ownerFinder
	lastChangeMs() int64 // when the group's members or its state last changed
	eachWait(nowMs int64, visit func(condition.Wait))
	resumedMs() int64 // when a wait of at least condition.BehindAfter has last ended, or 0
}

// protocolGroup is the implementation of a group in the package of its protocol: a *consumer.Group,
// a *sharegroup.Group or a *streams.Group.
type protocolGroup interface {
	// Replay applies any record of the group except the tombstone that deletes it.
	Replay(recordType int16, name string, value []byte) error
	// Loaded starts the group's timers after the shard has replayed its log.
	Loaded()
	// Replaces takes the tombstones of an earlier group with the same id. The group writes them
	// together with its own first records.
	Replaces(tombstones []coordinator.Record)
	// Written reports whether the group has written any record.
	Written() bool
	// Tombstones returns the records that delete the group.
	Tombstones() []coordinator.Record
	StateName() string
	IsEmpty() bool
	SubscribedTo(topic string) bool
	Subscriptions() []string
	MemberCount() int
	ValidateCommit(membership.Commit) error
	ValidateFetch(memberID *string, epoch int32) error
}

// serverAssignedGroup is a consumer, share or streams group. In these groups the coordinator
// computes the assignment, whereas in a classic group one of the clients does.
type serverAssignedGroup struct {
	protocolGroup
	id   string
	kind groupType
	// changedMs is the time of the group's last record. For an empty group, that is when the last member
	// left: its leaving bumps the group epoch, whose record compaction keeps.
	changedMs int64

	recordSizes map[recordName]int // the estimated memory of each of the group's records
	totalBytes  int                // the sum of recordSizes
}

func (g *serverAssignedGroup) groupID() string                { return g.id }
func (g *serverAssignedGroup) groupType() groupType           { return g.kind }
func (g *serverAssignedGroup) stateName() string              { return g.StateName() }
func (g *serverAssignedGroup) isEmpty() bool                  { return g.IsEmpty() }
func (g *serverAssignedGroup) subscribedTo(topic string) bool { return g.SubscribedTo(topic) }

func (g *serverAssignedGroup) memberCount() int { return g.MemberCount() }
func (g *classicGroup) memberCount() int        { return len(g.members) }

func (g *serverAssignedGroup) lastChangeMs() int64 { return g.changedMs }
func (g *classicGroup) lastChangeMs() int64        { return g.stateTimeMs }

func (s *shard) newServerAssignedGroup(id string, kind groupType) *serverAssignedGroup {
	g := &serverAssignedGroup{id: id, kind: kind}
	switch kind {
	case shareType:
		g.protocolGroup = sharegroup.New(id, s.rt.Shard, s.host)
	case streamsType:
		g.protocolGroup = streams.New(id, s.rt.Shard, s.host)
	default:
		g.protocolGroup = consumer.New(id, s.rt.Shard, s.host, s.downgrade)
	}
	return g
}

// groupAs returns the group with this id, if it has type G.
func groupAs[G protocolGroup](s *shard, id string) (g G, ok bool) {
	if a, assigned := s.groups[id].(*serverAssignedGroup); assigned {
		g, ok = a.protocolGroup.(G)
	}
	return g, ok
}

// notFound returns GROUP_ID_NOT_FOUND. Kafka's command-line tools print the error message as their
// result, so the message is the same as Kafka's.
func (s *shard) notFound(id string, kind groupType) error {
	if s.groups[id] == nil {
		return coordinator.Errorf(kerr.GroupIdNotFound, "Group %s not found.", id)
	}
	return coordinator.Errorf(kerr.GroupIdNotFound, "Group %s is not a %s group.", id, kind)
}

// withGroup runs fn on the group with this id, which must have type G. If create is set and the id
// is unused, withGroup creates the group. With create, a consumer or streams group also replaces an
// empty classic group, and inherits its offsets.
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
	g := s.newServerAssignedGroup(id, kind)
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

// groupTypeOf returns the type of group that a record type belongs to, or false for an unknown
// record type.
func groupTypeOf(recordType int16) (groupType, bool) {
	switch recordType {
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

// replayServerAssigned passes a record to its consumer, share or streams group. If the id belongs
// to a group of another type, the record replaces that group with a new one. This happens when
// compaction has removed the tombstone of the earlier group.
func (s *shard) replayServerAssigned(kind groupType, recordType int16, key *wire.Decoder, value []byte) error {
	// The key has the group id and then, for most record types, a name such as the member id.
	const compact = false // keys do not use the string encoding of flexible versions
	id, name := key.String(compact), ""
	if key.Remaining() > 0 {
		name = key.String(compact)
	}
	if key.Failed() {
		return key.Err()
	}
	g, ok := s.groups[id].(*serverAssignedGroup)
	switch exists := ok && g.kind == kind; {
	case !exists && value == nil:
		return nil
	case !exists:
		g = s.newServerAssignedGroup(id, kind)
		s.groups[id] = g
	case value == nil &&
		(recordType == recordtype.ConsumerGroup || recordType == recordtype.ShareGroup || recordType == recordtype.StreamsGroup):
		delete(s.groups, id)
		return nil
	}
	g.changedMs = s.rt.RecordTimeMs()
	g.trackRecordSize(recordName{recordType, name}, value)
	return g.Replay(recordType, name, value)
}
