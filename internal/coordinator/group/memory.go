package group

import (
	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

// The memory of a group's parts, without their names and contents.
const (
	groupBytes   = 400
	memberBytes  = 800
	pendingBytes = 300
	offsetBytes  = 160
	// recordBytes and recordExpansion estimate what a record of an assignedGroup becomes in memory.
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
	n := len(deref(g.protocolType, "")) + len(deref(g.protocol, ""))
	for _, m := range g.members {
		n += memberBytes + len(m.id) + len(m.clientID) + len(deref(m.instanceID, "")) + len(m.protocolType) + candidateBytes(m.candidates) + len(m.assignment)
	}
	for id := range g.pendingJoin {
		n += pendingBytes + 2*len(id) // the timer's name has the id too
	}
	return n
}

func candidateBytes(candidates []candidate) (n int) {
	for _, c := range candidates {
		n += 64 + len(c.name) + len(c.metadata)
	}
	return n
}

// recordName tells the records of one assignedGroup apart.
type recordName struct {
	recordType int16
	name       string
}

// noteRecord keeps the group's size in step with its live records.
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

// standing is that of a client which adds a member or an offset to a group.
func (s *shard) standing(groupID string) budget.Standing {
	if s.groups[groupID] == nil {
		return budget.New
	}
	return budget.Joining
}

// admitJoin asks for room unless a member rejoins with no more than it had.
func (s *shard) admitJoin(r *joinRequest) error {
	size := candidateBytes(r.candidates)
	switch g := s.groups[r.groupID].(type) {
	case *classicGroup:
		m := g.byID[r.memberID]
		if m == nil && r.instanceID != nil {
			m = g.byID[g.static[*r.instanceID]]
		}
		if m != nil {
			return s.admitGrowth(size-candidateBytes(m.candidates), r.from)
		}
	case *assignedGroup:
		if _, member := g.recordSizes[recordName{keyConsumerMember, r.memberID}]; member {
			return s.admitGrowth(size, r.from)
		}
	}
	size += memberBytes + len(r.groupID) + 2*len(r.clientID) + 2*len(deref(r.instanceID, "")) + len(r.protocolType)
	return s.rt.Admit(s.standing(r.groupID), size, r.from)
}

// admitAssignment asks for room for the assignment that a classic group's leader has computed.
func (s *shard) admitAssignment(g *classicGroup, r *syncRequest) error {
	growth := 0
	for _, m := range g.members {
		growth += len(r.assignments[m.id]) - len(m.assignment)
	}
	return s.admitGrowth(growth, r.from)
}

func (s *shard) admitGrowth(bytes int, from budget.Requester) error {
	if bytes <= 0 {
		return nil
	}
	return s.rt.Admit(budget.Established, bytes, from)
}

// admitHeartbeat asks for room for a member that joins, or that sends a new subscription.
func (s *shard) admitHeartbeat(groupID string, epoch int32, resubscribes bool, from budget.Requester) error {
	switch {
	case epoch == membership.JoinEpoch:
		return s.rt.Admit(s.standing(groupID), memberBytes+len(groupID), from)
	case epoch > 0 && resubscribes:
		return s.admitGrowth(recordBytes, from)
	}
	return nil
}

// admitCommit asks for room unless a commit only replaces offsets. The offsets of a transaction are
// held beside the committed ones until it ends.
func (s *shard) admitCommit(r *commitRequest) error {
	added, growth, committed := 0, 0, s.offsets.committed[r.groupID]
	for _, t := range r.topics {
		for _, p := range t.partitions {
			metadata := len(deref(p.CommittedMetadata, ""))
			switch old, known := committed.get(t.name, p.PartitionIndex); {
			case !known:
				added += offsetBytes + len(t.name) + metadata
			case r.txn != nil:
				growth += offsetBytes + len(t.name) + metadata
			default:
				growth += metadata - len(old.metadata)
			}
		}
	}
	if added == 0 || r.generation >= 0 { // a member's first commit of a partition is part of its work
		return s.admitGrowth(added+growth, r.from)
	}
	return s.rt.Admit(s.standing(r.groupID), added+growth+len(r.groupID), r.from)
}
