package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Group describes a group on its coordinator. The result is nil if there is no such group.
var Group = defineOnBroker("sorted-group", (*Inspector).group).onOwnConnection()

// GroupPage selects one page of a group's members, and one of its offsets.
type GroupPage struct {
	Viewer
	ID               string
	Members, Offsets Page
}

// GroupDetail is the result of Group.
type GroupDetail struct {
	Type, State, Assignor    string
	Members                  []Member
	Offsets                  []GroupOffset
	MemberCount, OffsetCount int
	GroupLag
	// Progress is what `ottla health` knows of the group, or nil if that could not be found out.
	Progress *condition.GroupProgress `json:",omitempty"`
	// MembersHidden says that the viewer may not describe a topic of the group.
	MembersHidden bool `json:",omitempty"`
}

// Member is a member of a group.
type Member struct {
	ID, InstanceID, ClientID, Host string
	Partitions                     int
	Assignment                     []string
}

// MemberColumns are those of GroupDetail.Members.
var MemberColumns = order.Columns[Member]{
	order.Name("id", func(m *Member) string { return m.ID }),
	order.Name("client", func(m *Member) string { return m.ClientID }),
	order.Name("host", func(m *Member) string { return m.Host }),
	order.Quantity("partitions", func(m *Member) int { return m.Partitions }),
	order.Func("assignment", func(a, b *Member) int { return slices.Compare(a.Assignment, b.Assignment) }),
}

// partitionList prints the partitions of the topics that a viewer may describe.
type partitionList struct {
	access          *rpc.Context
	items           []string
	count, unlisted int // partitions
}

func (l *partitionList) addTopic(topic string, partitions []int32) {
	if l.access.May(acl.Describe, acl.ResourceTopic, topic) {
		l.add(topic, partitions)
	}
}

func (l *partitionList) add(name string, partitions []int32) {
	const maxItems, maxPartitions = 10, 32
	l.count += len(partitions)
	switch {
	case len(l.items) == maxItems:
		l.unlisted += len(partitions)
	case len(partitions) > maxPartitions:
		l.items = append(l.items, fmt.Sprintf("%s: %d partitions", Clip(name), len(partitions)))
	default:
		l.items = append(l.items, Clip(name)+": "+strings.Trim(fmt.Sprint(slices.Sorted(slices.Values(partitions))), "[]"))
	}
}

func (l *partitionList) lines() []string {
	if l.unlisted > 0 {
		return append(l.items, fmt.Sprintf("and %d more", l.unlisted))
	}
	return l.items
}

// groupDescriber tries the describe API of each group type.
type groupDescriber struct {
	*Inspector
	GroupPage
	out    GroupDetail
	owners map[replica.TopicPartition][]int // indexes into out.Members
}

func (i *Inspector) group(ctx context.Context, page GroupPage) (*GroupDetail, error) {
	d := &groupDescriber{Inspector: i, GroupPage: page, owners: map[replica.TopicPartition][]int{}}
	for _, describe := range []func(context.Context) error{d.classic, d.consumer, d.share, d.streams} {
		switch err := describe(ctx); {
		case err == nil:
			err = d.offsets(ctx)
			d.out.MemberCount = len(d.out.Members)
			d.out.Members = PageOf(MemberColumns, d.out.Members, page.Members)
			return &d.out, err
		case !errors.Is(err, kerr.GroupIdNotFound) && !errors.Is(err, kerr.UnsupportedVersion):
			return nil, err
		}
	}
	return nil, nil
}

// requireTopic hides the members unless the viewer may describe a topic. The describe APIs of all
// group types but classic have that rule.
func (d *groupDescriber) requireTopic(name string) {
	if !d.out.MembersHidden && !d.Context(d.Viewer).May(acl.Describe, acl.ResourceTopic, name) {
		d.out = GroupDetail{Type: d.out.Type, State: d.out.State, MembersHidden: true}
		clear(d.owners)
	}
}

// member adds a member, whose partitions assign lists.
func (d *groupDescriber) member(id string, instance *string, client, host string, assign func(*partitionList)) {
	if d.out.MembersHidden {
		return
	}
	list := partitionList{access: d.Context(d.Viewer)}
	assign(&list)
	d.out.Members = append(d.out.Members, Member{Clip(id), Clip(deref(instance)), Clip(client), host, list.count, list.lines()})
}

// assign gives partitions to the member that is being added.
func (d *groupDescriber) assign(l *partitionList, topic string, partitions []int32) {
	l.addTopic(topic, partitions)
	d.noteOwner(topic, partitions)
}

func (d *groupDescriber) noteOwner(topic string, partitions []int32) {
	for _, index := range partitions {
		name := replica.TopicPartition{Topic: topic, Partition: index}
		d.owners[name] = append(d.owners[name], len(d.out.Members))
	}
}

func (d *groupDescriber) classic(ctx context.Context) error {
	resp, err := handle(ctx, d.n.Groups().DescribeGroups, 6, &protocol.DescribeGroupsRequest{Groups: []string{d.ID}})
	if err != nil {
		return err
	}
	g := &resp.Groups[0]
	d.out = GroupDetail{Type: "classic", State: g.GroupState, Assignor: Clip(g.ProtocolData)}
	for _, m := range g.Members {
		d.member(m.MemberId, m.GroupInstanceId, m.ClientId, m.ClientHost, func(l *partitionList) {
			var a protocol.ConsumerProtocolAssignment // after a version; all versions have the same fields
			const version = 2
			if b := m.MemberAssignment; g.ProtocolType == "consumer" && len(b) > version && a.Decode(wire.NewDecoder(b[version:]), 0) == nil {
				for _, t := range a.AssignedPartitions {
					d.assign(l, t.Topic, t.Partitions)
				}
			}
		})
	}
	return kerr.FromCode(g.ErrorCode)
}

func (d *groupDescriber) consumer(ctx context.Context) error {
	resp, err := handle(ctx, d.n.Groups().ConsumerGroupDescribe, 1, &protocol.ConsumerGroupDescribeRequest{GroupIds: []string{d.ID}})
	if err != nil {
		return err
	}
	g := &resp.Groups[0]
	d.out = GroupDetail{Type: "consumer", State: g.GroupState, Assignor: g.AssignorName}
	for _, m := range g.Members {
		for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
			d.requireTopic(t.TopicName)
		}
		d.member(m.MemberId, m.InstanceId, m.ClientId, m.ClientHost, func(l *partitionList) {
			for _, t := range m.Assignment.TopicPartitions {
				d.assign(l, t.TopicName, t.Partitions)
			}
		})
	}
	return kerr.FromCode(g.ErrorCode)
}

func (d *groupDescriber) share(ctx context.Context) error {
	resp, err := handle(ctx, d.n.Groups().ShareGroupDescribe, 1, &protocol.ShareGroupDescribeRequest{GroupIds: []string{d.ID}})
	if err != nil {
		return err
	}
	g := &resp.Groups[0]
	d.out = GroupDetail{Type: "share", State: g.GroupState, Assignor: g.AssignorName}
	for _, m := range g.Members {
		for _, t := range m.Assignment.TopicPartitions {
			d.requireTopic(t.TopicName)
		}
		d.member(m.MemberId, nil, m.ClientId, m.ClientHost, func(l *partitionList) {
			for _, t := range m.Assignment.TopicPartitions {
				d.assign(l, t.TopicName, t.Partitions)
			}
		})
	}
	return kerr.FromCode(g.ErrorCode)
}

func (d *groupDescriber) streams(ctx context.Context) error {
	resp, err := handle(ctx, d.n.Groups().StreamsGroupDescribe, 1, &protocol.StreamsGroupDescribeRequest{GroupIds: []string{d.ID}})
	if err != nil {
		return err
	}
	g := &resp.Groups[0]
	d.out = GroupDetail{Type: "streams", State: g.GroupState, Assignor: deref(g.AssignorName)}
	inputs := map[string][]string{} // by subtopology
	for _, s := range cmp.Or(g.Topology, new(protocol.StreamsGroupDescribeResponseTopology)).Subtopologies {
		inputs[s.SubtopologyId] = slices.Clone(s.SourceTopics)
		for _, t := range s.RepartitionSourceTopics {
			inputs[s.SubtopologyId] = append(inputs[s.SubtopologyId], t.Name)
		}
		for _, name := range slices.Concat(s.SourceTopics, s.RepartitionSinkTopics) {
			d.requireTopic(name)
		}
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			d.requireTopic(t.Name)
		}
	}
	for _, m := range g.Members {
		d.member(m.MemberId, m.InstanceId, m.ClientId, m.ClientHost, func(l *partitionList) {
			for _, t := range m.Assignment.ActiveTasks {
				l.add("active tasks of "+t.SubtopologyId, t.Partitions)
				for _, topic := range inputs[t.SubtopologyId] {
					d.noteOwner(topic, t.Partitions)
				}
			}
			for _, t := range m.Assignment.StandbyTasks {
				l.add("standby tasks of "+t.SubtopologyId, t.Partitions)
			}
		})
	}
	return kerr.FromCode(g.ErrorCode)
}
