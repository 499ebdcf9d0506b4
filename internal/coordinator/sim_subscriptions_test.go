package coordinator_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestSubscriptionSeeds has the members of a consumer group and of a share group change their topics and patterns, one
// at a time. The group must follow each change before the next, because a later group epoch would hide a missed one.
func TestSubscriptionSeeds(t *testing.T) {
	RunSeeds(t, []string{group.OffsetsTopic, share.StateTopic, "y", "z"}, func(r *WorkloadRun) func(*Actor) error {
		for _, id := range []string{"names", "patterns", "both", "share"} {
			r.Spawn(id, func(a *Actor) { newChangingGroup(a).run() })
		}
		return func(*Actor) error { return nil }
	}, "change of subscription")
}

var changingTopics = []string{WorkloadTopic, "y", "z"}

type subscription struct {
	names   []string
	pattern string
}

func (s subscription) has(topic string) bool {
	return slices.Contains(s.names, topic) || regexp.MustCompile("^(?:"+s.pattern+")$").MatchString(topic)
}

// changingGroup is one actor that sends the heartbeats of all members. The actor's name is the group's id.
type changingGroup struct {
	*Actor
	members  []*changingMember
	topicIDs map[string]uuid.UUID
}

type changingMember struct {
	subscription
	id       string
	epoch    int32
	isKnown  bool // the coordinator has responded to the subscription, and to each heartbeat since
	assigned map[uuid.UUID][]int32
}

func newChangingGroup(a *Actor) *changingGroup {
	g := &changingGroup{Actor: a, topicIDs: map[string]uuid.UUID{}}
	for _, name := range changingTopics {
		g.topicIDs[name] = a.NewestImage().Topics.ByName(name).ID
	}
	for i := range 2 + a.Workload.IntN(3) {
		g.members = append(g.members, &changingMember{id: fmt.Sprint("member", i), subscription: g.draw()})
	}
	return g
}

func (g *changingGroup) isShare() bool { return g.Name == "share" }

func (g *changingGroup) draw() subscription {
	names := [][]string{{WorkloadTopic}, {"y"}, {"z"}, {WorkloadTopic, "y"}, {"y", "z"}, {"z", "absent"}}
	patterns := []string{"[xy]", "[yz]", "z"}
	s := subscription{names[g.Workload.IntN(len(names))], patterns[g.Workload.IntN(len(patterns))]}
	switch {
	case g.Name == "patterns":
		s.names = []string{}
	case g.Name != "both" || g.Workload.Chance(0.3):
		s.pattern = ""
	}
	return s
}

func (g *changingGroup) run() {
	const changesAfterTheStorm = 20
	for left := changesAfterTheStorm; left > 0 && g.Violation == nil; g.Count("change of subscription") {
		m := g.members[g.Workload.IntN(len(g.members))]
		m.subscription = g.draw()
		m.isKnown = false
		g.awaitAssignment()
		if g.Stopping {
			left--
		}
	}
}

// awaitAssignment allows a minute without faults.
func (g *changingGroup) awaitAssignment() {
	for since := g.Now(); ; g.Sleep(5 * RetryBackoff) {
		for _, m := range g.members {
			g.heartbeat(m)
		}
		err := g.checkAssignment()
		switch {
		case err == nil:
			return
		case !g.Stopping:
			since = g.Now()
		case g.Now() > since+time.Minute:
			g.Fail(fmt.Errorf("group %s, a minute after a change of subscription: %w", g.Name, err))
			return
		}
	}
}

func (g *changingGroup) checkAssignment() error {
	for _, m := range g.members {
		if !m.isKnown {
			return fmt.Errorf("the heartbeat of %s fails", m.id)
		}
	}
	for _, topic := range changingTopics {
		id := g.topicIDs[topic]
		isWanted := slices.ContainsFunc(g.members, func(m *changingMember) bool { return m.has(topic) })
		for p := range int32(WorkloadPartitions) {
			owners := slices.DeleteFunc(slices.Clone(g.members), func(m *changingMember) bool { return !slices.Contains(m.assigned[id], p) })
			if i := slices.IndexFunc(owners, func(m *changingMember) bool { return !m.has(topic) }); i >= 0 {
				return fmt.Errorf("%s has %s-%d, but subscribes to %v", owners[i].id, topic, p, owners[i].subscription)
			}
			if (isWanted && len(owners) == 0) || (!g.isShare() && len(owners) > 1) {
				return fmt.Errorf("%s-%d has %d owners", topic, p, len(owners))
			}
		}
	}
	return nil
}

// heartbeat names the subscription only after a change or a failure, as clients do.
func (g *changingGroup) heartbeat(m *changingMember) {
	send := g.sendAsConsumer
	if g.isShare() {
		send = g.sendAsShareConsumer
	}
	code := send(m, g.CoordinatorOf(group.OffsetsTopic, g.Name)())
	m.isKnown = code == kerr.None
	switch code {
	case kerr.None:
	case kerr.FencedMemberEpoch.Code, kerr.UnknownMemberId.Code, kerr.GroupIdNotFound.Code:
		m.epoch = 0
		m.assigned = nil
	default:
		clear(g.Routes)
	}
}

func (g *changingGroup) sendAsConsumer(m *changingMember, to *Member) (code int16) {
	req := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: g.Name, MemberId: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMs: -1,
		TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}
	if !m.isKnown {
		req.RebalanceTimeoutMs = 60_000
		req.SubscribedTopicNames = m.names
		req.SubscribedTopicRegex = &m.pattern
	}
	for _, topic := range changingTopics {
		if id := g.topicIDs[topic]; len(m.assigned[id]) > 0 {
			req.TopicPartitions = append(req.TopicPartitions, protocol.ConsumerGroupHeartbeatRequestTopicPartitions{TopicId: id, Partitions: m.assigned[id]})
		}
	}
	resp, ok := Call[*protocol.ConsumerGroupHeartbeatResponse](g.Actor, to, 1, req)
	if !ok {
		return kerr.NetworkException.Code
	}
	if resp.ErrorCode != kerr.None {
		return resp.ErrorCode
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.assigned = map[uuid.UUID][]int32{}
		for _, t := range resp.Assignment.TopicPartitions {
			m.assigned[t.TopicId] = t.Partitions
		}
	}
	return kerr.None
}

func (g *changingGroup) sendAsShareConsumer(m *changingMember, to *Member) (code int16) {
	req := &protocol.ShareGroupHeartbeatRequest{GroupId: g.Name, MemberId: m.id, MemberEpoch: m.epoch}
	if !m.isKnown {
		req.SubscribedTopicNames = m.names
	}
	resp, ok := Call[*protocol.ShareGroupHeartbeatResponse](g.Actor, to, 1, req)
	if !ok {
		return kerr.NetworkException.Code
	}
	if resp.ErrorCode != kerr.None {
		return resp.ErrorCode
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.assigned = map[uuid.UUID][]int32{}
		for _, t := range resp.Assignment.TopicPartitions {
			m.assigned[t.TopicId] = t.Partitions
		}
	}
	return kerr.None
}
