package group

import (
	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
)

// Estimated memory of a group's parts, excluding their names and contents.
const (
	groupBytes   = 400
	memberBytes  = 800
	pendingBytes = 300
	offsetBytes  = 160
	// recordBytes and recordExpansion estimate the memory that one record of an assignedGroup
	// occupies after replay.
	recordBytes, recordExpansion = 300, 3
)

// Bytes implements coordinator.Sized.
func (s *shard) Bytes() int64 {
	n := s.offsets.committed.bytes()
	for _, pending := range s.offsets.pending {
		n += pending.bytes()
	}
	for id, g := range s.groups {
		n += groupBytes + len(id)
		switch g := g.(type) {
		case *classicGroup:
			n += g.bytes()
		case *assignedGroup:
			n += g.bytes
		}
	}
	return int64(n)
}

func (g groupOffsets) bytes() (n int) {
	for id, t := range g {
		n += len(id)
		for i := range t.entries {
			n += offsetBytes + len(t.entries[i].key.topic) + len(t.entries[i].value.metadata)
		}
	}
	return n
}

func (g *classicGroup) bytes() int {
	n := len(stringOr(g.protocolType, "")) + len(stringOr(g.protocol, ""))
	for _, m := range g.members {
		n += memberBytes + len(m.id) + len(m.clientID) + len(stringOr(m.instanceID, "")) + len(m.protocolType)
		n += protocolBytes(m.protocols) + len(m.assignment)
	}
	for id := range g.pendingJoin {
		n += pendingBytes + 2*len(id) // the timer's name repeats the id
	}
	return n
}

func protocolBytes(protocols []memberProtocol) (n int) {
	for _, c := range protocols {
		n += 64 + len(c.name) + len(c.metadata)
	}
	return n
}

// recordName identifies a record within an assignedGroup.
type recordName struct {
	recordType int16
	name       string
}

// noteRecord updates the group's size when a record is written or deleted.
func (g *assignedGroup) noteRecord(r recordName, value []byte) {
	g.bytes -= g.recordSizes[r]
	if value == nil {
		delete(g.recordSizes, r)
		return
	}
	if g.recordSizes == nil {
		g.recordSizes = map[recordName]int{}
	}
	g.recordSizes[r] = recordBytes + 2*len(r.name) + recordExpansion*len(value)
	g.bytes += g.recordSizes[r]
}

// standing classifies a client that adds a member or an offset: it either creates a group or joins
// one.
func (s *shard) standing(groupID string) budget.Standing {
	if s.groups[groupID] == nil {
		return budget.New
	}
	return budget.Joining
}

// admitJoin checks the memory budget, unless a member rejoins with metadata that has not grown.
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
	case *assignedGroup:
		if _, member := g.recordSizes[recordName{recordtype.ConsumerMember, r.memberID}]; member {
			return s.admitGrowth(size, r.requester)
		}
	}
	size += memberBytes + len(r.groupID) + 2*len(r.clientID) + 2*len(stringOr(r.instanceID, "")) + len(r.protocolType)
	return s.rt.Admit(s.standing(r.groupID), size, r.requester)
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

// admitHeartbeat checks the memory budget for a member that joins or changes its subscription.
func (s *shard) admitHeartbeat(groupID string, epoch int32, resubscribes bool, requester budget.Requester) error {
	switch {
	case epoch == membership.JoinEpoch:
		return s.rt.Admit(s.standing(groupID), memberBytes+len(groupID), requester)
	case epoch > 0 && resubscribes:
		return s.admitGrowth(recordBytes, requester)
	}
	return nil
}

// admitCommit checks the memory budget, unless a commit only replaces offsets. A transaction's
// offsets need memory in addition to the committed ones until it ends.
func (s *shard) admitCommit(r *commitRequest) error {
	added, growth, committed := 0, 0, s.offsets.committed[r.groupID]
	for _, t := range r.topics {
		for _, p := range t.partitions {
			metadata := len(stringOr(p.CommittedMetadata, ""))
			switch old, exists := committed.get(t.name, p.PartitionIndex); {
			case !exists:
				added += offsetBytes + len(t.name) + metadata
			case r.txn != nil:
				growth += offsetBytes + len(t.name) + metadata
			default:
				growth += metadata - len(old.metadata)
			}
		}
	}
	if added == 0 || r.generation >= 0 { // an existing member may always commit a new partition
		return s.admitGrowth(added+growth, r.requester)
	}
	return s.rt.Admit(s.standing(r.groupID), added+growth+len(r.groupID), r.requester)
}
