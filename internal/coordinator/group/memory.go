package group

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// The estimated memory of a group's parts, in bytes, without their names and contents.
const (
	groupBytes         = 280
	memberBytes        = 800
	pendingMemberBytes = 300
	groupOffsetsBytes  = 136 // a topicOffsets
	topicBytes         = 136 // a partitionOffsets
	offsetBytes        = 38  // an offsetEntry, and spare capacity
	extraBytes         = 48  // an offsetExtra, likewise
	topicIndexBytes    = 240 // one topic in offsets.readersByTopic
	protocolEntryBytes = 64
	// After replay, one record of a serverAssignedGroup is estimated to occupy recordBytes plus
	// recordExpansion times the size of its value.
	recordBytes, recordExpansion = 300, 3
)

// Bytes implements coordinator.Sized. Pending offsets and the members of classic groups can go
// without a record.
func (s *shard) Bytes() (bytes int64, transient bool) {
	n := s.offsets.committedBytes
	for _, pending := range s.offsets.pending {
		n += pending.bytes()
		transient = true
	}
	for id, g := range s.groups {
		n += groupBytes + len(id)
		switch g := g.(type) {
		case *classicGroup:
			n += g.bytes()
			transient = transient || len(g.members)+len(g.pendingMembers) > 0
		case *serverAssignedGroup:
			n += g.totalBytes
		}
	}
	return int64(n), transient
}

func (t *topicOffsets) bytesWithID() int {
	if t.total == 0 {
		return 0
	}
	return groupOffsetsBytes + len(t.group) + t.bytes
}

func (g groupOffsets) bytes() (n int) {
	for _, t := range g {
		n += t.bytesWithID()
	}
	return n
}

func (g *classicGroup) bytes() int {
	n := len(coordinator.StringOrEmpty(g.protocolType)) + len(coordinator.StringOrEmpty(g.protocol))
	for _, m := range g.members {
		n += memberBytes + len(m.id) + len(m.clientID) + len(coordinator.StringOrEmpty(m.instanceID)) + len(m.protocolType)
		n += protocolBytes(m.protocols) + len(m.assignment)
	}
	for id := range g.pendingMembers {
		n += pendingMemberBytes + 2*len(id) // the timer's name repeats the id
	}
	return n
}

func protocolBytes(protocols []memberProtocol) (n int) {
	for _, c := range protocols {
		n += protocolEntryBytes + len(c.name) + len(c.metadata)
	}
	return n
}

// recordName identifies a record within a serverAssignedGroup.
type recordName struct {
	recordType int16
	name       string
}

// trackRecordSize updates the group's estimated memory when a record is written, or deleted if
// value is nil.
func (g *serverAssignedGroup) trackRecordSize(r recordName, value []byte) {
	g.totalBytes -= g.recordSizes[r]
	if value == nil {
		delete(g.recordSizes, r)
		return
	}
	if g.recordSizes == nil {
		g.recordSizes = map[recordName]int{}
	}
	g.recordSizes[r] = recordBytes + 2*len(r.name) + recordExpansion*len(value)
	g.totalBytes += g.recordSizes[r]
}

// budgetStanding returns the priority in the memory budget of a client that adds a member or an
// offset. Joining an existing group may use more of the budget than creating a new group.
func (s *shard) budgetStanding(groupID string) budget.Standing {
	if s.groups[groupID] == nil {
		return budget.New
	}
	return budget.Joining
}

// admitJoin checks that the memory budget has room for a JoinGroup. For an existing member of a
// classic group, only the growth of its metadata counts.
func (s *shard) admitJoin(r *joinRequest) error {
	size := protocolBytes(r.protocols)
	switch g := s.groups[r.groupID].(type) {
	case *classicGroup:
		m := g.byID[r.memberID]
		if m == nil && r.instanceID != nil {
			m = g.byID[g.staticMembers[*r.instanceID]]
		}
		if m != nil {
			return s.admitGrowth(size-protocolBytes(m.protocols), r.requester)
		}
	case *serverAssignedGroup:
		if _, member := g.recordSizes[recordName{recordtype.ConsumerMember, r.memberID}]; member {
			return s.admitGrowth(size, r.requester)
		}
	}
	size += memberBytes + len(r.groupID) + 2*len(r.clientID) + 2*len(coordinator.StringOrEmpty(r.instanceID)) + len(r.protocolType)
	return s.rt.Admit(s.budgetStanding(r.groupID), size, r.requester)
}

// admitAssignment checks the memory budget for the assignment that a classic group's leader has
// sent.
func (s *shard) admitAssignment(g *classicGroup, r *syncRequest) error {
	growth := 0
	for _, m := range g.members {
		growth += len(r.assignments[m.id]) - len(m.assignment)
	}
	return s.admitGrowth(growth, r.requester)
}

func (s *shard) admitGrowth(bytes int, requester budget.Requester) error {
	if bytes <= 0 {
		return nil
	}
	return s.rt.Admit(budget.Established, bytes, requester)
}

// admitHeartbeat checks that the memory budget has room for a member that joins or changes its
// subscription. Other heartbeats are always admitted.
func (s *shard) admitHeartbeat(groupID string, epoch int32, resubscribes bool, requester budget.Requester) error {
	switch {
	case epoch == membership.JoinEpoch:
		return s.rt.Admit(s.budgetStanding(groupID), memberBytes+len(groupID), requester)
	case epoch > 0 && resubscribes:
		return s.admitGrowth(recordBytes, requester)
	}
	return nil
}

// admitCommit checks that the memory budget has room for a commit. A commit that only replaces
// offsets needs no room, unless its metadata grows. A transactional commit always needs room,
// because its offsets are kept in addition to the committed ones until the transaction ends.
func (s *shard) admitCommit(r *commitRequest) error {
	newOffsetBytes, growth, committed := 0, 0, s.offsets.committed[r.groupID]
	for _, t := range r.topics {
		ofTopic := committed.of(t.name)
		if ofTopic == nil && len(t.partitions) > 0 {
			newOffsetBytes += topicBytes + len(t.name)
		}
		for _, p := range t.partitions {
			metadata := len(coordinator.StringOrEmpty(p.CommittedMetadata))
			switch old, exists := ofTopic.get(p.PartitionIndex); {
			case !exists:
				newOffsetBytes += offsetBytes + metadata
			case r.txn != nil:
				growth += offsetBytes + metadata
			default:
				growth += metadata - len(old.metadata)
			}
		}
	}
	// A member's commit gets the highest priority in the budget, even for a new partition.
	if newOffsetBytes == 0 || r.generation >= 0 {
		return s.admitGrowth(newOffsetBytes+growth, r.requester)
	}
	return s.rt.Admit(s.budgetStanding(r.groupID), newOffsetBytes+growth+len(r.groupID), r.requester)
}
