package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/moment"
	"github.com/ottla-io/ottla/internal/storage"
)

// resetTargets are the flags that say where offsets are to go; exactly one is given.
var resetTargets = []string{"to-offset", "shift-by", "to-datetime", "to-earliest", "to-latest", "to-current", "by-duration", "from-file"}

func resetFlags(cmd *cobra.Command, kind string) {
	topic, allTopics := topicFlags(kind)
	f := cmd.Flags()
	f.StringArray(topic, nil, "a `topic`, or some of its partitions as TOPIC:0,1; may be repeated")
	f.Bool(allTopics, false, "all topics for which the group has offsets")
	f.Bool("to-earliest", false, "reset to the log start offset")
	f.Bool("to-latest", false, "reset to the log end offset")
	f.Bool("to-current", false, "keep the committed offsets; reset partitions without one to the log end offset")
	f.String("to-offset", "", "reset to this `offset`")
	f.String("shift-by", "", "shift by this `number` of offsets, which may be negative")
	f.String("to-datetime", "", "reset to the first record since a `time`, as 2006-01-02T15:04:05.000 in UTC or with a "+
		"zone such as +02:00")
	f.String("by-duration", "", "reset to the first record that is at most this old, a `duration` such as 15m or PT15M")
	f.String("from-file", "", "reset to the offsets in a CSV `file`, as --export prints it")
	f.Bool("dry-run", false, "show what would change, and change nothing")
	f.Bool("execute", false, "change the offsets")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	command.DeclareFlags(cmd, command.Changes, "execute")
	f.Bool("export", false, "print the new offsets as CSV")
	if kind != shareKind {
		f.Bool("force", false, "also reset a running group: remove its members, which rejoin and go on from the new offsets")
	}
}

func checkResetFlags(s *command.Streams, cmd *cobra.Command, scoped bool) error {
	if command.Given(cmd, "dry-run") && command.Given(cmd, "execute") {
		return command.Usage("--execute cannot be combined with --dry-run")
	}
	if !command.Given(cmd, "dry-run") && !command.Given(cmd, "execute") {
		fmt.Fprintln(s.Err, "Warning: this is a dry run; "+
			"add --execute to change the offsets, or --dry-run to silence this warning")
	}
	if !scoped {
		return command.Usage("--reset-offsets needs --group or --all-groups")
	}
	for i, target := range resetTargets {
		if err := command.RefuseTogether(cmd, target, resetTargets[i+1:]...); err != nil {
			return err
		}
	}
	if len(command.GivenOf(cmd, resetTargets...)) == 0 {
		return command.Usagef("--reset-offsets needs one of --%s", strings.Join(resetTargets, ", --"))
	}
	if len(command.GivenOf(cmd, "all-topics", "topic", "from-file")) == 0 {
		return command.Usage("--reset-offsets needs --topic or --all-topics")
	}
	return nil
}

// topicPartitions are those that --topic names. With an error it still returns those of the other topics.
func (t *groupTool) topicPartitions(ctx context.Context) ([]storage.TopicPartition, error) {
	flag, _ := topicFlags(t.kind)
	names := command.Texts(t.cmd, flag)
	var found []storage.TopicPartition
	var whole []string
	for _, name := range names {
		topic, list, some := strings.Cut(name, ":")
		if !some {
			whole = append(whole, name)
			continue
		}
		for _, text := range strings.Split(list, ",") {
			n, err := strconv.ParseInt(text, 10, 32)
			if err != nil {
				return nil, command.Usagef("--topic %s: %q is not a partition number", name, text)
			}
			found = append(found, storage.TopicPartition{Topic: topic, Partition: int32(n)})
		}
	}
	topics := t.DescribeTopics(ctx, whole)
	for _, topic := range topics {
		found = append(found, admin.PartitionsOf(topic.Value)...)
	}
	slices.SortFunc(found, storage.TopicPartition.Compare)
	if len(names) == 1 {
		return slices.Compact(found), topics.Err("topic")
	}
	return slices.Compact(found), topics.Failures("topic")
}

// parseDateTime reads a time with milliseconds; without a zone it is UTC.
func parseDateTime(text string) (time.Time, error) {
	// Parse accepts fractions of a second that the layout lacks.
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", ""} {
		if when, err := time.Parse("2006-01-02T15:04:05"+zone, text); err == nil {
			return when, nil
		}
	}
	if when, ok := moment.ParseTime(text); ok {
		return when, nil
	}
	return time.Time{}, fmt.Errorf("--to-datetime %q is invalid; write it with its zone, as in 2027-01-31T14:00Z, or give a duration to --by-duration", text)
}

func deleteOffsets(ctx context.Context, t *groupTool) error {
	id := command.Texts(t.cmd, "group")[0]
	partitions, unlisted := t.topicPartitions(ctx)
	if some, _ := topicFlags(t.kind); !command.Given(t.cmd, some) {
		views := t.described(ctx, []string{id})
		t.addOffsets(ctx, views)
		partitions, unlisted = t.scope(views[0]), views[0].err
	}
	if unlisted != nil && len(partitions) == 0 {
		return unlisted
	}
	results := partitionResults{}
	_, err := admin.One(ctx, t.Coordinators(admin.Groups), id, func(n admin.Node) (admin.Done, error) {
		return admin.Done{}, deleteOffsetsAt(ctx, n, id, partitions, results)
	})
	t.markUnlessAbsent(errors.Join(err, results.Failures("partition")))
	switch {
	case err != nil:
		printError(t.Streams, err.Error())
	case results.Failures("partition") != nil:
		printError(t.Streams, "Encountered some partition-level error, see the follow-up details:")
	default:
		fmt.Fprintf(t.Out, "Request succeeded for deleting offsets from group %s.\n", id)
	}
	var rows [][]string
	for _, tp := range partitions {
		result, isKnown := results[tp]
		if !isKnown {
			result.Err = err
		}
		rows = append(rows, []string{tp.Topic, strconv.Itoa(int(tp.Partition)), statusText(result.Err)})
	}
	printColumns(t, table([]column{{-15, "TOPIC"}, {10, "PARTITION"}, {15, "STATUS"}}, rows))
	return unlisted
}

func deleteOffsetsAt(ctx context.Context, n admin.Node, id string, partitions []storage.TopicPartition, out partitionResults) error {
	for batch := range slices.Chunk(partitions, offsetsPerRequest(id)) {
		req := &kmsg.OffsetDeleteRequest{Group: id}
		for name, numbers := range admin.ByTopic(batch) {
			topic := kmsg.OffsetDeleteRequestTopic{Topic: name}
			for _, p := range numbers {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
			}
			req.Topics = append(req.Topics, topic)
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return admin.WriteError(resp.ErrorCode, nil)
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				out.Set(storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, admin.Done{}, admin.AnswerError(p.ErrorCode, nil))
			}
		}
	}
	return nil
}

func statusText(err error) string {
	if err != nil {
		return "Error: " + err.Error()
	}
	return "Successful"
}
