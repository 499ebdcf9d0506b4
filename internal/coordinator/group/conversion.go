package group

import (
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// upgrade turns a classic group with members into a consumer group, for the heartbeat of a member
// that joins with the consumer protocol. It does nothing in any other case.
func (s *shard) upgrade(req *protocol.ConsumerGroupHeartbeatRequest) error {
	old, ok := s.groups[req.GroupId].(*classicGroup)
	switch {
	case !ok || old.isEmpty() || req.MemberEpoch != membership.JoinEpoch:
		return nil
	case !old.usesConsumerProtocol():
		return s.notFound(old.id, consumerType)
	}
	members := membership.Map(old.members, func(m *member) consumer.ClassicMember {
		return consumer.ClassicMember{
			ID: m.id, InstanceID: m.instanceID, Client: membership.Client{ID: m.clientID, Host: m.clientHost}, Assignment: m.assignment,
			SessionTimeoutMs: m.sessionTimeoutMs, RebalanceTimeoutMs: m.rebalanceTimeoutMs, Protocols: classicProtocols(m.candidates),
		}
	})
	joining := 1
	if _, replaces := old.static[deref(req.InstanceId, "")]; replaces {
		joining = 0
	}
	return withNewGroup(s, old.id, consumerType, func(g *consumer.Group) error { return g.Upgrade(old.generation, members, joining) })
}

func classicProtocols(candidates []candidate) []consumer.ClassicProtocol {
	return membership.Map(candidates, func(c candidate) consumer.ClassicProtocol {
		return consumer.ClassicProtocol{Name: c.name, Metadata: c.metadata}
	})
}

// downgrade implements consumer.Downgrader.
func (s *shard) downgrade(old *consumer.Group, members []consumer.ClassicMember, rebalance bool) error {
	g := s.newClassic(old.ID)
	g.state, g.stateTimeMs, g.generation = stable, s.nowMs(), old.Epoch
	for _, c := range members {
		m := &member{
			id: c.ID, instanceID: c.InstanceID, clientID: c.Client.ID, clientHost: c.Client.Host, protocolType: consumerProtocolType,
			sessionTimeoutMs: c.SessionTimeoutMs, rebalanceTimeoutMs: c.RebalanceTimeoutMs, assignment: c.Assignment,
			candidates: membership.Map(c.Protocols, func(p consumer.ClassicProtocol) candidate { return candidate{p.Name, p.Metadata} }),
		}
		m.heartbeat = s.heartbeatTimer(g, m)
		g.add(m, nil)
	}
	if !g.supports(consumerProtocolType, g.members[0].candidates) {
		return kerr.InconsistentGroupProtocol
	}
	selected := g.selectProtocol()
	g.protocol = &selected
	g.subscribed = g.subscriptions()
	if err := s.rt.Apply(append(old.Tombstones(), groupRecord(g, nil))); err != nil {
		return err
	}
	s.groups[g.id] = g // the replayed copy knows only the selected protocol of each member
	for _, m := range g.members {
		s.heard(m)
	}
	if rebalance {
		s.prepareRebalance(g, "the last member that used the consumer protocol left")
	}
	return nil
}

// joinConsumerGroup is the JoinGroup of a classic member in a consumer group.
func (s *shard) joinConsumerGroup(g *consumer.Group, r *joinRequest, answer joinAnswer) {
	c := consumer.ClassicMember{
		ID: r.memberID, InstanceID: r.instanceID, Client: membership.Client{ID: r.clientID, Host: r.clientHost, MayDescribe: r.mayDescribe},
		SessionTimeoutMs: r.sessionTimeoutMs, RebalanceTimeoutMs: r.rebalanceTimeoutMs, Protocols: classicProtocols(r.candidates),
	}
	if err := g.AcceptsClassic(c, r.protocolType); err != nil {
		answer(joinError("", protocolError(err)))
		return
	}
	if c.ID == "" {
		if c.ID = uuid.Draw(s.rt.Env().Rand().Read).String(); r.knownMemberID && c.InstanceID == nil {
			answer(joinError(c.ID, kerr.MemberIdRequired))
			return
		}
	}
	generation, err := g.JoinClassic(c, r.memberID == "")
	s.whenCommitted(err, func(err error) {
		if err != nil {
			answer(joinError("", protocolError(err)))
			return
		}
		answer(&protocol.JoinGroupResponse{MemberId: c.ID, GenerationId: generation, ProtocolType: &r.protocolType, ProtocolName: &c.Protocols[0].Name})
	})
}

// syncConsumerGroup is the SyncGroup of a classic member in a consumer group.
func (s *shard) syncConsumerGroup(g *consumer.Group, r *syncRequest, answer func(*protocol.SyncGroupResponse)) {
	assigned, err := g.SyncClassic(membership.Heartbeat{MemberID: r.memberID, InstanceID: r.instanceID, Epoch: r.generation}, r.protocolType, r.protocol)
	s.whenCommitted(err, func(err error) {
		if err != nil {
			answer(syncError(protocolError(err)))
			return
		}
		answer(&protocol.SyncGroupResponse{ProtocolType: r.protocolType, ProtocolName: r.protocol, Assignment: assigned})
	})
}
