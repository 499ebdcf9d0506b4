package requests

import (
	"fmt"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	streamsBeat  = protocol.StreamsGroupHeartbeatRequest
	streamsTasks = protocol.StreamsGroupHeartbeatRequestTaskIds
	streamsTopic = protocol.StreamsGroupHeartbeatRequestTopicInfo
)

// streamsMember is a member of a streams group. It owns what it was last assigned.
type streamsMember struct {
	*transcript
	group, id            string
	epoch, endpointEpoch int32
	active, standby      []protocol.StreamsGroupHeartbeatResponseTaskIds
	stateless            bool // its topology also has a subtopology that repartitions t
}

func (m *streamsMember) topology() *protocol.StreamsGroupHeartbeatRequestTopology {
	all := []protocol.StreamsGroupHeartbeatRequestSubtopology{{SubtopologyId: "0", SourceTopics: []string{"u"}, StateChangelogTopics: []streamsTopic{
		{Name: m.group + "-changelog", TopicConfigs: []protocol.StreamsGroupHeartbeatRequestKeyValue{{Key: "cleanup.policy", Value: "compact"}}},
	}}}
	if m.stateless {
		all[0].RepartitionSourceTopics = []streamsTopic{{Name: "joined"}, {Name: "wide", ReplicationFactor: 1}}
		all[0].CopartitionGroups = []protocol.StreamsGroupHeartbeatRequestCopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
		all = append(all, protocol.StreamsGroupHeartbeatRequestSubtopology{SubtopologyId: "1", SourceTopics: []string{"t"}, RepartitionSinkTopics: []string{"joined", "wide"}})
	}
	return &protocol.StreamsGroupHeartbeatRequestTopology{Epoch: 1, Subtopologies: all}
}

func (m *streamsMember) beat(what string, change ...func(*streamsBeat)) {
	owned := func(t protocol.StreamsGroupHeartbeatResponseTaskIds) streamsTasks { return streamsTasks(t) }
	req := protocol.NewStreamsGroupHeartbeatRequest()
	req.GroupId, req.MemberId, req.MemberEpoch, req.EndpointInformationEpoch = m.group, m.id, m.epoch, m.endpointEpoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = coordinator.ListField(m.active, owned), coordinator.ListField(m.standby, owned), []streamsTasks{}
	if m.epoch == 0 {
		req.RebalanceTimeoutMs, req.ProcessId, req.Topology = 60_000, text("process-"+m.id), m.topology()
	}
	for _, c := range change {
		c(req)
	}
	resp := tell[*protocol.StreamsGroupHeartbeatResponse](m.transcript, m.id+" "+what, int16(len(m.lines)%2), req)
	if resp.ErrorCode == 0 {
		m.epoch, m.endpointEpoch = resp.MemberEpoch, resp.EndpointInformationEpoch
	}
	if resp.ActiveTasks != nil {
		m.active, m.standby = resp.ActiveTasks, resp.StandbyTasks
	}
}

func (m *streamsMember) describe() {
	tell[*protocol.StreamsGroupDescribeResponse](m.transcript, m.group, 1,
		&protocol.StreamsGroupDescribeRequest{GroupIds: []string{m.group, "none"}, IncludeTopologyDescription: true})
}

func (m *streamsMember) awaitTasks() {
	m.quietly(func() { m.eventually("tasks", func() bool { m.beat("waits"); return len(m.active) > 0 }) })
}

func TestStreamsGroups(t *testing.T) {
	s := newTranscript(start(t, "offsets.topic.num.partitions=1", "group.streams.assignment.interval.ms=0", "group.streams.initial.rebalance.delay.ms=0"))
	s.topic("t", 3)
	s.topic("u", 1)
	s.coordinator()
	invalidTopologyStory(s)
	internalTopicsStory(s)
	standbyStory(s)
	s.noteLog("__consumer_offsets", 0, s.coordinatorRecords(&protocol.StreamsGroupMetadataValue{}, &protocol.StreamsGroupTopologyValue{},
		&protocol.StreamsGroupMemberMetadataValue{}, &protocol.StreamsGroupTargetAssignmentMetadataValue{},
		&protocol.StreamsGroupTargetAssignmentMemberValue{}, &protocol.StreamsGroupCurrentMemberAssignmentValue{}))
	s.configureGroup("late", "streams.initial.rebalance.delay.ms=600000", "streams.rack.aware.assignment.tags=zone")
	late := &streamsMember{transcript: s, group: "late", id: "a"}
	late.beat("joins during the initial delay", func(r *streamsBeat) { r.Topology.Subtopologies[0].StateChangelogTopics = nil })
	late.beat("waits")
	tell[*protocol.StreamsGroupTopologyDescriptionUpdateResponse](s, "without a plugin", 0,
		&protocol.StreamsGroupTopologyDescriptionUpdateRequest{GroupId: "late", MemberId: "a"})
}

func invalidTopologyStory(s *transcript) {
	first := func(r *streamsBeat) *protocol.StreamsGroupHeartbeatRequestSubtopology {
		return &r.Topology.Subtopologies[0]
	}
	for i, change := range []func(*streamsBeat){
		func(r *streamsBeat) { r.MemberId = "" },
		func(r *streamsBeat) { r.Topology = nil },
		func(r *streamsBeat) { r.MemberEpoch = 1 },
		func(r *streamsBeat) { r.MemberEpoch, r.Topology = 1, nil },
		func(r *streamsBeat) { r.WarmupTasks = nil },
		func(r *streamsBeat) { first(r).SourceTopics = []string{"__consumer_offsets"} },
		func(r *streamsBeat) { first(r).SourceTopics = []string{"a b"} },
		func(r *streamsBeat) { first(r).SourceTopics = nil },
		func(r *streamsBeat) { first(r).SourceTopicRegex = []string{"t.*"} },
		func(r *streamsBeat) { first(r).StateChangelogTopics[0].Partitions = 2 },
		func(r *streamsBeat) { first(r).RepartitionSourceTopics = []streamsTopic{{Name: "never-written"}} },
		func(r *streamsBeat) { first(r).SourceTopics = []string{"missing"} },
		func(r *streamsBeat) { first(r).StateChangelogTopics[0].Name = "t" },
		func(r *streamsBeat) {
			first(r).SourceTopics = []string{"t", "u"}
			first(r).CopartitionGroups = []protocol.StreamsGroupHeartbeatRequestCopartitionGroup{{SourceTopics: []int16{0, 1}}}
		},
	} {
		(&streamsMember{transcript: s, group: fmt.Sprint("bad-", i), id: "a"}).beat(fmt.Sprint("invalid ", i), change)
	}
	s.listGroups()
	s.listGroups("not_ready")
}

func internalTopicsStory(s *transcript) {
	a := &streamsMember{transcript: s, group: "app", id: "a", stateless: true}
	a.beat("joins")
	a.awaitTasks()
	s.note("changelog", s.setting(ofTopic, "app-changelog", "cleanup.policy"))
	a.beat("names its endpoint", func(r *streamsBeat) {
		r.UserEndpoint = &protocol.StreamsGroupHeartbeatRequestEndpoint{Host: "a.example", Port: 80}
		r.TaskOffsets = []protocol.StreamsGroupHeartbeatRequestTaskOffset{{SubtopologyId: "0", Offset: 7}}
	})
	a.describe()
	a.beat("unknown task", func(r *streamsBeat) { r.ActiveTasks = []streamsTasks{{SubtopologyId: "1", Partitions: []int32{3}}} })
	a.beat("too new", func(r *streamsBeat) { r.MemberEpoch++ })
	for epoch := a.epoch - 2; epoch <= a.epoch+1; epoch++ {
		s.commitAs("app", "a", 9, epoch, 0)
	}
	(&streamsMember{transcript: s, group: "app", id: "b"}).beat("has another topology")
	s.consumer("app", "c").beat("uses another protocol")
	tell[*protocol.JoinGroupResponse](s, "another protocol", 3, joinRequest("app", "", nil))
	a.beat("leaves", func(r *streamsBeat) { r.MemberEpoch = -1 })
	s.deleteGroup("app")
}

func standbyStory(s *transcript) {
	s.configureGroup("standby", "streams.num.standby.replicas=1")
	a, b := &streamsMember{transcript: s, group: "standby", id: "a"}, &streamsMember{transcript: s, group: "standby", id: "b"}
	a.beat("joins")
	a.awaitTasks()
	b.beat("joins with an older topology", func(r *streamsBeat) { r.Topology.Epoch, r.InstanceId = 0, text("i") })
	a.beat("keeps its task")
	a.describe()
	a.beat("fails", func(r *streamsBeat) { r.MemberEpoch, r.ShutdownApplication = -1, true })
	b.beat("is promoted")
	b.beat("leaves for now", func(r *streamsBeat) { r.MemberEpoch, r.InstanceId = -2, text("i") })
	(&streamsMember{transcript: s, group: "standby", id: "c"}).beat("takes over", func(r *streamsBeat) { r.InstanceId = text("i") })
}
