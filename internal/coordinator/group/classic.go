package group

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// consumerProtocolType is the protocol type of consumers. The coordinator cannot parse the metadata
// of other types, such as "connect".
const consumerProtocolType = "consumer"

// groupState is the state of a classic group (Kafka's ClassicGroupState).
type groupState int8

const (
	empty               groupState = iota // no members, but possibly committed offsets
	preparingRebalance                    // waiting for members to rejoin
	completingRebalance                   // waiting for the leader's assignment
	stable
	dead // the shard was unloaded, or the group was replaced
)

var groupStateNames = [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}

func (s groupState) String() string { return groupStateNames[s] }

// validPreviousStates lists, for each state, the states that may precede it.
var validPreviousStates = [...][]groupState{
	empty:               {preparingRebalance},
	preparingRebalance:  {stable, completingRebalance, empty},
	completingRebalance: {preparingRebalance},
	stable:              {completingRebalance},
	dead:                {stable, preparingRebalance, completingRebalance, empty, dead},
}

// memberProtocol is an assignment protocol that a member supports, with the member's metadata for
// it.
type memberProtocol struct {
	name     string
	metadata []byte
}

// member is one member of a classic group.
type member struct {
	id                 string
	instanceID         *string // set for a static member
	clientID           string
	clientHost         string
	rebalanceTimeoutMs int32
	sessionTimeoutMs   int32
	protocolType       string
	protocols          []memberProtocol // in the member's order of preference
	assignment         []byte

	isNew bool // its first JoinGroup has not been answered yet
	// The callbacks that answer the member's waiting JoinGroup and SyncGroup; nil if none waits.
	pendingJoinResponse func(*protocol.JoinGroupResponse)
	pendingSyncResponse func(*protocol.SyncGroupResponse)
	sessionTimer        *coordinator.Timer // removes the member unless a heartbeat resets it
}

// metadata returns the member's metadata for a protocol, or nil if it does not support the
// protocol.
func (m *member) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.name == name {
			return p.metadata
		}
	}
	return nil
}

// exemptFromHeartbeats reports whether the member needs no heartbeat, because it is waiting for a
// JoinGroup or SyncGroup response. A new member is never exempt. A client that retries its first
// JoinGroup leaves one abandoned member behind for each attempt, and those members must expire.
func (m *member) exemptFromHeartbeats() bool {
	return !m.isNew && (m.pendingJoinResponse != nil || m.pendingSyncResponse != nil)
}

func (m *member) hasSameProtocols(protocols []memberProtocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b memberProtocol) bool {
		return a.name == b.name && string(a.metadata) == string(b.metadata)
	})
}

// classicGroup is a group that uses the classic rebalance protocol (Kafka's ClassicGroup). A
// "simple" group has no protocol type and no members. It is created by a commit without a
// generation, and only holds offsets.
type classicGroup struct {
	id          string
	shardLogger *slog.Logger

	state, previousState groupState
	stateTimeMs          int64 // when the state was entered; -1 in old records
	longWaitEndMs        int64 // see resumedMs

	protocolType *string
	protocol     *string // nil before the first generation
	generation   int32
	leader       *string // member id

	members       []*member          // in join order, which responses preserve
	byID          map[string]*member // the same members
	staticMembers map[string]string  // instance id → member id

	pendingMembers  map[string]*coordinator.Timer // member ids that were issued but not used yet (KIP-394)
	yetToSync       map[string]struct{}           // the members of this generation that have not sent SyncGroup
	numAwaitingJoin int                           // the number of members whose JoinGroup is waiting
	protocolSupport map[string]int                // protocol name → number of members that support it

	// subscribedTopics is the union of the members' subscriptions, or nil if the subscriptions
	// cannot be parsed.
	subscribedTopics map[string]struct{}

	// newMemberAdded is set when a member joins during the initial rebalance delay. The delay is
	// then extended.
	newMemberAdded bool
	owesRebalance  bool               // see noLeaderYet
	joinTimer      *coordinator.Timer // ends the wait for JoinGroup requests
	syncTimer      *coordinator.Timer // ends the wait for SyncGroup requests
}

func newClassicGroup(id string, logger *slog.Logger) *classicGroup {
	return &classicGroup{id: id, shardLogger: logger, stateTimeMs: -1}
}

// initMemberMaps allocates the maps on first use, because many groups only hold offsets.
func (g *classicGroup) initMemberMaps() {
	if g.byID == nil {
		g.byID, g.staticMembers, g.protocolSupport = make(map[string]*member), make(map[string]string), make(map[string]int)
		g.pendingMembers, g.yetToSync = make(map[string]*coordinator.Timer), make(map[string]struct{})
	}
}

func (g *classicGroup) logger() *slog.Logger { return g.shardLogger.With("group", g.id) }

func (g *classicGroup) groupID() string      { return g.id }
func (g *classicGroup) groupType() groupType { return classicType }
func (g *classicGroup) stateName() string    { return g.state.String() }
func (g *classicGroup) isEmpty() bool        { return g.state == empty }

func (g *classicGroup) usesConsumerProtocol() bool {
	return g.protocolType != nil && *g.protocolType == consumerProtocolType
}

func (g *classicGroup) isLeader(memberID string) bool {
	return g.leader != nil && *g.leader == memberID
}

func (g *classicGroup) allJoined() bool {
	return len(g.members) == g.numAwaitingJoin && len(g.pendingMembers) == 0
}

// canRebalance reports whether the group may enter PreparingRebalance.
func (g *classicGroup) canRebalance() bool {
	return slices.Contains(validPreviousStates[preparingRebalance], g.state)
}

// rebalanceTimeoutMs returns the largest rebalance timeout of any member.
func (g *classicGroup) rebalanceTimeoutMs() int32 {
	var longest int32
	for _, m := range g.members {
		longest = max(longest, m.rebalanceTimeoutMs)
	}
	return longest
}

func (g *classicGroup) transition(to groupState, nowMs int64) {
	if !slices.Contains(validPreviousStates[to], g.state) {
		panic(fmt.Sprintf("group %s cannot become %s from %s", g.id, to, g.state))
	}
	if g.state == preparingRebalance || g.state == completingRebalance {
		g.noteWaitEnd(duration.Millis(nowMs-g.stateTimeMs), nowMs)
	}
	g.previousState, g.state, g.stateTimeMs = g.state, to, nowMs
}

// add adds a member; join is the callback of its waiting JoinGroup, or nil. The caller has checked
// the member's protocols with acceptsProtocols.
func (g *classicGroup) add(m *member, join func(*protocol.JoinGroupResponse)) {
	g.initMemberMaps()
	if m.instanceID != nil {
		g.staticMembers[*m.instanceID] = m.id
	}
	if len(g.members) == 0 {
		g.protocolType = &m.protocolType
	}
	if g.leader == nil {
		g.leader = &m.id
	}
	g.members = append(g.members, m)
	g.byID[m.id] = m
	g.addProtocolSupport(m, 1)
	g.setPendingJoin(m, join)
	g.removePendingMember(m.id)
}

// remove removes a member, or a member id that was issued but not used yet. The caller has already
// responded to the member's waiting requests.
func (g *classicGroup) remove(memberID string) {
	if m, ok := g.byID[memberID]; ok {
		delete(g.byID, memberID)
		g.members = slices.DeleteFunc(g.members, func(o *member) bool { return o == m })
		g.addProtocolSupport(m, -1)
		g.setPendingJoin(m, nil)
		m.sessionTimer.Stop()
		if m.instanceID != nil {
			delete(g.staticMembers, *m.instanceID)
		}
	}
	if g.isLeader(memberID) {
		g.leader = nil
		if len(g.members) > 0 {
			g.leader = &g.members[0].id
		}
	}
	g.removePendingMember(memberID)
	delete(g.yetToSync, memberID)
}

func (g *classicGroup) removePendingMember(memberID string) {
	if t, ok := g.pendingMembers[memberID]; ok {
		t.Stop()
		delete(g.pendingMembers, memberID)
	}
}

func (g *classicGroup) addProtocolSupport(m *member, delta int) {
	for _, p := range m.protocols {
		g.protocolSupport[p.name] += delta
		if g.protocolSupport[p.name] == 0 {
			delete(g.protocolSupport, p.name)
		}
	}
}

func (g *classicGroup) setPendingJoin(m *member, join func(*protocol.JoinGroupResponse)) {
	if m.pendingJoinResponse != nil {
		g.numAwaitingJoin--
	}
	m.pendingJoinResponse = join
	if join != nil {
		g.numAwaitingJoin++
	}
}

// updateMember applies a new JoinGroup of an existing member. If an older JoinGroup of the member
// is still waiting, it gets REBALANCE_IN_PROGRESS. This differs from Kafka, which never responds to
// the older request and so blocks its connection.
func (g *classicGroup) updateMember(
	m *member, protocols []memberProtocol, rebalanceTimeoutMs, sessionTimeoutMs int32, join func(*protocol.JoinGroupResponse),
) {
	g.addProtocolSupport(m, -1)
	m.protocols = protocols
	g.addProtocolSupport(m, 1)
	m.rebalanceTimeoutMs, m.sessionTimeoutMs = rebalanceTimeoutMs, sessionTimeoutMs
	if m.pendingJoinResponse != nil && join != nil {
		g.respondToJoin(m, joinError(m.id, kerr.RebalanceInProgress))
	}
	g.setPendingJoin(m, join)
}

// respondToJoin completes the member's pending JoinGroup, and reports whether there was one.
func (g *classicGroup) respondToJoin(m *member, resp *protocol.JoinGroupResponse) bool {
	join := m.pendingJoinResponse
	if join == nil {
		return false
	}
	g.setPendingJoin(m, nil)
	join(resp)
	return true
}

// respondToSync completes the member's pending SyncGroup, and reports whether there was one.
func (g *classicGroup) respondToSync(m *member, resp *protocol.SyncGroupResponse) bool {
	sync := m.pendingSyncResponse
	if sync == nil {
		return false
	}
	m.pendingSyncResponse = nil
	sync(resp)
	return true
}

// moveStatic moves a static member to a new member id, starts its session again, and returns the new
// member. Requests that are waiting under the old id get FENCED_INSTANCE_ID.
func (s *shard) moveStatic(g *classicGroup, instanceID, oldID, newID string) *member {
	old := g.byID[oldID]
	g.respondToJoin(old, joinError(oldID, kerr.FencedInstanceId))
	g.respondToSync(old, syncError(kerr.FencedInstanceId))
	old.sessionTimer.Stop()
	g.noteWaitEnd(old.sessionTimer.Elapsed(), s.nowMs())

	m := new(*old)
	m.id = newID
	m.isNew = false
	m.sessionTimer = s.newSessionTimer(g, m)
	s.resetSessionTimer(m)
	at := slices.Index(g.members, old)
	g.members[at] = m
	delete(g.byID, oldID)
	g.byID[newID] = m
	if g.isLeader(oldID) {
		g.leader = &m.id
	}
	g.staticMembers[instanceID] = newID
	return m
}

// electJoinedLeader ensures that the group's leader has rejoined, and elects another member if not.
// It returns false if no member has rejoined.
func (g *classicGroup) electJoinedLeader() bool {
	if g.leader == nil {
		return false
	}
	current := g.byID[*g.leader]
	if current.pendingJoinResponse != nil {
		return true
	}
	for _, m := range g.members {
		if m.pendingJoinResponse != nil {
			g.leader = &m.id
			g.logger().Info("Replaced a group leader that did not rejoin in time",
				"oldLeader", current.id, "instanceId", coordinator.StringOrEmpty(current.instanceID), "leader", m.id)
			return true
		}
	}
	return false
}

// nextGeneration starts a generation with the current members.
func (g *classicGroup) nextGeneration(nowMs int64) {
	g.generation++
	if len(g.members) > 0 {
		name := g.selectProtocol()
		g.protocol = &name
		g.subscribedTopics = g.parseSubscriptions()
		g.transition(completingRebalance, nowMs)
	} else {
		g.protocol = nil
		g.subscribedTopics = g.parseSubscriptions()
		g.transition(empty, nowMs)
	}
	clear(g.yetToSync)
}

// selectProtocol lets each member vote for its most preferred protocol among those that all members
// support. Ties are broken in the iteration order of a Java HashMap, so that Kafka and Ottla choose
// the same protocol. Within one bucket of that map, the name decides.
func (g *classicGroup) selectProtocol() string {
	votes := make(map[string]int)
	for _, m := range g.members {
		for _, p := range m.protocols {
			if g.protocolSupport[p.name] == len(g.members) {
				votes[p.name]++
				break
			}
		}
	}
	names := slices.SortedFunc(maps.Keys(votes), func(a, b string) int {
		return cmp.Or(cmp.Compare(javaBucket(a), javaBucket(b)), cmp.Compare(a, b))
	})
	return slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(votes[a], votes[b]) })
}

// javaBucket returns the bucket of a key in a java.util.HashMap with the default of 16 buckets.
func javaBucket(s string) int32 {
	h := uint32(coordinator.JavaHash(s))
	return int32((h ^ h>>16) & 15)
}

// acceptsProtocols reports whether a member with this protocol type and these protocols may join.
// At least one of the protocols must be supported by all current members.
func (g *classicGroup) acceptsProtocols(protocolType string, protocols []memberProtocol) bool {
	if g.state == empty {
		return protocolType != "" && len(protocols) > 0
	}
	if g.protocolType == nil || *g.protocolType != protocolType {
		return false
	}
	return slices.ContainsFunc(protocols, func(p memberProtocol) bool { return g.protocolSupport[p.name] == len(g.members) })
}

// validateMember checks that a request comes from a current member.
func (g *classicGroup) validateMember(memberID string, instanceID *string, operation string) error {
	if instanceID != nil {
		existing, ok := g.staticMembers[*instanceID]
		switch {
		case !ok:
			return kerr.UnknownMemberId
		case existing != memberID:
			g.logger().Info("Fenced a request of a static member, because it lacks the current member id of that instance", "memberId", memberID,
				"instanceId", *instanceID, "currentMemberId", existing, "request", operation)
			return kerr.FencedInstanceId
		}
	}
	if _, ok := g.byID[memberID]; !ok {
		return kerr.UnknownMemberId
	}
	return nil
}

// joinResponseMembers lists all members with their metadata, for the leader's JoinGroup response.
func (g *classicGroup) joinResponseMembers() []protocol.JoinGroupResponseMember {
	members := make([]protocol.JoinGroupResponseMember, 0, len(g.members))
	for _, m := range g.members {
		d := protocol.NewJoinGroupResponseMember()
		d.MemberId, d.GroupInstanceId = m.id, m.instanceID
		d.Metadata = m.metadata(coordinator.StringOrEmpty(g.protocol))
		members = append(members, d)
	}
	return members
}

// parseSubscriptions returns the topics in the members' metadata. It returns nil if the members are
// not consumers, or if any member's metadata is malformed.
func (g *classicGroup) parseSubscriptions() map[string]struct{} {
	if !g.usesConsumerProtocol() {
		return nil
	}
	topics := make(map[string]struct{})
	if len(g.members) > 0 && g.protocol == nil {
		return nil
	}
	for _, m := range g.members {
		// Every version of a subscription starts like version 0: an int16 version, then the topics.
		// So skip the version and decode the rest as version 0.
		d := wire.NewDecoder(m.metadata(*g.protocol))
		d.Int16()
		var s protocol.ConsumerProtocolSubscription
		if d.Failed() || s.Decode(d, 0) != nil {
			g.logger().Warn(
				"Cannot parse a member's subscription; the group's offsets cannot expire or be deleted while it has members",
				"protocol", *g.protocol, "memberId", m.id)
			return nil
		}
		for _, t := range s.Topics {
			topics[t] = struct{}{}
		}
	}
	return topics
}

// subscribedTo reports whether the group uses a topic's offsets. If the members are consumers but
// their subscriptions cannot be parsed, the group is assumed to use all topics.
func (g *classicGroup) subscribedTo(topic string) bool {
	if g.subscribedTopics == nil {
		return g.usesConsumerProtocol()
	}
	_, ok := g.subscribedTopics[topic]
	return ok
}
