package coordinator_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// growingTopic gets more partitions during a run, for the last time when the storm is over.
const growingTopic = "y"

type topicPartition struct {
	topic string
	index int32
}

// mixedGroup has static members that change their subscriptions, and restart with either protocol at any moment.
type mixedGroup struct {
	id      string
	members []*mixedMember
	growth  *topicGrowth
	// The chances, for each step of a member in the storm. Some groups stay classic until the storm is over.
	restartChance, resubscribeChance float64
	endsClassic                      bool
	owners                           map[topicPartition]*mixedMember
	hasConverged                     bool
}

type topicGrowth struct {
	partitions int32
	since      time.Duration
	isOver     bool
}

func spawnMixedGroups(r *WorkloadRun) {
	growth := &topicGrowth{partitions: WorkloadPartitions}
	r.Spawn("grower", growth.run)
	for _, id := range []string{"m", "n", "o"} {
		g := &mixedGroup{
			id: id, growth: growth, owners: map[topicPartition]*mixedMember{}, endsClassic: r.Workload.Chance(0.3),
			restartChance: 0.04 * float64(r.Workload.IntN(2)), resubscribeChance: 0.03 * float64(r.Workload.IntN(2)),
		}
		for i := range 3 {
			m := &mixedMember{group: g, topics: []string{WorkloadTopic, growingTopic}, isClassic: true}
			g.members = append(g.members, m)
			r.Spawn(fmt.Sprint(id, i), m.run)
		}
	}
}

func (t *topicGrowth) run(a *Actor) {
	for !t.isOver {
		isLast := a.Stopping
		_, err := Retry(a, a.Leader(growingTopic, 0), 3, &protocol.CreatePartitionsRequest{
			TimeoutMs: 3000, Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{{Name: growingTopic, Count: t.partitions + 1}},
		}, func(r *protocol.CreatePartitionsResponse) int16 { return r.Results[0].ErrorCode })
		if err != nil && !errors.Is(err, kerr.InvalidPartitions) { // too few brokers run
			a.Sleep(time.Second)
			continue
		}
		t.partitions++
		t.since, t.isOver = a.Now(), isLast
		for due := a.Now() + 10*time.Second; a.Now() < due && !a.Stopping; {
			a.Sleep(time.Second)
		}
	}
}

func (g *mixedGroup) partitionsOf(topic string) (all []topicPartition) {
	for index := range map[string]int32{WorkloadTopic: WorkloadPartitions, growingTopic: g.growth.partitions}[topic] {
		all = append(all, topicPartition{topic, index})
	}
	return all
}

// converges reports whether each subscribed partition has one owner, after all members' last restarts.
func (g *mixedGroup) converges() bool {
	unowned := map[topicPartition]bool{}
	for _, m := range g.members {
		if !m.hasLastProtocol || m.Now() > m.heard+2*time.Second {
			return g.hasConverged
		}
		for _, topic := range m.topics {
			for _, p := range g.partitionsOf(topic) {
				unowned[p] = true
			}
		}
	}
	for _, m := range g.members {
		for _, p := range m.owned {
			if !unowned[p] || !slices.Contains(m.topics, p.topic) {
				return g.hasConverged
			}
			delete(unowned, p)
		}
	}
	g.hasConverged = g.hasConverged || len(unowned) == 0
	return g.hasConverged
}

type mixedMember struct {
	*Actor
	group           *mixedGroup
	topics          []string
	isClassic       bool
	hasLastProtocol bool
	incarnation     int
	id              string
	epoch           int32 // or generation
	target, owned   []topicPartition
	heard           time.Duration

	// With the classic protocol.
	hasSynced, mustJoin bool
	assignedFor         int32 // as the leader: the partitions of growingTopic that it has seen; else 0
}

func (m *mixedMember) run(a *Actor) {
	m.Actor = a
	m.restart(true)
	for g := m.group; !g.converges(); m.Sleep(500 * time.Millisecond) {
		if m.Workload.Chance(0.4) && len(m.owned) > len(m.target) {
			m.owned, m.mustJoin = m.target, true
		}
		if m.isClassic {
			m.classicStep()
		} else {
			m.heartbeat()
		}
		switch {
		case g.growth.isOver && !m.hasLastProtocol && m.Workload.Chance(0.3):
			m.restart(g.endsClassic)
			m.hasLastProtocol = true
		case m.Stopping:
		case m.Workload.Chance(g.restartChance):
			m.restart(m.Workload.Chance(0.6))
		case m.Workload.Chance(g.resubscribeChance):
			m.topics, m.mustJoin = [][]string{{WorkloadTopic}, {growingTopic}, {WorkloadTopic, growingTopic}}[m.Workload.IntN(3)], true
		}
	}
}

func (m *mixedMember) restart(isClassic bool) {
	m.target, m.owned = nil, nil
	if !m.isClassic {
		m.epoch = -2
		m.heartbeat()
	}
	if isClassic != m.isClassic {
		m.Count("change of protocol")
	}
	m.incarnation++
	m.isClassic, m.hasSynced = isClassic, false
	m.startOver()
}

func (m *mixedMember) startOver() {
	m.epoch = 0
	m.target = nil
	m.owned = nil
	m.id = ""
	m.mustJoin = true
	m.assignedFor = 0
}

func (m *mixedMember) receive(assigned []topicPartition, sent time.Duration) {
	m.target, m.heard = assigned, sent
	for _, p := range assigned {
		other := m.group.owners[p]
		if other != nil && other != m && slices.Contains(other.owned, p) && m.Now() < other.heard+lease {
			m.Fail(fmt.Errorf("%v is owned twice: by %s and %s", p, other.Name, m.Name))
		}
		m.group.owners[p] = m
		if !slices.Contains(m.owned, p) {
			m.owned = append(slices.Clone(m.owned), p)
		}
	}
}

func (m *mixedMember) heartbeat() {
	topics := KnownImage(m.Cluster).Topics
	req := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: m.group.id, MemberId: fmt.Sprint(m.Name, "-", m.incarnation), InstanceId: &m.Name, MemberEpoch: m.epoch, RebalanceTimeoutMs: 60_000,
		SubscribedTopicNames: m.topics, TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}
	for _, p := range m.owned {
		t := topics.ByName(p.topic)
		if t == nil { // no node runs
			return
		}
		req.TopicPartitions = append(req.TopicPartitions, protocol.ConsumerGroupHeartbeatRequestTopicPartitions{TopicId: t.ID, Partitions: []int32{p.index}})
	}
	sent := m.Now()
	resp, err := Retry(m.Actor, m.CoordinatorOf(group.OffsetsTopic, m.group.id), 1, req, func(r *protocol.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if err != nil || m.epoch < 0 {
		m.startOver()
		return
	}
	var assigned []topicPartition
	for _, t := range resp.Assignment.TopicPartitions {
		for _, index := range t.Partitions {
			assigned = append(assigned, topicPartition{map[bool]string{true: WorkloadTopic, false: growingTopic}[t.TopicId == m.TopicID], index})
		}
	}
	m.epoch = resp.MemberEpoch
	m.receive(assigned, sent)
}

// classicStep is a consumer with a cooperative assignor. As the leader, it takes 20 s to notice new partitions.
func (m *mixedMember) classicStep() {
	growth := m.group.growth
	if m.assignedFor > 0 && m.assignedFor < growth.partitions && m.Now() > growth.since+20*time.Second {
		m.mustJoin = true
	}
	step := m.classicHeartbeat
	if m.mustJoin {
		step = m.joinAndSync
	}
	switch err := step(); {
	case err == nil:
	case errors.Is(err, kerr.UnknownMemberId), errors.Is(err, kerr.FencedInstanceId):
		m.startOver()
	case errors.Is(err, kerr.IllegalGeneration):
		m.target = nil
		m.owned = nil
		m.mustJoin = true
	case errors.Is(err, kerr.RebalanceInProgress):
		m.mustJoin = true
	case kerr.Retriable(err):
		clear(m.Routes)
	default:
		m.Fail(fmt.Errorf("%s gets a fatal error: %w", m.Name, err))
	}
}

// ask sends a request of the classic protocol once.
func ask[R protocol.Response](m *mixedMember, version int16, req protocol.Request, code func(R) int16) (R, error) {
	resp, ok := Call[R](m.Actor, m.CoordinatorOf(group.OffsetsTopic, m.group.id)(), version, req)
	if !ok {
		return resp, kerr.NetworkException
	}
	return resp, kerr.FromCode(code(resp))
}

func (m *mixedMember) classicHeartbeat() error {
	sent := m.Now()
	_, err := ask(m, 4, &protocol.HeartbeatRequest{GroupId: m.group.id, MemberId: m.id, GroupInstanceId: &m.Name, GenerationId: m.epoch},
		func(r *protocol.HeartbeatResponse) int16 { return r.ErrorCode })
	if err == nil {
		m.heard = sent
	}
	return err
}

// joinAndSync joins a second time after a restart, with other user data. A classic group does not rebalance
// for a static member that restarts, even if that member was about to ask for it.
func (m *mixedMember) joinAndSync() error {
	s := protocol.ConsumerProtocolSubscription{Topics: m.topics, UserData: fmt.Append(nil, m.hasSynced)}
	for _, p := range m.owned {
		s.OwnedPartitions = append(s.OwnedPartitions, protocol.ConsumerProtocolSubscriptionTopicPartition{Topic: p.topic, Partitions: []int32{p.index}})
	}
	metadata, _ := s.Encode([]byte{0, 1}, 1)
	joined, err := ask(m, 9, &protocol.JoinGroupRequest{
		GroupId: m.group.id, MemberId: m.id, GroupInstanceId: &m.Name, ProtocolType: "consumer", SessionTimeoutMs: 45_000, RebalanceTimeoutMs: 60_000,
		Protocols: []protocol.JoinGroupRequestProtocol{{Name: "cooperative", Metadata: metadata}},
	}, func(r *protocol.JoinGroupResponse) int16 { return r.ErrorCode })
	if err != nil {
		return err
	}
	m.id = joined.MemberId
	m.epoch = joined.GenerationId
	m.assignedFor = 0
	req := &protocol.SyncGroupRequest{GroupId: m.group.id, MemberId: m.id, GroupInstanceId: &m.Name, GenerationId: m.epoch}
	req.ProtocolType, req.ProtocolName = joined.ProtocolType, joined.ProtocolName
	if joined.Leader == m.id {
		req.Assignments, m.assignedFor = m.group.assign(joined.Members, int(m.epoch)/4), m.group.growth.partitions
	}
	sent := m.Now()
	synced, err := ask(m, 5, req, func(r *protocol.SyncGroupResponse) int16 { return r.ErrorCode })
	if err != nil {
		return err
	}
	var assigned []topicPartition
	for _, t := range consumer.AssignedPartitions(synced.Assignment) {
		for _, index := range t.Partitions {
			assigned = append(assigned, topicPartition{t.Topic, index})
		}
	}
	m.mustJoin, m.hasSynced = !m.hasSynced, true
	m.receive(assigned, sent)
	return nil
}

// assign deals out the partitions, from a member that depends on shift. It leaves out those that another member still owns.
func (g *mixedGroup) assign(members []protocol.JoinGroupResponseMember, shift int) (all []protocol.SyncGroupRequestAssignment) {
	slices.SortFunc(members, func(a, b protocol.JoinGroupResponseMember) int {
		return cmp.Compare(*a.GroupInstanceId, *b.GroupInstanceId)
	})
	subscribers, owners := map[string][]int{}, map[topicPartition]int{}
	for i, m := range members {
		var s protocol.ConsumerProtocolSubscription
		_ = s.Decode(wire.NewDecoder(m.Metadata[2:]), 1)
		for _, topic := range s.Topics {
			subscribers[topic] = append(subscribers[topic], i)
		}
		for _, t := range s.OwnedPartitions {
			owners[topicPartition{t.Topic, t.Partitions[0]}] = i
		}
	}
	assigned := make([]protocol.ConsumerProtocolAssignment, len(members))
	for _, topic := range slices.Sorted(maps.Keys(subscribers)) {
		for _, p := range g.partitionsOf(topic) {
			i := subscribers[topic][(int(p.index)+shift)%len(subscribers[topic])]
			if owner, isOwned := owners[p]; !isOwned || owner == i {
				assigned[i].AssignedPartitions = append(assigned[i].AssignedPartitions, protocol.ConsumerProtocolAssignmentTopicPartition{Topic: topic, Partitions: []int32{p.index}})
			}
		}
	}
	for i, m := range members {
		encoded, _ := assigned[i].Encode([]byte{0, 0}, 0)
		all = append(all, protocol.SyncGroupRequestAssignment{MemberId: m.MemberId, Assignment: encoded})
	}
	return all
}
