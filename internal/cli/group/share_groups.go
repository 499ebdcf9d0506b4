package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/dropped"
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
		{"dropped", "print the jobs that a group has given up, as lines for console-producer --json", printDropped},
	})
	cmd.Flags().String("position-file", "", "with --dropped: print only the jobs that are new since the last run with this `file`")
	command.DeclareFlags(cmd, command.Prints, "dropped")
	cmd.Example = `  ottla share-groups --describe --group workers
  ottla share-groups --reset-offsets --group workers --topic jobs --to-earliest --execute
  ottla share-groups --dropped --group workers --topic jobs > dropped.jsonl`
	return cmd
}

func printDropped(ctx context.Context, t *groupTool) error {
	return dropped.Print(ctx, t.Client, dropped.Selection{
		Group: command.Texts(t.cmd, "group")[0], Topics: command.Texts(t.cmd, "topic"), PositionFile: command.Text(t.cmd, "position-file"),
	})
}

// checkDroppedFlags refuses the flags that --dropped would ignore.
func checkDroppedFlags(cmd *cobra.Command) error {
	groups := command.Texts(cmd, "group")
	switch {
	case len(groups) != 1 || groups[0] == "":
		return command.Usage("--dropped needs one --group")
	case slices.ContainsFunc(command.Texts(cmd, "topic"), func(name string) bool { return name == "" || strings.Contains(name, ":") }):
		return command.Usage("with --dropped, --topic takes the name of a topic, without partitions")
	case command.Given(cmd, "position-file") && command.Text(cmd, "position-file") == "":
		return command.Usage("--position-file needs the name of a file")
	}
	others := []string{"all-groups", "all-topics", "offsets", "members", "state", "verbose", "dry-run", "execute", "export"}
	return command.RefuseTogether(cmd, "dropped", slices.Concat(others, resetTargets)...)
}

func shareViews(ctx context.Context, n admin.Node, ids []string, out groupViews) error {
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: ids}).RequestWith(ctx, n)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		v := groupView{state: g.GroupState, assignor: g.Assignor, coordinator: n, epoch: g.GroupEpoch, targetEpoch: g.AssignmentEpoch}
		for _, m := range g.Members {
			assigned := kadm.TopicsSet{}
			for _, topic := range m.Assignment.TopicPartitions {
				assigned.Add(topic.Topic, topic.Partitions...)
			}
			v.members = append(v.members, memberView{m.MemberID, "", m.ClientHost, m.ClientID, m.MemberEpoch, -1, assigned, assigned})
		}
		out.Set(g.GroupID, v, admin.AnswerError(g.ErrorCode, g.ErrorMessage))
	}
	return nil
}

func fetchShareOffsets(ctx context.Context, n admin.Node, ids []string, out admin.Results[string, groupOffsets]) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, id := range ids {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
	}
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		offsets := groupOffsets{}
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				tp := storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
				offsets[tp] = partitionProgress{TopicPartition: tp, offset: p.StartOffset, end: -1, lag: p.Lag, leaderEpoch: p.LeaderEpoch}
				if err := admin.AnswerError(p.ErrorCode, p.ErrorMessage); err != nil {
					offsets[tp] = partitionProgress{TopicPartition: tp, offset: -1, end: -1, lag: -1, leaderEpoch: -1, err: err}
				}
			}
		}
		out.Set(g.GroupID, offsets, admin.AnswerError(g.ErrorCode, g.ErrorMessage))
	}
	return nil
}

func describeShareGroups(ctx context.Context, t *groupTool) error {
	views, err := t.description(ctx)
	defer t.LeaveOut("the lag is unknown", partitionFailures(views))
	for _, v := range views {
		if v.err != nil {
			continue
		}
		if len(command.GivenOf(t.cmd, "state", "members")) == 0 {
			t.printShareOffsets(v)
			continue
		}
		if len(v.members) == 0 {
			fmt.Fprintf(t.Err, "\nShare group '%s' has no active members.\n", v.id)
		}
		if c := v.coordinator; command.Given(t.cmd, "state") {
			printColumns(t, t.grid(
				[]column{{-15, "GROUP"}, {-25, "COORDINATOR (ID)"}, {15, "STATE"}, {12, "+GROUP-EPOCH"}, {17, "+ASSIGNMENT-EPOCH"}, {0, "#MEMBERS"}},
				[][]string{{v.id, fmt.Sprintf("%s  (%d)", c.Address, c.ID), v.state, numberText(v.epoch), numberText(v.targetEpoch), numberText(len(v.members))}}))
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

func (t *groupTool) printShareOffsets(v groupView) {
	if len(v.partitions) == 0 {
		fmt.Fprintf(t.Out, "\nShare group '%s' has no offset information.\n", v.id)
		return
	}
	var rows [][]string
	for _, p := range v.partitions {
		rows = append(rows, []string{v.id, p.Topic, numberText(p.Partition), numberText(p.leaderEpoch), numberText(p.offset), numberText(p.lag)})
	}
	printColumns(t, t.grid([]column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {13, "+LEADER-EPOCH"}, {13, "START-OFFSET"}, {0, "LAG"}}, rows))
}

func alterShareOffsets(ctx context.Context, n admin.Node, id string, partitions []storage.TopicPartition, to targets, out partitionResults) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: id}
	for name, numbers := range admin.ByTopic(partitions) {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name}
		for _, p := range numbers {
			offset := to[storage.TopicPartition{Topic: name, Partition: p}]
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: offset})
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return err
	}
	err = admin.WriteError(resp.ErrorCode, resp.ErrorMessage)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			out.Set(storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, admin.Done{}, cmp.Or(err, admin.AnswerError(p.ErrorCode, p.ErrorMessage)))
		}
	}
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
	resp, err := admin.One(ctx, t.Coordinators(admin.Groups), req.GroupID, func(n admin.Node) (*kmsg.DeleteShareGroupOffsetsResponse, error) {
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return nil, err
		}
		return resp, admin.WriteError(resp.ErrorCode, resp.ErrorMessage)
	})
	if err != nil {
		return err
	}
	var rows [][]string
	for _, topic := range resp.Topics {
		err := admin.AnswerError(topic.ErrorCode, topic.ErrorMessage)
		t.markUnlessAbsent(err)
		rows = append(rows, []string{topic.Topic, statusText(err)})
	}
	printColumns(t, table([]column{{-15, "TOPIC"}, {0, "STATUS"}}, rows))
	return nil
}
