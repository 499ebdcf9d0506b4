package consumer

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// ClassicProtocol is a client-side assignor that a classic member offers, with its subscription.
type ClassicProtocol = protocol.ConsumerGroupMemberMetadataValueClassicProtocol

// ClassicMember is a member that uses JoinGroup, SyncGroup and Heartbeat.
type ClassicMember struct {
	ID                                   string
	InstanceID                           *string
	Client                               membership.Client
	SessionTimeoutMs, RebalanceTimeoutMs int32
	Protocols                            []ClassicProtocol
	Assignment                           []byte
}

// Downgrader replaces a consumer group by a classic group with the given members.
type Downgrader func(g *Group, members []ClassicMember, rebalance bool) error

// newestEmbeddedVersion is that of subscriptions and assignments. Later ones only append fields.
const newestEmbeddedVersion = 3

func isClassic(meta *metadata) bool {
	return meta.ClassicMemberMetadata != nil && len(meta.ClassicMemberMetadata.SupportedProtocols) > 0
}

// classicCensus sums up the classic members, so that a join or a leave need not visit them.
type classicCensus struct {
	members   int
	protocols membership.Counts // how many of them offer each protocol
}

func (c *classicCensus) count(meta *metadata, n int) {
	if !isClassic(meta) {
		return
	}
	offered := coordinator.ListField(meta.ClassicMemberMetadata.SupportedProtocols, func(p ClassicProtocol) string { return p.Name })
	c.members += n
	c.protocols.Add(n, membership.SortedNames(offered)...) // a member may repeat a name
}

// allOfferOneOf reports whether one of the protocols is supported by all classic members.
func (c *classicCensus) allOfferOneOf(protocols []ClassicProtocol) bool {
	return slices.ContainsFunc(protocols, func(p ClassicProtocol) bool { return c.protocols[p.Name] == c.members })
}

// allows reports whether the migration policy allows "upgrade" or "downgrade".
func (g *Group) allows(direction string) bool {
	policy := strings.ToLower(g.Cluster.Setting("", membership.Setting{Broker: "group.consumer.migration.policy"}))
	return policy == direction || policy == "bidirectional"
}

func decodeEmbedded(b []byte, decode func(*wire.Decoder, int16) error) bool {
	d := wire.NewDecoder(b)
	version := d.Int16()
	return !d.Failed() && version >= 0 && decode(d, min(version, newestEmbeddedVersion)) == nil
}

// appendByName leaves out partitions that do not exist, as after a topic was created again with fewer.
func (g *Group) appendByName(a assignment, topic string, partitions []int32) assignment {
	t, _ := g.Cluster.TopicByName(topic)
	existing := slices.DeleteFunc(slices.Clone(partitions), func(p int32) bool { return p < 0 || p >= t.Partitions })
	return a.Append(membership.Active, membership.TopicKey(t.ID), existing)
}

// readSubscription returns a classic member's metadata and what it owns; nil if it is malformed.
func (g *Group) readSubscription(old *member, c ClassicMember) (meta *metadata, owned assignment) {
	var s protocol.ConsumerProtocolSubscription
	if len(c.Protocols) == 0 || !decodeEmbedded(c.Protocols[0].Metadata, s.Decode) {
		return nil, nil
	}
	if coordinator.StringOrEmpty(s.RackId) == "" {
		s.RackId = nil
	}
	meta = updated(old, c.Client, &request{InstanceId: c.InstanceID, RackId: s.RackId, RebalanceTimeoutMs: c.RebalanceTimeoutMs, SubscribedTopicRegex: &wire.Empty})
	meta.SubscribedTopicNames = membership.SortedNames(s.Topics)
	meta.ClassicMemberMetadata = &protocol.ConsumerGroupMemberMetadataValueClassicMemberMetadata{SessionTimeoutMs: c.SessionTimeoutMs, SupportedProtocols: c.Protocols}
	for _, t := range s.OwnedPartitions {
		owned = g.appendByName(owned, t.Topic, t.Partitions)
	}
	return meta, owned.Sorted()
}

// AssignedPartitions returns the partitions of a classic member's assignment, or nil if that is not one of a consumer.
func AssignedPartitions(b []byte) []protocol.ConsumerProtocolAssignmentTopicPartition {
	var v protocol.ConsumerProtocolAssignment
	if !decodeEmbedded(b, v.Decode) {
		return nil
	}
	return v.AssignedPartitions
}

// readAssignment fails on user data, which a conversion would lose.
func (g *Group) readAssignment(b []byte) (a assignment, ok bool) {
	var v protocol.ConsumerProtocolAssignment
	if len(b) > 0 && (!decodeEmbedded(b, v.Decode) || len(v.UserData) > 0) {
		return nil, false
	}
	for _, t := range v.AssignedPartitions {
		a = g.appendByName(a, t.Topic, t.Partitions)
	}
	return a.Sorted(), true
}

// encodeAssignment uses the version of the member's subscription.
func (g *Group) encodeAssignment(m *member, a assignment) ([]byte, error) {
	version := min(wire.NewDecoder(m.Meta.ClassicMemberMetadata.SupportedProtocols[0].Metadata).Int16(), newestEmbeddedVersion)
	var v protocol.ConsumerProtocolAssignment
	for t, partitions := range a.ByTopic(g.Cluster) {
		v.AssignedPartitions = append(v.AssignedPartitions, protocol.ConsumerProtocolAssignmentTopicPartition{Topic: t.Name, Partitions: partitions})
	}
	return v.Encode(binary.BigEndian.AppendUint16(nil, uint16(version)), version)
}

// mayDowngrade reports whether the group is to become classic once the given members have left.
func (g *Group) mayDowngrade(leaving []*member) bool {
	others := len(g.Members) - g.classic.members
	for _, m := range leaving {
		if !isClassic(&m.Meta) {
			others--
		}
	}
	if others > 0 {
		return false
	}
	n := int64(len(g.Members) - len(leaving))
	return n > 0 && n <= g.Number(membership.Setting{Broker: "group.max.size"}) && g.allows("downgrade")
}

func (g *Group) toClassic(leaving []*member, rebalance bool) error {
	var members []ClassicMember
	for _, m := range g.Sorted() {
		if slices.Contains(leaving, m) {
			continue
		}
		assigned, err := g.encodeAssignment(m, m.Assigned) // not its target, which another member may still read
		if err != nil {
			return err
		}
		members = append(members, ClassicMember{
			ID: m.ID, InstanceID: m.Meta.InstanceId, Client: membership.Client{ID: m.Meta.ClientId, Host: m.Meta.ClientHost},
			SessionTimeoutMs: m.SessionTimeoutMs, RebalanceTimeoutMs: m.RebalanceTimeoutMs,
			Protocols: m.Meta.ClassicMemberMetadata.SupportedProtocols, Assignment: assigned,
		})
	}
	return g.downgrade(g, members, rebalance)
}

// AcceptsClassic checks that a classic member may join. All classic members need a protocol in
// common, in case the group becomes classic again.
// Errors: INCONSISTENT_GROUP_PROTOCOL, GROUP_MAX_SIZE_REACHED.
func (g *Group) AcceptsClassic(c ClassicMember, protocolType string) error {
	if !g.allows("upgrade") && !g.allows("downgrade") {
		return kerr.InconsistentGroupProtocol
	}
	if err := g.CheckSize(membership.Heartbeat{MemberID: c.ID, InstanceID: c.InstanceID}); err != nil {
		return err
	}
	if protocolType != kind.Name || !g.classic.allOfferOneOf(c.Protocols) {
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

// JoinClassic is JoinGroup; newID says that the coordinator has just made up c.ID. The member epoch
// serves as the generation.
func (g *Group) JoinClassic(c ClassicMember, newID bool) (generation int32, err error) {
	old, err := g.Admit(membership.Heartbeat{MemberID: c.ID, InstanceID: c.InstanceID, Classic: true})
	if c.InstanceID != nil && !newID {
		old, err = g.Find(c.ID, c.InstanceID)
	}
	if err != nil {
		return -1, err
	}
	meta, owned := g.readSubscription(old, c)
	if meta == nil {
		return -1, kerr.InconsistentGroupProtocol
	}
	resubscribed, err := g.subscribe(old, c.ID, meta, c.Client)
	if err != nil {
		return -1, err
	}
	m := g.Members[c.ID]
	if err := g.advance(m, &owned, resubscribed); err != nil {
		return -1, err
	}
	if generation = m.Epoch; c.InstanceID != nil && old != nil && g.mayDowngrade(nil) {
		return generation, g.toClassic(nil, g.StateName() != "Stable")
	}
	m.ClearDeadline()
	g.SetDeadline(m) // for its SyncGroup
	return generation, nil
}

func (g *Group) findClassic(h membership.Heartbeat) (*member, error) {
	switch m, err := g.Find(h.MemberID, h.InstanceID); {
	case err != nil:
		return nil, err
	case !isClassic(&m.Meta):
		return nil, kerr.UnknownMemberId
	case m.Epoch != h.Epoch:
		return nil, kerr.IllegalGeneration
	default:
		return m, nil
	}
}

// SyncClassic is SyncGroup. It returns the member's assignment.
func (g *Group) SyncClassic(h membership.Heartbeat, protocolType, protocolName *string) ([]byte, error) {
	m, err := g.findClassic(h)
	switch {
	case err != nil:
		return nil, err
	case protocolType != nil && *protocolType != kind.Name,
		protocolName != nil && *protocolName != m.Meta.ClassicMemberMetadata.SupportedProtocols[0].Name:
		return nil, kerr.InconsistentGroupProtocol
	case m.Epoch < g.TargetEpoch && m.State != membership.Unrevoked:
		g.SetDeadline(m)
		return nil, kerr.RebalanceInProgress
	}
	m.ClearDeadline()
	g.Heard(m)
	return g.encodeAssignment(m, m.Assigned)
}

// HeartbeatClassic is Heartbeat. REBALANCE_IN_PROGRESS asks the member to rejoin for its next step.
func (g *Group) HeartbeatClassic(h membership.Heartbeat) error {
	m, err := g.findClassic(h)
	if err != nil {
		return err
	}
	g.Heard(m)
	if err := g.noticeTopics(m); err != nil {
		return err
	}
	if err := g.UpdateTarget(g.assign); err != nil { // there may be no other member to trigger it
		return err
	}
	blocked := func(e membership.Entry) bool { return g.Blocked(m, e.Unit) }
	if g.Reconciled(m) || m.Epoch == g.TargetEpoch && m.State == membership.Unreleased && slices.ContainsFunc(g.Targets[m.ID], blocked) {
		return nil
	}
	g.SetDeadline(m)
	return kerr.RebalanceInProgress
}

// noticeTopics starts a new group epoch if the topics have changed. In a classic group the leader would notice
// that, but a consumer group has none. Regular expressions are left to their members, whose rights they depend on.
func (g *Group) noticeTopics(m *member) error {
	if len(g.regexes) > 0 || !g.isRefreshDue(g.Cluster.TopicsVersion()) {
		return nil
	}
	unchanged := m.Meta
	_, err := g.subscribe(m, m.ID, &unchanged, membership.Client{})
	return err
}

// LeaveClassic is LeaveGroup, with which administrators remove members of either protocol.
func (g *Group) LeaveClassic(identities []protocol.LeaveGroupRequestMemberIdentity) (results []protocol.LeaveGroupResponseMemberResponse, err error) {
	var leaving []*member
	for _, who := range identities {
		m, err := g.Find(who.MemberId, who.GroupInstanceId)
		if static := g.Static(who.GroupInstanceId); static != nil && who.MemberId == "" {
			m, err = static, nil
		}
		if err == nil && !slices.Contains(leaving, m) {
			leaving = append(leaving, m)
		}
		results = append(results, protocol.LeaveGroupResponseMemberResponse{MemberId: who.MemberId, GroupInstanceId: who.GroupInstanceId, ErrorCode: kerr.Code(err)})
	}
	if len(leaving) > 0 {
		err = g.Remove(leaving...)
	}
	return results, err
}
