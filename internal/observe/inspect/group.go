package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Group describes a group on its coordinator. The result is nil if there is no such group.
var Group = defineOnBroker("group", (*Inspector).group)

// GroupPage selects one page of a group's members and offsets.
type GroupPage struct {
	Viewer
	ID   string
	Skip int
}

// GroupDetail is the result of Group.
type GroupDetail struct {
	Type, State, Assignor    string
	Members                  []Member
	Offsets                  []Position
	MemberCount, OffsetCount int
	Lag                      int64 // -1 if any part is unknown
	// MembersHidden says that the viewer may not describe a topic of the group.
	MembersHidden bool `json:",omitempty"`
}

// Member is a member of a group.
type Member struct {
	ID, InstanceID, ClientID, Host string
	Assignment                     []string
}

// partitionList prints the partitions of the topics that a viewer may describe.
type partitionList struct {
	access *rpc.Context
	items  []string
}

func (l *partitionList) addTopic(topic string, partitions []int32) {
	if l.access.May(acl.Describe, acl.ResourceTopic, topic) {
		l.add(topic, partitions)
	}
}

func (l *partitionList) add(name string, partitions []int32) {
	const maxItems, maxPartitions = 10, 32
	switch {
	case len(l.items) == maxItems:
		l.items = append(l.items, "…")
	case len(l.items) > maxItems:
	case len(partitions) > maxPartitions:
		l.items = append(l.items, fmt.Sprintf("%s: %d partitions", Clip(name), len(partitions)))
	default:
		l.items = append(l.items, Clip(name)+": "+strings.Trim(fmt.Sprint(slices.Sorted(slices.Values(partitions))), "[]"))
	}
}

// groupDescriber tries the describe API of each group type.
type groupDescriber struct {
	*Inspector
	GroupPage
	out GroupDetail
}

func (i *Inspector) group(ctx context.Context, page GroupPage) (*GroupDetail, error) {
	d := &groupDescriber{Inspector: i, GroupPage: page}
	for _, describe := range []func(context.Context) error{d.classic, d.consumer, d.share, d.streams} {
		switch err := describe(ctx); {
		case err == nil:
			return &d.out, d.offsets(ctx)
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
	}
}

// member counts a member, and adds it if it is on the page.
func (d *groupDescriber) member(id string, instance *string, client, host string, assign func(*partitionList)) {
	if d.out.MembersHidden {
		return
	}
	if d.out.MemberCount++; d.out.MemberCount > d.Skip && len(d.out.Members) < PageSize {
		list := partitionList{access: d.Context(d.Viewer)}
		assign(&list)
		d.out.Members = append(d.out.Members, Member{Clip(id), Clip(deref(instance)), Clip(client), host, list.items})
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
					l.addTopic(t.Topic, t.Partitions)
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
				l.addTopic(t.TopicName, t.Partitions)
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
				l.addTopic(t.TopicName, t.Partitions)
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
	for _, s := range cmp.Or(g.Topology, new(protocol.StreamsGroupDescribeResponseTopology)).Subtopologies {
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
			}
			for _, t := range m.Assignment.StandbyTasks {
				l.add("standby tasks of "+t.SubtopologyId, t.Partitions)
			}
		})
	}
	return kerr.FromCode(g.ErrorCode)
}

func (d *groupDescriber) offsets(ctx context.Context) (err error) {
	var all []Position
	if d.out.Type == "share" {
		all, err = d.sharePositions(ctx)
	} else {
		all, err = d.Positions(ctx, []string{d.ID})
	}
	all = d.visible(d.Viewer, all)
	for _, p := range all {
		d.out.Lag = addLag(d.out.Lag, p.Lag)
	}
	d.out.OffsetCount, d.out.Offsets = len(all), firstPage(all[min(max(d.Skip, 0), len(all)):])
	return err
}

func (d *groupDescriber) sharePositions(ctx context.Context) (all []Position, _ error) {
	req := &protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: d.ID}}}
	resp, err := handle(ctx, d.n.Groups().DescribeShareGroupOffsets, 1, req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			all = append(all, Position{d.ID, replica.TopicPartition{Topic: t.TopicName, Partition: p.PartitionIndex}, p.StartOffset, -1, p.Lag})
		}
	}
	return all, kerr.FromCode(resp.Groups[0].ErrorCode)
}
