package streams

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/assignor"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	metadata   = protocol.StreamsGroupMemberMetadataValue
	member     = membership.Member[metadata]
	assignment = membership.Assignment
	taskOffset = protocol.StreamsGroupHeartbeatRequestTaskOffset
	clientTag  = protocol.StreamsGroupMemberMetadataValueKeyValue
)

var (
	kind = membership.Kind{
		Name:               "streams",
		SessionTimeout:     membership.Setting{Group: "streams.session.timeout.ms", Broker: "group.streams.session.timeout.ms"},
		HeartbeatInterval:  membership.Setting{Group: "streams.heartbeat.interval.ms", Broker: "group.streams.heartbeat.interval.ms"},
		AssignmentInterval: membership.Setting{Group: "streams.assignment.interval.ms", Broker: "group.streams.assignment.interval.ms"},
		MaxSize:            membership.Setting{Broker: "group.streams.max.size"},
	}
	initialDelay       = membership.Setting{Group: "streams.initial.rebalance.delay.ms", Broker: "group.streams.initial.rebalance.delay.ms"}
	standbyReplicas    = membership.Setting{Group: "streams.num.standby.replicas", Broker: "group.streams.num.standby.replicas"}
	rackAwareTags      = membership.Setting{Group: "streams.rack.aware.assignment.tags", Broker: "group.streams.rack.aware.assignment.tags"}
	taskOffsetInterval = membership.Setting{Group: "streams.task.offset.interval.ms", Broker: "group.streams.task.offset.interval.ms"}
	recoveryLag        = membership.Setting{Group: "streams.acceptable.recovery.lag", Broker: "group.streams.acceptable.recovery.lag"}
)

// Group is a streams group.
type Group struct {
	membership.Group[metadata]
	stored   protocol.StreamsGroupMetadataValue // the record of the group epoch
	topology *topology

	withEndpoint map[string]bool // the ids of the members that serve interactive queries

	// The rest is not in the log.
	layout        *layout           // nil before the first heartbeat
	readers       map[string]string // the index of readerOf; nil until that is called
	progress      map[string]taskProgress
	endpointEpoch int32         // grows when the partitions behind the members' endpoints change
	assignFrom    time.Duration // end of the initial rebalance delay
	shutdownBy    string        // the member that asked the application to shut down
	createFrom    time.Duration // when missing topics may be requested again
	createError   string
}

// taskProgress is what a member last reported of its local state.
type taskProgress struct{ offsets, endOffsets []taskOffset }

// New makes an empty group that is not in the log yet.
func New(id string, sh *coordinator.Shard, c membership.Cluster) *Group {
	g := &Group{withEndpoint: map[string]bool{}, progress: map[string]taskProgress{}}
	g.stored.SetDefaults()
	g.Group = membership.NewGroup(id, &kind, g, sh, c)
	return g
}

// StateName is the group's state as ListGroups reports it.
func (g *Group) StateName() string {
	if !g.IsEmpty() && (g.topology == nil || g.topology.Epoch != g.stored.ValidatedTopologyEpoch) {
		return "NotReady"
	}
	return g.Group.StateName()
}

// HasStoredDescription reports whether a plugin of a Kafka broker holds data of this group, which
// only that plugin can delete.
func (g *Group) HasStoredDescription() bool { return g.stored.StoredDescriptionTopologyEpoch != -1 }

// readerOf is the id of the subtopology that reads a topic.
func (g *Group) readerOf(topic string) (id string, ok bool) {
	if g.readers == nil && g.topology != nil {
		g.readers = map[string]string{}
		for _, s := range slices.Backward(g.topology.Subtopologies) { // the first one wins
			for _, name := range inputs(s) {
				g.readers[name] = s.SubtopologyId
			}
		}
	}
	id, ok = g.readers[topic]
	return id, ok
}

// SubscribedTo reports whether the application runs and reads the topic.
func (g *Group) SubscribedTo(topic string) bool {
	_, ok := g.readerOf(topic)
	return ok && !g.IsEmpty()
}

// OwnerOf returns the member whose active task reads a partition, or the zero Owner.
func (g *Group) OwnerOf(topic string, partition int32) condition.Owner {
	subtopology, _ := g.readerOf(topic)
	if m := g.Holder(membership.Unit{Key: subtopology, Partition: partition}); m != nil {
		return asOwner(m)
	}
	return condition.Owner{}
}

func asOwner(m *member) condition.Owner {
	return condition.Owner{Member: m.ID, Client: m.Meta.ClientId, Host: m.Meta.ClientHost}
}

// EachWait visits what the group expects next of each member.
func (g *Group) EachWait(visit func(condition.Wait)) { g.Group.EachWait(asOwner, visit) }

// Subscriptions returns the topics that the topology reads.
func (g *Group) Subscriptions() (topics []string) {
	if g.topology != nil {
		for _, s := range g.topology.Subtopologies {
			topics = append(topics, inputs(s)...)
		}
	}
	return topics
}

// ValidateCommit checks the sender of an offset commit.
func (g *Group) ValidateCommit(c membership.Commit) error {
	return g.ValidateCommitOf(c, func(t membership.Topic) string { id, _ := g.readerOf(t.Name); return id })
}

// Remove implements membership.Protocol.
func (g *Group) Remove(members ...*member) error {
	if err := g.RemoveWith(members, g.nextEpochRecord(g.stored)); err != nil {
		return err
	}
	if g.IsEmpty() {
		g.shutdownBy = ""
	}
	return nil
}

func (g *Group) assign(members []*member) membership.Plan {
	if g.layout.problem != nil {
		return membership.Plan{Run: func() []assignment { return make([]assignment, len(members)) }}
	}
	var stateful, stateless []membership.Unit
	for _, s := range g.topology.Subtopologies {
		for p := range g.layout.tasks[s.SubtopologyId] {
			if task := (membership.Unit{Key: s.SubtopologyId, Partition: p}); len(s.StateChangelogTopics) > 0 {
				stateful = append(stateful, task)
			} else {
				stateless = append(stateless, task)
			}
		}
	}
	workers, standbys := coordinator.ListField(members, g.worker), int(g.Number(standbyReplicas))
	return membership.Plan{
		Work: len(workers) + len(stateless) + len(stateful)*(1+standbys*len(workers)),
		Run:  func() []assignment { return assignor.Tasks(workers, stateful, stateless, standbys) },
	}
}

func (g *Group) worker(m *member) assignor.Worker {
	w := assignor.Worker{Process: m.Process, Previous: g.Targets[m.ID], Stored: map[membership.Unit]int64{}}
	for _, key := range membership.List(g.Cluster, g.ID, rackAwareTags) {
		value, _ := tag(m, key)
		w.Tags = append(w.Tags, value)
	}
	for _, o := range g.progress[m.ID].offsets {
		w.Stored[membership.Unit{Key: o.SubtopologyId, Partition: o.Partition}] = o.Offset
	}
	return w
}

func tag(m *member, key string) (value string, ok bool) {
	for _, t := range m.Meta.ClientTags {
		if t.Key == key {
			return t.Value, true
		}
	}
	return "", false
}

// Describe fills in the group's part of a StreamsGroupDescribe response.
func (g *Group) Describe(d *protocol.StreamsGroupDescribeResponseDescribedGroup) {
	name := "sticky"
	d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.AssignorName = g.StateName(), g.Epoch, g.TargetEpoch, &name
	d.Members = coordinator.ListField(g.Sorted(), g.describeMember)
	if g.topology == nil {
		return
	}
	d.Topology = &protocol.StreamsGroupDescribeResponseTopology{Epoch: g.topology.Epoch}
	d.Topology.Subtopologies = coordinator.ListField(sortedSubtopologies(g.topology), func(s subtopology) protocol.StreamsGroupDescribeResponseSubtopology {
		return protocol.StreamsGroupDescribeResponseSubtopology{
			SubtopologyId: s.SubtopologyId, SourceTopics: membership.SortedNames(s.SourceTopics),
			RepartitionSinkTopics:   membership.SortedNames(s.RepartitionSinkTopics),
			RepartitionSourceTopics: coordinator.ListField(s.RepartitionSourceTopics, g.describeTopic),
			StateChangelogTopics:    coordinator.ListField(s.StateChangelogTopics, g.describeTopic),
		}
	})
}

type describedPair = protocol.StreamsGroupDescribeResponseKeyValue

func (g *Group) describeTopic(t internalTopic) protocol.StreamsGroupDescribeResponseTopicInfo {
	if g.layout != nil && g.layout.problem == nil {
		t.Partitions = g.layout.partitions[t.Name]
	}
	return protocol.StreamsGroupDescribeResponseTopicInfo{
		Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor,
		TopicConfigs: coordinator.ListField(t.TopicConfigs, func(c topicConfig) describedPair { return describedPair{Key: c.Key, Value: c.Value} }),
	}
}

func (g *Group) describeMember(m *member) protocol.StreamsGroupDescribeResponseMember {
	type describedOffset = protocol.StreamsGroupDescribeResponseTaskOffset
	offset := func(o taskOffset) describedOffset { return describedOffset(o) }
	tasks := func(a assignment) (d protocol.StreamsGroupDescribeResponseAssignment) {
		d.ActiveTasks, d.StandbyTasks, d.WarmupTasks = byRole(a, func(r membership.Run) protocol.StreamsGroupDescribeResponseTaskIds {
			return protocol.StreamsGroupDescribeResponseTaskIds{SubtopologyId: r.Key, Partitions: r.Partitions}
		})
		return d
	}
	var address *protocol.StreamsGroupDescribeResponseEndpoint
	if e := m.Meta.UserEndpoint; e != nil {
		address = &protocol.StreamsGroupDescribeResponseEndpoint{Host: e.Host, Port: e.Port}
	}
	return protocol.StreamsGroupDescribeResponseMember{
		MemberId: m.ID, MemberEpoch: m.Epoch, InstanceId: m.Meta.InstanceId, RackId: m.Meta.RackId, ClientId: m.Meta.ClientId,
		ClientHost: m.Meta.ClientHost, TopologyEpoch: m.Meta.TopologyEpoch, ProcessId: m.Process,
		UserEndpoint: address,
		ClientTags:   coordinator.ListField(m.Meta.ClientTags, func(t clientTag) describedPair { return describedPair{Key: t.Key, Value: t.Value} }),
		TaskOffsets:  coordinator.ListField(g.progress[m.ID].offsets, offset), TaskEndOffsets: coordinator.ListField(g.progress[m.ID].endOffsets, offset),
		Assignment: tasks(m.Assigned.Union(m.Revoking)), TargetAssignment: tasks(g.Targets[m.ID]),
	}
}
