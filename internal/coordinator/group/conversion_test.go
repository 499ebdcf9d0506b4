package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// classicClient is a static member of group g that reads topic t with the classic protocol.
type classicClient struct {
	w            *world
	instance, id string
	protocols    []string
	joined       *protocol.JoinGroupResponse
}

// startClassic makes a stable group whose members have these partitions. The first member leads.
func startClassic(w *world, assigned ...[]int32) (members []*classicClient) {
	for i := range assigned {
		members = append(members, &classicClient{w: w, instance: fmt.Sprint("i", i), protocols: []string{"sticky"}})
		members[i].join()
	}
	w.clock.advance(3 * time.Second)
	members[0].assign(members, assigned...)
	for _, m := range members[1:] {
		m.sync()
	}
	return members
}

func (c *classicClient) join(owned ...int32) {
	s := protocol.ConsumerProtocolSubscription{
		Topics: []string{"t"}, OwnedPartitions: []protocol.ConsumerProtocolSubscriptionTopicPartition{{Topic: "t", Partitions: owned}},
	}
	metadata, _ := s.Encode([]byte{0, 1}, 1)
	req := &protocol.JoinGroupRequest{
		GroupId: "g", MemberId: c.id, GroupInstanceId: &c.instance, ProtocolType: "consumer", SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000,
	}
	for _, name := range c.protocols {
		req.Protocols = append(req.Protocols, protocol.JoinGroupRequestProtocol{Name: name, Metadata: metadata})
	}
	c.w.svc.JoinGroup(&rpc.Context{APIVersion: 9}, req, func(r *protocol.JoinGroupResponse) {
		if r.ErrorCode == kerr.None {
			c.id, c.joined = r.MemberId, r
		}
	})
	c.w.clock.settle()
}

func (c *classicClient) sync() *protocol.SyncGroupResponse { return c.assign(nil) }

func (c *classicClient) assign(members []*classicClient, assigned ...[]int32) (resp *protocol.SyncGroupResponse) {
	req := &protocol.SyncGroupRequest{GroupId: "g", MemberId: c.id, GenerationId: c.joined.GenerationId, ProtocolType: c.joined.ProtocolType, ProtocolName: c.joined.ProtocolName}
	for i, m := range members {
		a := protocol.ConsumerProtocolAssignment{AssignedPartitions: []protocol.ConsumerProtocolAssignmentTopicPartition{{Topic: "t", Partitions: assigned[i]}}}
		encoded, _ := a.Encode([]byte{0, 0}, 0)
		req.Assignments = append(req.Assignments, protocol.SyncGroupRequestAssignment{MemberId: m.id, Assignment: encoded})
	}
	c.w.svc.SyncGroup(&rpc.Context{APIVersion: 5}, req, func(r *protocol.SyncGroupResponse) { resp = r })
	c.w.clock.settle()
	return resp
}

func (c *classicClient) heartbeat() (err error) {
	req := &protocol.HeartbeatRequest{GroupId: "g", MemberId: c.id, GenerationId: c.joined.GenerationId}
	c.w.svc.Heartbeat(&rpc.Context{APIVersion: 4}, req, func(r *protocol.HeartbeatResponse) { err = kerr.FromCode(r.ErrorCode) })
	c.w.clock.advance(2 * time.Second)
	return err
}

// restartAs is the join of a static member with the consumer protocol. It returns the partitions that the member gets.
func (w *world) restartAs(t *testing.T, instance string) (partitions []int32) {
	t.Helper()
	resp := w.joinWith(consumerBeat{MemberId: "new-" + instance, InstanceId: &instance, SubscribedTopicNames: []string{"t"}})
	if resp.ErrorCode != kerr.None || resp.MemberEpoch <= 0 {
		t.Fatalf("%s joins: %s, epoch %d", instance, kerr.Name(resp.ErrorCode), resp.MemberEpoch)
	}
	for _, topic := range resp.Assignment.TopicPartitions {
		partitions = append(partitions, topic.Partitions...)
	}
	return partitions
}

func (w *world) joinWith(req consumerBeat) (resp *protocol.ConsumerGroupHeartbeatResponse) {
	req.GroupId, req.RebalanceTimeoutMs = "g", 20_000
	req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
	w.svc.ConsumerGroupHeartbeat(&rpc.Context{APIVersion: 1}, &req, func(r *protocol.ConsumerGroupHeartbeatResponse) { resp = r })
	w.clock.advance(2 * time.Second)
	return resp
}

// resize changes the partition count of t. The extra topic changes the TopicsVersion of testHost.
func (w *world) resize(partitions int32) {
	topic := w.topics["t"]
	topic.Partitions = partitions
	w.topics["t"] = topic
	w.topics[fmt.Sprint("0", len(w.topics))] = Topic{}
}

func expectPartitions(t *testing.T, got []int32, want ...int32) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("the member has the partitions %v, want %v", got, want)
	}
}

func TestAStaticMemberMayRepeatItsJoin(t *testing.T) {
	w := newWorld()
	for range 2 {
		expectPartitions(t, w.restartAs(t, "i"), 0, 1, 2)
	}
	rival := w.joinWith(consumerBeat{MemberId: "rival", InstanceId: new("i"), SubscribedTopicNames: []string{"t"}})
	if rival.ErrorCode != kerr.UnreleasedInstanceId.Code {
		t.Errorf("another member with that instance id gets %s", kerr.Name(rival.ErrorCode))
	}
}

func TestARestartedStaticMemberInheritsNoSubscription(t *testing.T) {
	w := newWorld()
	w.joinWith(consumerBeat{MemberId: "old", InstanceId: new("i"), SubscribedTopicRegex: new("u"), RackId: new("r")})
	w.joinWith(consumerBeat{MemberId: "old", InstanceId: new("i"), MemberEpoch: -2})
	expectPartitions(t, w.restartAs(t, "i"), 0, 1, 2)
	w.on(t, func(s *shard) {
		if g, ok := groupAs[*consumer.Group](s, "g"); ok && g.Members["new-i"].Meta.RackId != nil {
			t.Error("the member has its predecessor's rack")
		}
	})
}

func TestAConversionAssignsTheTopicAsItIsNow(t *testing.T) {
	for _, want := range [][]int32{{0, 1}, {0, 1, 2, 3}} {
		w := newWorld()
		startClassic(w, []int32{0, 1, 2})
		w.resize(int32(len(want)))
		expectPartitions(t, w.restartAs(t, "i0"), want...)
	}
}

func TestAConversionBeforeTheFirstGeneration(t *testing.T) {
	w := newWorld()
	(&classicClient{w: w, instance: "i0", protocols: []string{"sticky"}}).join()
	expectPartitions(t, w.restartAs(t, "i0"), 0, 1, 2)
}

func TestAConversionGivesAwayNoPartitionThatAClassicMemberReads(t *testing.T) {
	for name, disturb := range map[string]func(*classicClient){
		"a cooperative rebalance moves it": func(m *classicClient) {
			m.join(0, 1, 2)
			m.assign([]*classicClient{m}, []int32{0})
		},
		"a rebalance starts before the leader's assignment": func(m *classicClient) {
			m.join()
			(&classicClient{w: m.w, instance: "late", protocols: m.protocols}).join()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			disturb(startClassic(w, []int32{0, 1, 2})[0])
			expectPartitions(t, w.restartAs(t, "other"))
		})
	}
}

func TestAConversionGivesAPartitionThatWasAssignedTwiceOneOwner(t *testing.T) {
	w := newWorld()
	startClassic(w, []int32{0, 1}, []int32{1, 2})
	expectPartitions(t, w.restartAs(t, "i1"), 2)
}

func TestASyncGroupMayNameTheProtocolFromBeforeTheConversion(t *testing.T) {
	w := newWorld()
	a := &classicClient{w: w, instance: "a", protocols: []string{"range", "sticky"}}
	a.join()
	(&classicClient{w: w, instance: "b", protocols: []string{"sticky"}}).join()
	w.clock.advance(3 * time.Second)
	w.restartAs(t, "other")
	if code := a.sync().ErrorCode; code != kerr.RebalanceInProgress.Code {
		t.Errorf("SyncGroup gets %s", kerr.Name(code))
	}
}

func TestClassicMembersOfAConsumerGroupLearnOfNewPartitions(t *testing.T) {
	w := newWorld()
	w.settings = map[string]string{"group.consumer.migration.policy": "upgrade"}
	m := startClassic(w, []int32{0, 1, 2})[0]
	w.restartAs(t, "other")
	w.joinWith(consumerBeat{MemberId: "new-other", MemberEpoch: -1})
	m.join(0, 1, 2)
	m.sync()
	succeeds(t)(m.heartbeat())
	w.resize(4)
	if err := m.heartbeat(); kerr.Code(err) != kerr.RebalanceInProgress.Code {
		t.Errorf("after the topic has grown, a heartbeat gets %v", err)
	}
}

func TestTheNextCoordinatorRebalancesAGroupThatHasJustBecomeClassic(t *testing.T) {
	w := newWorld()
	m := startClassic(w, []int32{0, 1, 2})[0]
	w.restartAs(t, "other")
	m.join()
	m.sync()
	w.joinWith(consumerBeat{MemberId: "new-other", MemberEpoch: -1})
	w.restart()
	if err := m.heartbeat(); kerr.Code(err) != kerr.RebalanceInProgress.Code {
		t.Errorf("the partitions of the departed member have no owner, but a heartbeat gets %v", err)
	}
}

func TestAGroupThatARestartMakesClassicElectsALeader(t *testing.T) {
	w := newWorld()
	w.restartAs(t, "i")
	m := &classicClient{w: w, instance: "i", protocols: []string{"sticky"}}
	m.join()
	m.sync()
	w.expectState(t, "g classic Stable")
	if err := m.heartbeat(); kerr.Code(err) != kerr.RebalanceInProgress.Code {
		t.Errorf("no member knows that it leads, but a heartbeat gets %v", err)
	}
	m.join()
	m.sync()
	w.restart()
	succeeds(t)(m.heartbeat())
}

func TestAGroupThatIsConvertedTwiceRemembersWhoReadsWhat(t *testing.T) {
	w := newWorld()
	startClassic(w, []int32{0, 1, 2})
	w.restartAs(t, "other") // the first member has yet to learn that it loses a partition
	w.joinWith(consumerBeat{MemberId: "new-other", MemberEpoch: -1})
	expectPartitions(t, w.restartAs(t, "third"))
}

func TestARebalanceDoesNotWaitForAMemberThatWasRefused(t *testing.T) {
	w := newWorld()
	members := startClassic(w, nil, nil, nil, nil)
	members[0].join()
	late := &classicClient{w: w, instance: "late", protocols: []string{"sticky"}}
	for _, m := range append([]*classicClient{late}, members[1:]...) {
		m.join()
	}
	if late.joined == nil {
		t.Errorf("the group still waits: %s", w.state())
	}
}

func TestACommitThatIsTooLargeSaysSo(t *testing.T) {
	w := newWorld()
	w.resize(300)
	topic := protocol.OffsetCommitRequestTopic{Name: "t"}
	for p := range int32(300) {
		topic.Partitions = append(topic.Partitions, protocol.OffsetCommitRequestPartition{PartitionIndex: p, CommittedMetadata: new(strings.Repeat("m", 4096))})
	}
	var code int16
	req := &protocol.OffsetCommitRequest{GroupId: "g", GenerationIdOrMemberEpoch: -1, Topics: []protocol.OffsetCommitRequestTopic{topic}}
	w.svc.OffsetCommit(&rpc.Context{APIVersion: 8}, req, func(r *protocol.OffsetCommitResponse) { code = r.Topics[0].Partitions[0].ErrorCode })
	w.clock.settle()
	if code != kerr.InvalidCommitOffsetSize.Code {
		t.Errorf("got %s", kerr.Name(code))
	}
}

func TestARebalancingClassicGroupIsDescribedWithoutAssignments(t *testing.T) {
	w := newWorld()
	leader := startClassic(w, []int32{0, 1}, []int32{2})[0]
	for _, wantsAssignment := range []bool{true, false} {
		w.svc.DescribeGroups(&rpc.Context{}, &protocol.DescribeGroupsRequest{Groups: []string{"g"}}, func(r *protocol.DescribeGroupsResponse) {
			if g := r.Groups[0]; (len(g.Members[0].MemberAssignment) > 0) != wantsAssignment {
				t.Errorf("in state %s, a member has the assignment %q", g.GroupState, g.Members[0].MemberAssignment)
			}
		})
		w.clock.settle()
		leader.join()
	}
}
