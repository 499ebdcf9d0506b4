package sharegroup

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/assignor"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

type (
	metadata   = protocol.ShareGroupMemberMetadataValue
	member     = membership.Member[metadata]
	assignment = membership.Assignment
	request    = protocol.ShareGroupHeartbeatRequest
	response   = protocol.ShareGroupHeartbeatResponse
)

var kind = membership.Kind{
	Name: "share", Shared: true,
	SessionTimeout:     membership.Setting{Group: "share.session.timeout.ms", Broker: "group.share.session.timeout.ms"},
	HeartbeatInterval:  membership.Setting{Group: "share.heartbeat.interval.ms", Broker: "group.share.heartbeat.interval.ms"},
	AssignmentInterval: membership.Setting{Group: "share.assignment.interval.ms", Broker: "group.share.assignment.interval.ms"},
	MaxSize:            membership.Setting{Broker: "group.share.max.size"},
}

// Host is what a share group needs of its broker. Any goroutine may call it.
type Host interface {
	membership.Cluster
	share.Store
	// EndOffset asks a partition's leader for its high watermark.
	EndOffset(topic string, partition int32, done func(int64, error))
	// WhenMetadataIsCurrent calls done when the broker has applied all that the controller has committed so far, or else after patience.
	WhenMetadataIsCurrent(patience time.Duration, done func())
	// IsCopy reports whether a mirror or a restore has created a topic.
	IsCopy(topic uuid.UUID) bool
}

// Group is a share group.
type Group struct {
	membership.Group[metadata]
	inventory
	host   Host
	ends   endLookups
	topics membership.Counts // that the members subscribe to

	busy bool // a change of state is on its way to the share coordinator
	// awaitsSetting says that the next change waits for this broker's metadata; see whenSettingIsKnown.
	awaitsSetting bool
	// isAdministered says that this change is an administrator's, which found the group empty and needs it to stay so.
	isAdministered bool
	adminChanges   int // counts those that have succeeded
	// settled says that, as of topicsVersion, all subscribed partitions are initialized and assigned.
	settled       bool
	topicsVersion int64
	// isEpochChecked says that the group epoch was compared with the topics and the targets since they last changed. It
	// spares the heartbeats that comparison while the share coordinator initializes partitions, which can take long.
	isEpochChecked bool
}

// New makes an empty group that is not in the log yet.
func New(id string, sh *coordinator.Shard, host Host) *Group {
	g := &Group{host: host, topics: membership.Counts{}}
	g.Group = membership.NewGroup(id, &kind, g, sh, host)
	g.ends = g.newEndLookups()
	return g
}

// Validate makes the checks of a heartbeat that need no state. Errors: INVALID_REQUEST.
func Validate(req *request) error {
	if req.MemberEpoch == membership.JoinEpoch && len(req.SubscribedTopicNames) == 0 {
		return coordinator.InvalidRequest("A joining member must send SubscribedTopicNames.")
	}
	return membership.Heartbeat{MemberID: req.MemberId, Epoch: req.MemberEpoch}.Validate(req.GroupId, req.RackId)
}

// Heartbeat handles a ShareGroupHeartbeat that Validate has accepted.
func (g *Group) Heartbeat(client membership.Client, req *request) (*response, error) {
	h, resp := membership.Heartbeat{MemberID: req.MemberId, Epoch: req.MemberEpoch}, &response{MemberId: &req.MemberId, MemberEpoch: req.MemberEpoch}
	if h.Epoch < 0 {
		return resp, g.Leave(h)
	}
	if g.isAdministered && h.Epoch == membership.JoinEpoch {
		return nil, coordinator.Errorf(kerr.CoordinatorLoadInProgress, "The offsets of group %s are being changed or deleted; retry.", g.ID)
	}
	old, err := g.Admit(h)
	if err == nil {
		err = g.update(old, client, req)
	}
	if err != nil {
		return nil, err
	}
	m := g.Members[h.MemberID]
	before, full := m.Current, req.SubscribedTopicNames != nil
	g.Heard(m)
	if err = g.UpdateTarget(g.assign); err == nil && (full || !g.Reconciled(m)) {
		err = g.Reconcile(m, nil, membership.OfTopics(g.Cluster, m.Meta.SubscribedTopicNames))
	}
	g.lookUpEnds()
	g.initializeChosen()
	resp.MemberEpoch, resp.HeartbeatIntervalMs = m.Epoch, g.HeartbeatIntervalMs()
	if full || !before.Assigned.Equal(m.Assigned) {
		resp.Assignment = &protocol.ShareGroupHeartbeatResponseAssignment{}
		for t, partitions := range m.Assigned.ByTopic(g.Cluster) {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				protocol.ShareGroupHeartbeatResponseTopicPartitions{TopicId: t.ID, Partitions: partitions})
		}
	}
	return resp, err
}

// update stores the member, and starts a new group epoch if the assignor's input changed.
func (g *Group) update(old *member, client membership.Client, req *request) error {
	before := cmp.Or(old, &member{}).Meta
	meta := metadata{ClientId: client.ID, ClientHost: client.Host, RackId: cmp.Or(req.RackId, before.RackId), SubscribedTopicNames: before.SubscribedTopicNames}
	if req.SubscribedTopicNames != nil {
		meta.SubscribedTopicNames = membership.SortedNames(req.SubscribedTopicNames)
	}
	records, changed := g.MemberUpdate(old, req.MemberId, &meta)
	if version := g.Cluster.TopicsVersion(); version != g.topicsVersion {
		g.topicsVersion = version
		g.unsettle()
	}
	if !changed && (g.settled || g.isEpochChecked) {
		return nil
	}
	topics := membership.SortedNames(append(g.topicsWithout(old), meta.SubscribedTopicNames...))
	if !slices.Equal(before.SubscribedTopicNames, meta.SubscribedTopicNames) || g.hash(topics) != g.Hash ||
		g.TargetEpoch == g.Epoch && !g.allAssigned(topics) {
		records = append(records, g.nextEpochRecord(topics))
	}
	concerned := membership.SortedNames(slices.Concat(topics, before.SubscribedTopicNames))
	err := g.Apply(append(records, g.chooseStarts(concerned)...)...)
	g.isEpochChecked = err == nil
	return err
}

// unsettle has the next heartbeat check the epoch and the partitions' state.
func (g *Group) unsettle() { g.settled, g.isEpochChecked = false, false }

func (g *Group) hash(topics []string) int64 {
	return membership.TopicsHash(g.Cluster, slices.Values(topics))
}

// topicsWithout is what all other members subscribe to, sorted.
func (g *Group) topicsWithout(members ...*member) []string {
	topics := maps.Clone(g.topics)
	for _, m := range members {
		if m != nil {
			topics.Add(-1, m.Meta.SubscribedTopicNames...)
		}
	}
	return slices.Sorted(maps.Keys(topics))
}

// allAssigned reports whether each initialized partition of the topics is in some member's target.
func (g *Group) allAssigned(topics []string) bool {
	wanted, _ := g.initialized.Split(membership.OfTopics(g.Cluster, topics))
	return len(wanted.Without(slices.Concat(slices.Collect(maps.Values(g.Targets))...).Sorted())) == 0
}

func (g *Group) assign(members []*member) membership.Plan {
	initialized := g.initialized
	input := coordinator.ListField(members, func(m *member) assignor.Member {
		return assignor.Member{Topics: m.Meta.SubscribedTopicNames, Previous: g.Targets[m.ID]}
	})
	partitions := func(name string) assignment {
		topic, _ := g.Cluster.TopicByName(name)
		ready, _ := topic.Units().Split(initialized.Has)
		return ready
	}
	return membership.Plan{Work: assignor.Work(input, g.Cluster), Run: func() []assignment { return assignor.Shared(input, partitions) }}
}

// Remove implements membership.Protocol.
func (g *Group) Remove(members ...*member) error {
	return g.RemoveWith(members, append(g.chooseStarts(g.topicsWithout()), g.nextEpochRecord(g.topicsWithout(members...)))...)
}

// Loaded starts the members' timers, and continues the work of the previous coordinator.
func (g *Group) Loaded() {
	g.Group.Loaded()
	g.lookUpEnds()
	if chosen, _ := g.unready(); len(chosen) > 0 {
		g.Shard.Post("share group loaded", g.initializeChosen)
	}
}

// SubscribedTo reports whether a member reads the topic.
func (g *Group) SubscribedTo(topic string) bool { return g.topics[topic] > 0 }

// Subscriptions returns the topics that the members subscribe to.
func (g *Group) Subscriptions() []string { return slices.Collect(maps.Keys(g.topics)) }

// ValidateCommit refuses: a share group has no committed offsets.
func (g *Group) ValidateCommit(membership.Commit) error { return kerr.GroupIdNotFound }

// ValidateFetch accepts everybody; there is nothing to fetch.
func (g *Group) ValidateFetch(*string, int32) error { return nil }

// Describe fills in the group's part of a ShareGroupDescribe response.
func (g *Group) Describe(d *protocol.ShareGroupDescribeResponseDescribedGroup) {
	d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.AssignorName = g.StateName(), g.Epoch, g.TargetEpoch, "simple"
	for _, m := range g.Sorted() {
		dm := protocol.ShareGroupDescribeResponseMember{
			MemberId: m.ID, RackId: m.Meta.RackId, MemberEpoch: m.Epoch, ClientId: m.Meta.ClientId, ClientHost: m.Meta.ClientHost,
			SubscribedTopicNames: m.Meta.SubscribedTopicNames,
		}
		for t, partitions := range m.Assigned.ByTopic(g.Cluster) {
			dm.Assignment.TopicPartitions = append(dm.Assignment.TopicPartitions,
				protocol.ShareGroupDescribeResponseTopicPartitions{TopicId: t.ID, TopicName: t.Name, Partitions: partitions})
		}
		d.Members = append(d.Members, dm)
	}
}
