package requests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

type consumerBeat = protocol.ConsumerGroupHeartbeatRequest

// consumerMember is a member of a consumer group. It owns what it was last assigned.
type consumerMember struct {
	*transcript
	group, id string
	instance  *string
	epoch     int32
	owned     []protocol.ConsumerGroupHeartbeatRequestTopicPartitions
}

func (s *transcript) consumer(group, id string) *consumerMember {
	return &consumerMember{transcript: s, group: group, id: id}
}

func (m *consumerMember) beat(what string, change ...func(*consumerBeat)) {
	req := protocol.NewConsumerGroupHeartbeatRequest()
	req.GroupId, req.MemberId, req.InstanceId, req.MemberEpoch = m.group, m.id, m.instance, m.epoch
	if req.TopicPartitions = append([]protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}, m.owned...); m.epoch == 0 {
		req.RebalanceTimeoutMs, req.SubscribedTopicNames, req.ServerAssignor = 60_000, []string{"t"}, text("range")
	}
	for _, c := range change {
		c(req)
	}
	version := int16(len(m.lines) % 2)
	if req.SubscribedTopicRegex != nil || req.MemberId == "" {
		version = 1
	}
	resp := tell[*protocol.ConsumerGroupHeartbeatResponse](m.transcript, m.id+" "+what, version, req)
	if resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
	}
	if resp.Assignment != nil {
		m.owned = nil
		for _, t := range resp.Assignment.TopicPartitions {
			m.owned = append(m.owned, protocol.ConsumerGroupHeartbeatRequestTopicPartitions(t))
		}
	}
}

func inEpoch(epoch int32) func(*consumerBeat) { return func(r *consumerBeat) { r.MemberEpoch = epoch } }

// commitAs commits and fetches an offset of topic t as a member.
func (s *transcript) commitAs(group, member string, version int16, epoch, partition int32) {
	what := fmt.Sprintf("%s in epoch %d", member, epoch)
	commit := commitRequest(group, "t", 5)
	commit.MemberId, commit.GenerationIdOrMemberEpoch, commit.Topics[0].Partitions[0].PartitionIndex = member, epoch, partition
	tell[*protocol.OffsetCommitResponse](s, what, version, commit)
	tell[*protocol.OffsetFetchResponse](s, what, 9, &protocol.OffsetFetchRequest{
		Topics: []protocol.OffsetFetchRequestTopic{}, Groups: []protocol.OffsetFetchRequestGroup{{GroupId: group, MemberId: &member, MemberEpoch: epoch}},
	})
}

func (s *transcript) describeConsumers(groups ...string) {
	tell[*protocol.ConsumerGroupDescribeResponse](s, "groups", 1, &protocol.ConsumerGroupDescribeRequest{GroupIds: groups, IncludeAuthorizedOperations: true})
}

func (s *transcript) listGroups(states ...string) {
	tell[*protocol.ListGroupsResponse](s, fmt.Sprint(states), 5, &protocol.ListGroupsRequest{StatesFilter: states})
}

func (s *transcript) deleteGroup(id string) {
	tell[*protocol.DeleteGroupsResponse](s, id, 2, &protocol.DeleteGroupsRequest{GroupsNames: []string{id}})
}

// configureGroup sets group configs, and waits until the broker applies them.
func (s *transcript) configureGroup(id string, settings ...string) {
	const ofGroup = 32
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		is(s.t, setting, s.alter(ofGroup, id, change{key, set, &value}).ErrorCode, 0)
		s.eventually(setting, func() bool { return strings.HasPrefix(s.setting(ofGroup, id, key), value) })
	}
	s.topic(fmt.Sprint("later-metadata-", len(s.names)), 1)
}

// quietly runs steps whose responses depend on timing, and leaves them out.
func (s *transcript) quietly(steps func()) {
	n := len(s.lines)
	steps()
	s.lines = s.lines[:n]
}

func TestConsumerGroups(t *testing.T) {
	s := newTranscript(start(t, "offsets.topic.num.partitions=1", "group.consumer.assignment.interval.ms=0", "group.consumer.max.size=3",
		"group.consumer.min.session.timeout.ms=1", "group.consumer.min.heartbeat.interval.ms=1"))
	s.topic("t", 4)
	s.topic("u", 1)
	s.coordinator()
	invalidConsumerStory(s)
	reconciliationStory(s)
	staticMemberStory(s)
	s.noteLog("__consumer_offsets", 0, s.coordinatorRecords(&protocol.ConsumerGroupMetadataValue{}, &protocol.ConsumerGroupPartitionMetadataValue{},
		&protocol.ConsumerGroupMemberMetadataValue{}, &protocol.ConsumerGroupTargetAssignmentMetadataValue{},
		&protocol.ConsumerGroupTargetAssignmentMemberValue{}, &protocol.ConsumerGroupCurrentMemberAssignmentValue{}))
	conversionStory(s)
	regexAndTimeoutStory(s)
	s.setFeature("group.version", 0)
	s.eventually("the level in the group coordinator", func() bool { // it gets the image after ApiVersions does
		req := &protocol.ConsumerGroupDescribeRequest{GroupIds: []string{"static"}}
		return ask[*protocol.ConsumerGroupDescribeResponse](s.conn, 1, req).Groups[0].ErrorCode == kerr.UnsupportedVersion.Code
	})
	s.consumer("off", "a").beat("joins")
	s.describeConsumers("static")
}

func invalidConsumerStory(s *transcript) {
	for i, change := range []func(*consumerBeat){
		func(r *consumerBeat) { r.GroupId = " " },
		func(r *consumerBeat) { r.MemberId = "" },
		func(r *consumerBeat) { r.InstanceId = text("") },
		func(r *consumerBeat) { r.RackId = text("") },
		func(r *consumerBeat) { r.RebalanceTimeoutMs = -1 },
		func(r *consumerBeat) { r.TopicPartitions = nil },
		func(r *consumerBeat) { r.SubscribedTopicNames = nil },
		func(r *consumerBeat) { r.ServerAssignor = text("sticky") },
		func(r *consumerBeat) { r.SubscribedTopicRegex = text("(") },
		inEpoch(-3), inEpoch(-2), inEpoch(-1), inEpoch(1),
	} {
		s.consumer("g", "a").beat(fmt.Sprint("invalid ", i), change)
	}
	s.listGroups()
}

func reconciliationStory(s *transcript) {
	s.commit("g", "u", 1)
	s.describeConsumers("g", "none", "")
	a, b, c := s.consumer("g", "a"), s.consumer("g", "b"), s.consumer("g", "c")
	a.beat("joins an empty classic group")
	b.beat("unknown", inEpoch(2))
	b.beat("joins")
	a.beat("is asked to revoke")
	a.beat("says nothing of its partitions", func(r *consumerBeat) { r.TopicPartitions = nil })
	b.beat("waits")
	s.describeConsumers("g")
	s.commitAs("g", "a", 9, 2, 3)
	a.beat("has revoked")
	a.beat("missed the response", inEpoch(2))
	a.beat("too old", inEpoch(1))
	a.beat("too new", inEpoch(9))
	b.beat("gets its partitions")
	for _, c := range [][3]int32{{9, 3, 3}, {8, 3, 0}, {9, 2, 0}, {9, 2, 3}, {9, 1, 0}, {9, 4, 0}, {9, -1, 0}} {
		s.commitAs("g", "a", int16(c[0]), c[1], c[2])
	}
	s.commitAs("g", "x", 9, 3, 0)
	s.listGroups("stable")
	s.deleteGroup("g")
	first := []protocol.OffsetDeleteRequestPartition{{}}
	tell[*protocol.OffsetDeleteResponse](s, "t is in use", 0, &protocol.OffsetDeleteRequest{
		GroupId: "g", Topics: []protocol.OffsetDeleteRequestTopic{{Name: "t", Partitions: first}, {Name: "u", Partitions: first}},
	})
	c.beat("joins for a missing topic", func(r *consumerBeat) { r.SubscribedTopicNames, r.RackId = []string{"missing"}, text("r") })
	s.consumer("g", "d").beat("finds the group full")
	b.beat("changes its subscription", func(r *consumerBeat) { r.SubscribedTopicNames = []string{"u"} })
	b.beat("has revoked")
	s.consumer("g", "a").beat("rejoins after being fenced")
	for _, m := range []*consumerMember{a, b, c} {
		m.beat("leaves", inEpoch(-1))
		s.describeConsumers("g")
	}
	s.deleteGroup("g")
}

func staticMemberStory(s *transcript) {
	a, b := s.consumer("static", "a"), s.consumer("static", "b")
	a.instance, b.instance = text("i"), text("i")
	a.beat("joins")
	b.beat("joins with the same instance id")
	a.beat("leaves for now", inEpoch(-2))
	s.describeConsumers("static")
	b.beat("takes over")
	a.beat("is fenced", inEpoch(2))
	b.beat("unknown instance", func(r *consumerBeat) { r.InstanceId = text("j") })
	tell[*protocol.LeaveGroupResponse](s, "by an administrator", 5, &protocol.LeaveGroupRequest{
		GroupId: "static", Members: []protocol.LeaveGroupRequestMemberIdentity{{GroupInstanceId: text("i")}, {GroupInstanceId: text("j")}},
	})
}

// embedded is a subscription or an assignment of the classic consumer protocol.
func embedded(t testing.TB, encode func([]byte, int16) ([]byte, error)) []byte {
	b, err := encode([]byte{0, 1}, 1)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func conversionStory(s *transcript) {
	join := joinRequest("mixed", "", nil)
	join.Protocols[0].Metadata = embedded(s.t, (&protocol.ConsumerProtocolSubscription{Topics: []string{"t"}}).Encode)
	all := protocol.ConsumerProtocolAssignment{AssignedPartitions: []protocol.ConsumerProtocolAssignmentTopicPartition{{Topic: "t", Partitions: []int32{0, 1, 2, 3}}}}
	var generation int32
	heartbeat := func(what string) {
		tell[*protocol.HeartbeatResponse](s, what, 4, &protocol.HeartbeatRequest{GroupId: "mixed", MemberId: join.MemberId, GenerationId: generation})
	}
	rejoin := func(what string) {
		r := tell[*protocol.JoinGroupResponse](s, what, 3, join)
		join.MemberId, generation = r.MemberId, r.GenerationId
		tell[*protocol.SyncGroupResponse](s, what, 3, &protocol.SyncGroupRequest{
			GroupId: "mixed", MemberId: r.MemberId, GenerationId: generation,
			Assignments: []protocol.SyncGroupRequestAssignment{{MemberId: r.MemberId, Assignment: embedded(s.t, all.Encode)}},
		})
		heartbeat(what)
	}
	a := s.consumer("mixed", "a")
	all.UserData = []byte{1}
	rejoin("with user data")
	a.beat("cannot convert the group")
	all.UserData = nil
	rejoin("classic")
	a.beat("converts the group")
	s.describeConsumers("mixed")
	heartbeat("after the conversion")
	rejoin("in a consumer group")
	a.beat("gets its partitions")
	tell[*protocol.JoinGroupResponse](s, "malformed subscription", 3, joinRequest("mixed", "", nil))
	a.beat("leaves", inEpoch(-1))
	s.listGroups()
	heartbeat("classic again")
	rejoin("classic again")
}

func regexAndTimeoutStory(s *transcript) {
	a, b := s.consumer("regex", "a"), s.consumer("regex", "b")
	members := func(n int) func() bool {
		req := &protocol.ConsumerGroupDescribeRequest{GroupIds: []string{"regex"}}
		return func() bool {
			return len(ask[*protocol.ConsumerGroupDescribeResponse](s.conn, 0, req).Groups[0].Members) == n
		}
	}
	s.topic("tu", 1)
	s.quietly(func() {
		a.beat("joins", func(r *consumerBeat) {
			r.SubscribedTopicNames, r.SubscribedTopicRegex, r.ServerAssignor, r.RebalanceTimeoutMs = nil, text("t|u"), nil, 10
		})
		s.eventually("an assignment", func() bool { a.beat("waits"); return len(a.owned) > 0 })
	})
	s.describeConsumers("regex")
	b.beat("joins")
	a.beat("is asked to revoke, and does not")
	s.eventually("the rebalance timeout", members(1))
	s.configureGroup("regex", "consumer.heartbeat.interval.ms=10", "consumer.session.timeout.ms=50")
	b.beat("gets everything")
	s.eventually("the session timeout", members(0))
	b.beat("after its session")
}
