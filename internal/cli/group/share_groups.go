package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewShareGroups makes the command share-groups, which stands in for kafka-share-groups.
func NewShareGroups(s *command.Streams) *cobra.Command {
	cmd := newTypedTool(s, shareKind, []groupAction{
		{"list", "list the groups", listTyped},
		{"describe", "describe groups", describeShareGroups},
		{"delete", "delete groups without members", deleteTyped},
		{"reset-offsets", "reset the start offsets of groups without members", resetOffsets},
		{"delete-offsets", "delete a group's state for topics", deleteShareOffsets},
	})
	cmd.Example = `  ottla share-groups --describe --group workers
  ottla share-groups --reset-offsets --group workers --topic jobs --to-earliest --execute`
	return cmd
}

func (t *groupTool) shareView(ctx context.Context, id string) (v groupView, err error) {
	var g kmsg.ShareGroupDescribeResponseGroup
	v.coordinator, err = askCoordinator(ctx, t, id, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{id}}, func(r *kmsg.ShareGroupDescribeResponse) error {
		g = only(r.Groups)
		return responseError(g.ErrorCode, g.ErrorMessage)
	})
	v.id, v.state, v.assignor, v.epoch, v.targetEpoch = id, g.GroupState, g.Assignor, g.GroupEpoch, g.AssignmentEpoch
	for _, m := range g.Members {
		assigned := kadm.TopicsSet{}
		for _, topic := range m.Assignment.TopicPartitions {
			assigned.Add(topic.Topic, topic.Partitions...)
		}
		v.members = append(v.members, memberView{m.MemberID, "", m.ClientHost, m.ClientID, m.MemberEpoch, -1, assigned, assigned})
	}
	return v, err
}

// only is the entry of a response to a request for one.
func only[T any](list []T) (entry T) {
	if len(list) > 0 {
		entry = list[0]
	}
	return entry
}

type shareOffset = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition

func (t *groupTool) shareOffsets(ctx context.Context, id string) (map[storage.TopicPartition]shareOffset, error) {
	offsets := map[storage.TopicPartition]shareOffset{}
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: id}}}
	_, err := askCoordinator(ctx, t, id, req, func(r *kmsg.DescribeShareGroupOffsetsResponse) error {
		g := only(r.Groups)
		err := responseError(g.ErrorCode, g.ErrorMessage)
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				offsets[storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p
				err = cmp.Or(err, responseError(p.ErrorCode, p.ErrorMessage))
			}
		}
		return err
	})
	return offsets, err
}

// shareStarts is committed for a share group.
func (t *groupTool) shareStarts(ctx context.Context, id string) (map[storage.TopicPartition]kadm.Offset, error) {
	offsets, err := t.shareOffsets(ctx, id)
	starts := map[storage.TopicPartition]kadm.Offset{}
	for tp, o := range offsets {
		starts[tp] = kadm.Offset{At: o.StartOffset, LeaderEpoch: o.LeaderEpoch}
	}
	return starts, err
}

func describeShareGroups(ctx context.Context, t *groupTool) error {
	views, err := t.views(ctx)
	for _, v := range views {
		if len(command.GivenOf(t.cmd, "state", "members")) == 0 {
			err = cmp.Or(err, t.printShareOffsets(ctx, v.id))
			continue
		}
		if len(v.members) == 0 {
			fmt.Fprintf(t.Err, "\nShare group '%s' has no active members.\n", v.id)
		}
		if c := v.coordinator; command.Given(t.cmd, "state") {
			printColumns(t, t.grid(
				[]column{{-15, "GROUP"}, {-25, "COORDINATOR (ID)"}, {15, "STATE"}, {12, "+GROUP-EPOCH"}, {17, "+ASSIGNMENT-EPOCH"}, {0, "#MEMBERS"}},
				[][]string{{v.id, fmt.Sprintf("%s:%d  (%d)", c.Host, c.Port, c.NodeID), v.state, numberText(v.epoch), numberText(v.targetEpoch), numberText(len(v.members))}}))
		} else if len(v.members) > 0 {
			t.printShareMembers(v)
		}
	}
	return err
}

func (t *groupTool) printShareMembers(v groupView) {
	var rows [][]string
	for _, m := range v.members {
		rows = append(rows, []string{v.id, m.id, m.host, m.client, numberText(m.size()), numberText(m.epoch), assignmentText(m.assigned)})
	}
	printColumns(t, t.grid([]column{
		{-15, "GROUP"}, {-15, "CONSUMER-ID"}, {-15, "HOST"}, {-15, "CLIENT-ID"}, {12, "#PARTITIONS"}, {13, "+MEMBER-EPOCH"}, {0, "ASSIGNMENT"},
	}, rows))
}

func (t *groupTool) printShareOffsets(ctx context.Context, id string) error {
	offsets, err := t.shareOffsets(ctx, id)
	if err != nil {
		return err
	}
	if len(offsets) == 0 {
		fmt.Fprintf(t.Out, "\nShare group '%s' has no offset information.\n", id)
		return nil
	}
	var rows [][]string
	for _, tp := range admin.SortedPartitions(offsets) {
		o := offsets[tp]
		rows = append(rows, []string{id, tp.Topic, numberText(tp.Partition), numberText(o.LeaderEpoch), numberText(o.StartOffset), numberText(o.Lag)})
	}
	printColumns(t, t.grid([]column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {13, "+LEADER-EPOCH"}, {13, "START-OFFSET"}, {0, "LAG"}}, rows))
	return nil
}

func (t *groupTool) alterShareOffsets(ctx context.Context, id string, offsets kadm.Offsets) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: id}
	for name, partitions := range offsets {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name}
		for p, o := range partitions {
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: o.At})
		}
		req.Topics = append(req.Topics, topic)
	}
	_, err := askCoordinator(ctx, t, id, req, func(r *kmsg.AlterShareGroupOffsetsResponse) error {
		err := responseError(r.ErrorCode, r.ErrorMessage)
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				err = cmp.Or(err, responseError(p.ErrorCode, p.ErrorMessage))
			}
		}
		return err
	})
	return err
}

func deleteShareOffsets(ctx context.Context, t *groupTool) error {
	if err := command.Require(t.cmd, "topic"); err != nil {
		return err
	}
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: command.Texts(t.cmd, "group")[0]}
	for _, name := range slices.Sorted(slices.Values(command.Texts(t.cmd, "topic"))) {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: name})
	}
	_, err := askCoordinator(ctx, t, req.GroupID, req, func(r *kmsg.DeleteShareGroupOffsetsResponse) error {
		if r.ErrorCode != 0 {
			return responseError(r.ErrorCode, r.ErrorMessage)
		}
		var rows [][]string
		for _, topic := range r.Topics {
			status := "Successful"
			if err := responseError(topic.ErrorCode, topic.ErrorMessage); err != nil {
				status = "Error: " + groupErrorText(err)
			}
			rows = append(rows, []string{topic.Topic, status})
		}
		printColumns(t, table([]column{{-15, "TOPIC"}, {0, "STATUS"}}, rows))
		return nil
	})
	return err
}
