package membership

import (
	"bytes"
	"cmp"
	"iter"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
)

// Member epochs of a heartbeat that have a meaning of their own.
const (
	JoinEpoch        = 0
	LeaveEpoch       = -1
	StaticLeaveEpoch = -2 // a static member leaves and keeps its assignment for a session timeout
)

// Heartbeat holds the fields that the heartbeats of all protocols share.
type Heartbeat struct {
	MemberID   string
	InstanceID *string
	Epoch      int32
	Owned      *Assignment // the assignment that the member reports; nil if it reports none
	Classic    bool        // the request is a JoinGroup, which has no epoch
}

// Validate makes the checks that need no state. Errors: INVALID_REQUEST.
func (h Heartbeat) Validate(groupID string, rackID *string) error {
	for i, field := range []*string{&h.MemberID, &groupID, h.InstanceID, rackID} {
		if field != nil && strings.TrimSpace(*field) == "" {
			return coordinator.InvalidRequest([]string{"MemberId", "GroupId", "InstanceId", "RackId"}[i] + " is blank; send a value.")
		}
	}
	if h.Epoch < StaticLeaveEpoch || h.Epoch == StaticLeaveEpoch && h.InstanceID == nil {
		return coordinator.InvalidRequest("MemberEpoch must be at least -1, or -2 for a static member.")
	}
	return nil
}

// Static finds a member by its instance id; nil if there is none.
func (g *Group[M]) Static(instanceID *string) *Member[M] {
	return g.static[coordinator.StringOrEmpty(instanceID)]
}

// Find looks up the sender of a request. Errors: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID.
func (g *Group[M]) Find(memberID string, instanceID *string) (*Member[M], error) {
	m := g.Members[memberID]
	if instanceID != nil {
		m = g.Static(instanceID)
	}
	switch {
	case m == nil:
		return nil, coordinator.Errorf(kerr.UnknownMemberId, "Group %s has no member %s.", g.ID, memberID)
	case m.ID != memberID:
		return nil, coordinator.Errorf(kerr.FencedInstanceId, "Instance id %s now belongs to member %s.", m.InstanceID, m.ID)
	}
	return m, nil
}

// CheckSize refuses a new member of a full group with GROUP_MAX_SIZE_REACHED.
func (g *Group[M]) CheckSize(h Heartbeat) error {
	if g.Members[h.MemberID] == nil && g.Static(h.InstanceID) == nil && int64(len(g.Members)) >= g.Number(g.kind.MaxSize) {
		return coordinator.Errorf(kerr.GroupMaxSizeReached, "Group %s is full: %s is %d.", g.ID, g.kind.MaxSize.Broker, g.Number(g.kind.MaxSize))
	}
	return nil
}

// Admit checks the sender of a heartbeat, and changes nothing. It returns nil for a new member, and
// its predecessor for a static member that rejoins. Errors: those of CheckSize and Find,
// UNRELEASED_INSTANCE_ID, FENCED_MEMBER_EPOCH.
func (g *Group[M]) Admit(h Heartbeat) (*Member[M], error) {
	if err := g.CheckSize(h); err != nil {
		return nil, err
	}
	if h.Epoch == JoinEpoch {
		return g.admitJoining(h)
	}
	m, err := g.Find(h.MemberID, h.InstanceID)
	if err != nil || h.Epoch == m.Epoch {
		return m, err
	}
	// The response that told the member of its epoch may have been lost.
	if h.Epoch < m.Epoch && h.Epoch == m.PreviousEpoch && (g.kind.Shared || h.Owned != nil && len(h.Owned.Without(m.Assigned)) == 0) {
		return m, nil
	}
	return nil, coordinator.Errorf(kerr.FencedMemberEpoch, "Member %s has epoch %d, not %d. It must give up its assignment and rejoin.", m.ID, m.Epoch, h.Epoch)
}

func (g *Group[M]) admitJoining(h Heartbeat) (*Member[M], error) {
	m, byID := g.Static(h.InstanceID), g.Members[h.MemberID]
	switch {
	case m == nil:
		return byID, nil
	case m == byID: // the member repeats its join, or rejoins after it was fenced
	case m.Epoch != StaticLeaveEpoch && !h.Classic && m.SessionTimeoutMs == 0:
		return nil, coordinator.Errorf(kerr.UnreleasedInstanceId, "Instance id %s is still in use by member %s.", m.InstanceID, m.ID)
	case byID != nil:
		return nil, coordinator.Errorf(kerr.FencedInstanceId, "Member id %s belongs to another instance.", h.MemberID)
	}
	return m, nil
}

// MemberUpdate returns the records that make meta the metadata of the member that Admit returned. A
// static member that rejoins inherits its predecessor's assignment. changed is false if meta is not new.
func (g *Group[M]) MemberUpdate(old *Member[M], id string, meta *M) (records []coordinator.Record, changed bool) {
	p := g.protocol
	if old != nil && (old.ID != id || old.Epoch == StaticLeaveEpoch) {
		current := old.Current
		current.Epoch, current.PreviousEpoch = JoinEpoch, JoinEpoch
		records = append(g.memberTombstones(old), p.MemberRecord(id, &old.Meta), p.TargetRecord(id, g.Targets[old.ID]), p.CurrentRecord(id, current))
	}
	if r := p.MemberRecord(id, meta); old == nil || !bytes.Equal(r.Value, p.MemberRecord(id, &old.Meta).Value) {
		return append(records, r), true
	}
	return records, false
}

// Leave is a heartbeat with a negative epoch.
func (g *Group[M]) Leave(h Heartbeat) error {
	m, err := g.Find(h.MemberID, h.InstanceID)
	if err != nil {
		return err
	}
	g.Shard.Logger().Info("Member left its group", "group", g.ID, "memberId", m.ID, "temporarily", h.Epoch == StaticLeaveEpoch)
	if h.Epoch == LeaveEpoch {
		return g.protocol.Remove(m)
	}
	current := m.Current
	current.Epoch, current.Assigned, current.Revoking = StaticLeaveEpoch, m.Assigned.Since(0), nil
	if err = g.Apply(g.protocol.CurrentRecord(m.ID, current)); err == nil {
		m.ClearDeadline()
	}
	return err
}

// Heard restarts a member's session.
func (g *Group[M]) Heard(m *Member[M]) {
	if m.session == nil {
		m.session = g.removalTimer(m, "session timeout")
	}
	m.session.Reset(duration.Millis(cmp.Or(int64(m.SessionTimeoutMs), g.Number(g.kind.SessionTimeout))))
}

// SetDeadline removes the member after its rebalance timeout, unless a deadline is already set.
func (g *Group[M]) SetDeadline(m *Member[M]) {
	if m.deadline == nil {
		m.deadline = g.removalTimer(m, "rebalance timeout")
	}
	if !m.deadline.Running() {
		m.deadline.Reset(duration.Millis(max(m.RebalanceTimeoutMs, 0)))
	}
}

// ClearDeadline undoes SetDeadline.
func (m *Member[M]) ClearDeadline() {
	m.deadline.Stop()
}

func (m *Member[M]) stopTimers() {
	m.ClearDeadline()
	m.session.Stop()
}

// removalRetry is the delay after a removal that could not be written.
const removalRetry = 500 * time.Millisecond

func (g *Group[M]) removalTimer(m *Member[M], reason string) (t *coordinator.Timer) {
	t = g.Shard.NewTimer(reason, func() {
		g.noteWaitEnd(t.Elapsed())
		if err := g.protocol.Remove(m); err != nil {
			t.Reset(removalRetry)
			return
		}
		g.Shard.Logger().Info("Removed a member from its group", "group", g.ID, "memberId", m.ID, "reason", reason)
	})
	return t
}

// Loaded starts the timers of all members.
func (g *Group[M]) Loaded() {
	for _, m := range g.Sorted() {
		g.Heard(m)
		if m.State == Unrevoked && m.Epoch != StaticLeaveEpoch {
			g.SetDeadline(m)
		}
	}
}

// Commit is the sender and the partitions of an offset commit.
type Commit struct {
	MemberID   string
	Epoch      int32
	KnowsEpoch bool // the request's version has member epochs
	Partitions iter.Seq2[Topic, int32]
}

// ValidateCommitOf checks an offset commit; key maps a topic to the Key of its units. An older epoch
// is accepted for partitions that the member has had ever since (KIP-1251).
func (g *Group[M]) ValidateCommitOf(c Commit, key func(Topic) string) error {
	if c.Epoch < 0 && g.IsEmpty() {
		return nil
	}
	m, err := g.Find(c.MemberID, nil)
	switch {
	case err != nil:
		return err
	case !c.KnowsEpoch && m.SessionTimeoutMs == 0:
		return kerr.UnsupportedVersion
	case c.Epoch >= m.Epoch:
		return m.checkEpoch(c.Epoch)
	}
	held := m.Assigned.Union(m.Revoking)
	for topic, partition := range c.Partitions {
		if i, ok := held.find(Unit{Key: key(topic), Partition: partition}); !ok || c.Epoch < held[i].Epoch {
			return m.checkEpoch(c.Epoch)
		}
	}
	return nil
}

// ValidateFetch checks the sender of an OffsetFetch.
func (g *Group[M]) ValidateFetch(memberID *string, epoch int32) error {
	if coordinator.StringOrEmpty(memberID) == "" && epoch < 0 {
		return nil
	}
	m, err := g.Find(coordinator.StringOrEmpty(memberID), nil)
	if err != nil {
		return err
	}
	return m.checkEpoch(epoch)
}

func (m *Member[M]) checkEpoch(epoch int32) error {
	switch {
	case epoch == m.Epoch:
		return nil
	case m.SessionTimeoutMs > 0:
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}
