package membership

import (
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
)

// Protocol is what differs between the group types. M is the value of a member's metadata record.
type Protocol[M any] interface {
	// Profile extracts what this package needs to know of a member.
	Profile(meta *M) Profile
	// The records of a member. Their keys also serve for tombstones.
	MemberRecord(id string, meta *M) coordinator.Record
	TargetRecord(id string, target Assignment) coordinator.Record
	CurrentRecord(id string, current Current) coordinator.Record
	TargetEpochRecord(epoch int32, timeMs int64) coordinator.Record
	// Remove takes members out of the group.
	Remove(members ...*Member[M]) error
}

// Profile is the part of a member's metadata that all protocols share.
type Profile struct {
	InstanceID         string // of a static member
	Process            string // members of one process never hold the same task
	RebalanceTimeoutMs int32
	SessionTimeoutMs   int32 // of a member that uses the classic protocol; else 0
}

// Kind describes a group type.
type Kind struct {
	Name                                                           string
	Shared                                                         bool // several members may have the same partition
	SessionTimeout, HeartbeatInterval, AssignmentInterval, MaxSize Setting
}

// State is a member's progress towards its target. The numbers are those of consumer group records.
type State int8

// The states of a member.
const (
	Stable     State = iota
	Unrevoked        // it has to give up units first
	Unreleased       // it waits for units that others still hold
)

// Current is a member's current assignment.
type Current struct {
	Epoch, PreviousEpoch int32
	State                State
	Assigned, Revoking   Assignment
}

// Member is one member of a group.
type Member[M any] struct {
	ID   string
	Meta M
	Profile
	Current

	session, deadline *coordinator.Timer // nil until first used
}

// Group holds the state that all three protocols share.
type Group[M any] struct {
	ID      string
	Shard   *coordinator.Shard
	Cluster Cluster

	Epoch        int32 // grows when the input of the assignor changes
	Hash         int64 // TopicsHash at Epoch
	TargetEpoch  int32 // <= Epoch
	TargetTimeMs int64
	Members      map[string]*Member[M]
	Targets      map[string]Assignment // by member id

	kind     *Kind
	protocol Protocol[M]
	static   map[string]*Member[M] // by instance id
	holders  map[Unit][]*Member[M] // more than one per active unit only while a compacted log is loading
	replaces []coordinator.Record
	written  bool

	resumedMs int64 // see ResumedMs

	jobs      int  // that Offload has started and that have not finished
	assigning bool // one of them computes a target assignment
}

// NewGroup makes a group without members. Epochs start at 1, because 0 is that of a joining member.
func NewGroup[M any](id string, kind *Kind, p Protocol[M], sh *coordinator.Shard, c Cluster) Group[M] {
	return Group[M]{
		ID: id, Shard: sh, Cluster: c, Epoch: 1, TargetEpoch: 1, kind: kind, protocol: p,
		Members: map[string]*Member[M]{}, Targets: map[string]Assignment{}, static: map[string]*Member[M]{}, holders: map[Unit][]*Member[M]{},
	}
}

// Replaces has the tombstones of the group that had this id written with this group's first records.
func (g *Group[M]) Replaces(tombstones []coordinator.Record) { g.replaces = tombstones }

// Written reports whether Apply has written anything.
func (g *Group[M]) Written() bool { return g.written }

// Apply writes records atomically and replays them.
func (g *Group[M]) Apply(records ...coordinator.Record) error {
	if len(records) == 0 {
		return nil
	}
	if err := g.Shard.Apply(append(g.replaces, records...)); err != nil {
		return err
	}
	g.replaces, g.written = nil, true
	return nil
}

// Number is the value of a numeric setting for this group.
func (g *Group[M]) Number(s Setting) int64 { return Number(g.Cluster, g.ID, s) }

// IsEmpty reports whether the group has no members.
func (g *Group[M]) IsEmpty() bool { return len(g.Members) == 0 }

// Holder returns the member that has a unit, or nil.
func (g *Group[M]) Holder(u Unit) *Member[M] {
	if holders := g.holders[u]; len(holders) > 0 {
		return holders[0]
	}
	return nil
}

// MemberCount returns the number of members.
func (g *Group[M]) MemberCount() int { return len(g.Members) }

// Sorted lists the members by id.
func (g *Group[M]) Sorted() []*Member[M] {
	return slices.SortedFunc(maps.Values(g.Members), func(a, b *Member[M]) int { return strings.Compare(a.ID, b.ID) })
}

// StateName is the group's state as ListGroups reports it.
func (g *Group[M]) StateName() string {
	switch {
	case g.IsEmpty():
		return "Empty"
	case g.kind.Shared:
		return "Stable"
	case g.Epoch > g.TargetEpoch:
		return "Assigning"
	}
	for _, m := range g.Members {
		if !g.Reconciled(m) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// member finds or adds a member: after compaction its records come in any order.
func (g *Group[M]) member(id string) *Member[M] {
	if g.Members[id] == nil {
		g.Members[id] = &Member[M]{ID: id}
	}
	return g.Members[id]
}

// ReplayMember sets a member's metadata; nil removes the member.
func (g *Group[M]) ReplayMember(id string, meta *M) {
	m := g.member(id)
	if g.static[m.InstanceID] == m {
		delete(g.static, m.InstanceID)
	}
	if meta == nil {
		g.ReplayCurrent(id, nil)
		m.stopTimers()
		delete(g.Members, id)
		return
	}
	m.Meta, m.Profile = *meta, g.protocol.Profile(meta)
	if m.InstanceID != "" {
		g.static[m.InstanceID] = m
	}
}

// ReplayCurrent sets a member's current assignment; nil is its tombstone.
func (g *Group[M]) ReplayCurrent(id string, c *Current) {
	if c == nil {
		if g.Members[id] == nil {
			return
		}
		c = &Current{Epoch: LeaveEpoch, PreviousEpoch: LeaveEpoch}
	}
	m := g.member(id)
	g.noteWaitEnd(m.wait().Since)
	old := m.Current
	m.Current = *c
	if g.kind.Shared || old.Assigned.Equal(c.Assigned) && old.Revoking.Equal(c.Revoking) {
		return
	}
	before, after := old.Assigned.Union(old.Revoking), c.Assigned.Union(c.Revoking)
	for _, e := range before.Without(after) {
		g.holders[e.Unit] = slices.DeleteFunc(g.holders[e.Unit], func(h *Member[M]) bool { return h == m })
		if len(g.holders[e.Unit]) == 0 {
			delete(g.holders, e.Unit)
		}
	}
	for _, e := range after.Without(before) {
		g.holders[e.Unit] = append(g.holders[e.Unit], m)
	}
}

func tombstone(r coordinator.Record) coordinator.Record { return coordinator.Record{Key: r.Key} }

func (g *Group[M]) memberTombstones(m *Member[M]) []coordinator.Record {
	p := g.protocol
	return []coordinator.Record{
		tombstone(p.CurrentRecord(m.ID, Current{})),
		tombstone(p.TargetRecord(m.ID, nil)),
		tombstone(p.MemberRecord(m.ID, &m.Meta)),
	}
}

// MemberTombstones deletes all members and the target assignment, in an order that Kafka replays.
func (g *Group[M]) MemberTombstones() []coordinator.Record {
	var current, targets, members []coordinator.Record
	for _, m := range g.Sorted() {
		t := g.memberTombstones(m)
		current, targets, members = append(current, t[0]), append(targets, t[1]), append(members, t[2])
	}
	return slices.Concat(current, targets, []coordinator.Record{tombstone(g.protocol.TargetEpochRecord(0, 0))}, members)
}

// RemoveWith deletes members. bump are the records that start the next group epoch.
func (g *Group[M]) RemoveWith(members []*Member[M], bump ...coordinator.Record) error {
	var records []coordinator.Record
	for _, m := range members {
		records = append(records, g.memberTombstones(m)...)
	}
	records = append(records, bump...)
	if len(members) == len(g.Members) {
		records = append(records, g.protocol.TargetEpochRecord(g.Epoch+1, 0))
	}
	return g.Apply(records...)
}
