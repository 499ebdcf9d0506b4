package group

import (
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maybeUpgrade converts a non-empty classic group to a consumer group when a member joins with the
// consumer protocol. In any other case it does nothing.
func (s *shard) maybeUpgrade(req *protocol.ConsumerGroupHeartbeatRequest) error {
	old, ok := s.groups[req.GroupId].(*classicGroup)
	switch {
	case !ok || old.isEmpty() || req.MemberEpoch != membership.JoinEpoch:
		return nil
	case !old.usesConsumerProtocol():
		return s.notFound(old.id, consumerType)
	}
	members := coordinator.ListField(old.members, func(m *member) consumer.ClassicMember {
		return consumer.ClassicMember{
			ID: m.id, InstanceID: m.instanceID, Client: membership.Client{ID: m.clientID, Host: m.clientHost},
			Assignment:       m.assignment,
			SessionTimeoutMs: m.sessionTimeoutMs, RebalanceTimeoutMs: m.rebalanceTimeoutMs, Protocols: selectedFirst(m.protocols, old.protocol),
		}
	})
	// The joining member adds to the group's size, unless it replaces a static member.
	addedMembers := 1
	if _, replaces := old.staticMembers[coordinator.StringOrEmpty(req.InstanceId)]; replaces {
		addedMembers = 0
	}
	return withNewGroup(s, old.id, consumerType, func(g *consumer.Group) error {
		return g.Upgrade(old.generation, members, addedMembers)
	})
}

// selectedFirst puts the group's protocol first, which is where a consumer group looks for a member's
// subscription, and for the protocol that its SyncGroup has to name.
func selectedFirst(offered []memberProtocol, selected *string) []consumer.ClassicProtocol {
	protocols := classicProtocols(offered)
	if i := slices.IndexFunc(protocols, func(p consumer.ClassicProtocol) bool { return p.Name == coordinator.StringOrEmpty(selected) }); i > 0 {
		return slices.Concat(protocols[i:i+1], protocols[:i], protocols[i+1:])
	}
	return protocols
}

func classicProtocols(candidates []memberProtocol) []consumer.ClassicProtocol {
	return coordinator.ListField(candidates, func(c memberProtocol) consumer.ClassicProtocol {
		return consumer.ClassicProtocol{Name: c.name, Metadata: c.metadata}
	})
}

// noLeaderYet is the leader in the record of a group that has not rebalanced since it became classic. Such a group
// rebalances at the next heartbeat, also under a new coordinator. A departed member's partitions may have no
// owner, and no client knows that it leads, so none would ask for a rebalance when a topic grows.
const noLeaderYet = ""

// downgrade implements consumer.Downgrader. It replaces a consumer group, whose remaining members
// all use the classic protocol, with a classic group.
func (s *shard) downgrade(old *consumer.Group, members []consumer.ClassicMember, rebalance bool) error {
	g := s.newClassicGroup(old.ID)
	g.state, g.stateTimeMs, g.generation = stable, s.nowMs(), old.Epoch
	for _, c := range members {
		m := &member{
			id: c.ID, instanceID: c.InstanceID, clientID: c.Client.ID, clientHost: c.Client.Host, protocolType: consumerProtocolType,
			sessionTimeoutMs: c.SessionTimeoutMs, rebalanceTimeoutMs: c.RebalanceTimeoutMs, assignment: c.Assignment,
			protocols: coordinator.ListField(c.Protocols, func(p consumer.ClassicProtocol) memberProtocol {
				return memberProtocol{p.Name, p.Metadata}
			}),
		}
		m.sessionTimer = s.newSessionTimer(g, m)
		g.add(m, nil)
	}
	if !g.acceptsProtocols(consumerProtocolType, g.members[0].protocols) {
		return kerr.InconsistentGroupProtocol
	}
	selected := g.selectProtocol()
	g.protocol = &selected
	g.subscribedTopics = g.parseSubscriptions()
	g.owesRebalance = true
	if err := s.rt.Apply(append(old.Tombstones(), groupRecord(g, nil))); err != nil {
		return err
	}
	// Apply has rebuilt the group from its record, which stores only the selected protocol of each
	// member. Replace that copy with g, which has all of the members' protocols.
	s.groups[g.id] = g
	for _, m := range g.members {
		s.resetSessionTimer(m)
	}
	if rebalance {
		s.prepareRebalance(g, "the last member that used the consumer protocol left")
	}
	return nil
}

// joinConsumerGroup handles the JoinGroup of a classic member in a consumer group.
func (s *shard) joinConsumerGroup(g *consumer.Group, r *joinRequest, respond joinCallback) {
	c := consumer.ClassicMember{
		ID: r.memberID, InstanceID: r.instanceID, Client: membership.Client{ID: r.clientID, Host: r.clientHost, MayDescribe: r.mayDescribe},
		SessionTimeoutMs: r.sessionTimeoutMs, RebalanceTimeoutMs: r.rebalanceTimeoutMs, Protocols: classicProtocols(r.protocols),
	}
	if err := g.AcceptsClassic(c, r.protocolType); err != nil {
		respond(joinError("", protocolError(err)))
		return
	}
	if c.ID == "" {
		c.ID = uuid.Draw(s.rt.Env().Rand().Read).String()
		if r.requireKnownMemberID && c.InstanceID == nil {
			respond(joinError(c.ID, kerr.MemberIdRequired))
			return
		}
	}
	generation, err := g.JoinClassic(c, r.memberID == "")
	s.rt.Finish(err, func(err error) {
		if err != nil {
			respond(joinError("", protocolError(err)))
			return
		}
		respond(&protocol.JoinGroupResponse{
			MemberId: c.ID, GenerationId: generation, ProtocolType: &r.protocolType, ProtocolName: &c.Protocols[0].Name,
		})
	})
}

// syncConsumerGroup handles the SyncGroup of a classic member in a consumer group.
func (s *shard) syncConsumerGroup(g *consumer.Group, r *syncRequest, respond func(*protocol.SyncGroupResponse)) {
	heartbeat := membership.Heartbeat{MemberID: r.memberID, InstanceID: r.instanceID, Epoch: r.generation}
	assigned, err := g.SyncClassic(heartbeat, r.protocolType, r.protocol)
	s.rt.Finish(err, func(err error) {
		if err != nil {
			respond(syncError(protocolError(err)))
			return
		}
		respond(&protocol.SyncGroupResponse{ProtocolType: r.protocolType, ProtocolName: r.protocol, Assignment: assigned})
	})
}
