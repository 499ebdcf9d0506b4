package consumer

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/assignor"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

type (
	metadata   = protocol.ConsumerGroupMemberMetadataValue
	member     = membership.Member[metadata]
	assignment = membership.Assignment
	request    = protocol.ConsumerGroupHeartbeatRequest
	response   = protocol.ConsumerGroupHeartbeatResponse
)

var kind = membership.Kind{
	Name:               "consumer",
	SessionTimeout:     membership.Setting{Group: "consumer.session.timeout.ms", Broker: "group.consumer.session.timeout.ms"},
	HeartbeatInterval:  membership.Setting{Group: "consumer.heartbeat.interval.ms", Broker: "group.consumer.heartbeat.interval.ms"},
	AssignmentInterval: membership.Setting{Group: "consumer.assignment.interval.ms", Broker: "group.consumer.assignment.interval.ms"},
	MaxSize:            membership.Setting{Broker: "group.consumer.max.size"},
}

// Group is a consumer group.
type Group struct {
	membership.Group[metadata]
	subscriptions
	classic   classicCensus
	downgrade Downgrader

	topicsVersion int64         // at which the hash and the regular expressions were last checked
	refreshAt     time.Duration // when they are checked in any case, since ACLs may have changed
	matching      bool          // a job matches regular expressions
	matched       *matches      // its result, until a heartbeat takes it

	isHashed bool  // Hash is that of the present subscriptions,
	hashedAt int64 // as of this TopicsVersion
}

// New makes an empty group that is not in the log yet.
func New(id string, sh *coordinator.Shard, c membership.Cluster, downgrade Downgrader) *Group {
	g := &Group{downgrade: downgrade, classic: classicCensus{protocols: membership.Counts{}}}
	g.subscriptions = subscriptions{membership.Counts{}, membership.Counts{}, membership.Counts{}, map[string]*resolution{}}
	g.Group = membership.NewGroup(id, &kind, g, sh, c)
	return g
}

func heartbeatOf(req *request) membership.Heartbeat {
	return membership.Heartbeat{MemberID: req.MemberId, InstanceID: req.InstanceId, Epoch: req.MemberEpoch}
}

// Validate makes the checks of a heartbeat that need no state.
// Errors: INVALID_REQUEST, UNSUPPORTED_ASSIGNOR, INVALID_REGULAR_EXPRESSION.
func Validate(req *request, c membership.Cluster) error {
	switch err, joins := heartbeatOf(req).Validate(req.GroupId, req.RackId), req.MemberEpoch == membership.JoinEpoch; {
	case err != nil:
		return err
	case joins && (!isFull(req) || len(req.TopicPartitions) > 0):
		return coordinator.InvalidRequest("A joining member must send RebalanceTimeoutMs, a subscription and empty TopicPartitions.")
	case req.ServerAssignor != nil && !slices.Contains(configuredAssignors(c), *req.ServerAssignor):
		return coordinator.Errorf(kerr.UnsupportedAssignor, "Assignor %s is not one of %s.", *req.ServerAssignor, strings.Join(configuredAssignors(c), ", "))
	case req.SubscribedTopicRegex != nil && req.MemberEpoch >= 0:
		if _, err := coordinator.CompilePattern(*req.SubscribedTopicRegex); err != nil {
			return coordinator.Errorf(kerr.InvalidRegularExpression, "The subscription's pattern is no usable RE2 expression: %v.", err)
		}
	}
	return nil
}

// isFull reports whether a heartbeat has all fields, as the first one and those after an error do.
func isFull(req *request) bool {
	return req.RebalanceTimeoutMs != -1 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.TopicPartitions != nil
}

// Heartbeat handles a ConsumerGroupHeartbeat that Validate has accepted.
func (g *Group) Heartbeat(client membership.Client, req *request) (*response, error) {
	h, resp := heartbeatOf(req), &response{MemberId: &req.MemberId, MemberEpoch: req.MemberEpoch}
	if h.Epoch < 0 {
		return resp, g.Leave(h)
	}
	h.Owned = ownedIn(req)
	old, err := g.Admit(h)
	if err != nil {
		return nil, err
	}
	resubscribed, err := g.subscribe(old, h.MemberID, updated(old, client, req), client)
	if err != nil {
		return nil, err
	}
	m := g.Members[h.MemberID]
	before := m.Assigned
	if err := g.advance(m, h.Owned, resubscribed); err != nil {
		return nil, err
	}
	resp.MemberEpoch, resp.HeartbeatIntervalMs = m.Epoch, g.HeartbeatIntervalMs()
	if isFull(req) || !before.Equal(m.Assigned) {
		type topic = protocol.ConsumerGroupHeartbeatResponseTopicPartitions
		resp.Assignment = &protocol.ConsumerGroupHeartbeatResponseAssignment{TopicPartitions: coordinator.ListField(m.Assigned.Runs(membership.Active),
			func(r membership.Run) topic {
				return topic{TopicId: membership.TopicID(r.Key), Partitions: r.Partitions}
			})}
	}
	return resp, nil
}

func ownedIn(req *request) *assignment {
	if req.TopicPartitions == nil {
		return nil
	}
	var a assignment
	for _, t := range req.TopicPartitions {
		a = a.Append(membership.Active, membership.TopicKey(t.TopicId), t.Partitions)
	}
	a = a.Sorted()
	return &a
}

// updated is a member's metadata after a heartbeat, in which null means unchanged. In a join it means none,
// so that a restarted static member does not keep the rack or the subscription of its predecessor.
func updated(old *member, client membership.Client, req *request) *metadata {
	var meta metadata
	if old != nil {
		meta = old.Meta
	}
	if req.MemberEpoch == membership.JoinEpoch {
		meta = metadata{InstanceId: meta.InstanceId}
	}
	meta.ClientId, meta.ClientHost, meta.ClassicMemberMetadata = client.ID, client.Host, nil
	meta.InstanceId, meta.RackId = cmp.Or(req.InstanceId, meta.InstanceId), cmp.Or(req.RackId, meta.RackId)
	meta.ServerAssignor = cmp.Or(req.ServerAssignor, meta.ServerAssignor)
	meta.SubscribedTopicRegex = cmp.Or(req.SubscribedTopicRegex, meta.SubscribedTopicRegex, &wire.Empty)
	if req.RebalanceTimeoutMs != -1 {
		meta.RebalanceTimeoutMs = req.RebalanceTimeoutMs
	}
	if req.SubscribedTopicNames != nil {
		meta.SubscribedTopicNames = membership.SortedNames(req.SubscribedTopicNames)
	}
	return &meta
}

// advance brings the target assignment up to date and moves a member towards it.
func (g *Group) advance(m *member, owned *assignment, resubscribed bool) error {
	g.Heard(m)
	if err := g.UpdateTarget(g.assign); err != nil || g.Reconciled(m) && !resubscribed {
		return err
	}
	return g.Reconcile(m, owned, membership.OfTopics(g.Cluster, m.Meta.SubscribedTopicNames, g.matchedBy(&m.Meta)))
}

func (g *Group) assign(members []*member) membership.Plan {
	assign := assignor.Uniform
	if g.assignor(g.Cluster) == "range" {
		assign = assignor.Range
		slices.SortStableFunc(members, staticFirst)
	}
	input := coordinator.ListField(members, func(m *member) assignor.Member {
		return assignor.Member{Topics: m.Meta.SubscribedTopicNames, Matched: g.matchedBy(&m.Meta), Previous: g.Targets[m.ID]}
	})
	partitions := func(name string) assignment {
		topic, _ := g.Cluster.TopicByName(name)
		return topic.Units()
	}
	return membership.Plan{Work: assignor.Work(input, g.Cluster), Run: func() []assignment { return assign(input, partitions) }}
}

// staticFirst orders by instance id, so that a restarted static member gets the same range.
func staticFirst(a, b *member) int {
	if a.InstanceID == "" || b.InstanceID == "" {
		return len(b.InstanceID) - len(a.InstanceID)
	}
	return strings.Compare(a.InstanceID, b.InstanceID)
}

// Remove implements membership.Protocol. If only classic members remain, the group becomes classic.
func (g *Group) Remove(members ...*member) error {
	if g.mayDowngrade(members) {
		return g.toClassic(members, true)
	}
	next, version := g.draft(), g.Cluster.TopicsVersion()
	for _, m := range members {
		next.count(&m.Meta, -1)
	}
	unused := g.dropUnusedRegexes(next)
	err := g.RemoveWith(members, append(unused, g.epochRecord(g.Epoch+1, g.hashOf(next, version)))...)
	g.isHashed, g.hashedAt = err == nil, version
	return err
}

// OwnerOf returns the member that has a partition, or the zero Owner.
func (g *Group) OwnerOf(topic string, partition int32) condition.Owner {
	t, _ := g.Cluster.TopicByName(topic)
	if m := g.Holder(membership.Unit{Key: membership.TopicKey(t.ID), Partition: partition}); m != nil {
		return asOwner(m)
	}
	return condition.Owner{}
}

func asOwner(m *member) condition.Owner {
	return condition.Owner{Member: m.ID, Client: m.Meta.ClientId, Host: m.Meta.ClientHost}
}

// EachWait visits what the group expects next of each member.
func (g *Group) EachWait(visit func(condition.Wait)) { g.Group.EachWait(asOwner, visit) }

// ValidateCommit checks the sender of an offset commit.
func (g *Group) ValidateCommit(c membership.Commit) error {
	return g.ValidateCommitOf(c, func(t membership.Topic) string { return membership.TopicKey(t.ID) })
}

// Describe fills in the group's part of a ConsumerGroupDescribe response.
func (g *Group) Describe(d *protocol.ConsumerGroupDescribeResponseDescribedGroup) {
	d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.AssignorName = g.StateName(), g.Epoch, g.TargetEpoch, g.assignor(g.Cluster)
	for _, m := range g.Sorted() {
		dm := protocol.ConsumerGroupDescribeResponseMember{
			MemberId: m.ID, InstanceId: m.Meta.InstanceId, RackId: m.Meta.RackId, MemberEpoch: m.Epoch, ClientId: m.Meta.ClientId,
			ClientHost: m.Meta.ClientHost, SubscribedTopicNames: m.Meta.SubscribedTopicNames, SubscribedTopicRegex: m.Meta.SubscribedTopicRegex,
			Assignment: g.described(m.Assigned.Union(m.Revoking)), TargetAssignment: g.described(g.Targets[m.ID]),
		}
		if !isClassic(&m.Meta) {
			dm.MemberType = 1
		}
		d.Members = append(d.Members, dm)
	}
}

func (g *Group) described(a assignment) (d protocol.ConsumerGroupDescribeResponseAssignment) {
	for t, partitions := range a.ByTopic(g.Cluster) {
		d.TopicPartitions = append(d.TopicPartitions, protocol.ConsumerGroupDescribeResponseTopicPartitions{TopicId: t.ID, TopicName: t.Name, Partitions: partitions})
	}
	return d
}
