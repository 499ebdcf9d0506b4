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
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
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
	f.String("by-duration", "", "reset to the first record that is at most this old, as an ISO 8601 `duration` such as PT15M")
	f.String("from-file", "", "reset to the offsets in a CSV `file`, as --export prints it")
	f.Bool("dry-run", false, "show what would change, and change nothing")
	f.Bool("execute", false, "change the offsets")
	f.Bool("export", false, "print the new offsets as CSV")
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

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

// topicPartitions are those that --topic names.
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
	if len(whole) == 0 {
		return found, nil
	}
	all, err := t.ReplicasOf(ctx, whole)
	if err != nil {
		return nil, admin.AnswerError(kerr.UnknownTopicOrPartition.Code, nil)
	}
	return append(found, admin.SortedPartitions(all)...), nil
}

// offsetsOf asks the leaders of partitions for their offsets at a time.
func (t *groupTool) offsetsOf(ctx context.Context, partitions []storage.TopicPartition, when int64) (map[storage.TopicPartition]int64, error) {
	found := map[storage.TopicPartition]int64{}
	if len(partitions) == 0 {
		return found, nil
	}
	leaders, err := t.Leaders(ctx, partitions)
	if err != nil {
		return nil, err
	}
	for _, tp := range partitions {
		leader, ok := leaders[tp]
		if !ok {
			return nil, admin.AnswerError(kerr.UnknownTopicOrPartition.Code, nil)
		}
		if found[tp], err = t.OffsetAt(ctx, leader, tp, when); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func resetOffsets(ctx context.Context, t *groupTool) error {
	ids, err := t.groups(ctx)
	if err != nil {
		return err
	}
	out := t.Out
	if command.Given(t.cmd, "export") { // a remark among the rows would make them unreadable
		t.Out = t.Err
		defer func() { t.Out = out }()
	}
	var rows [][]string
	for _, id := range ids {
		v, err := t.view(ctx, id)
		if err != nil && t.kind == streamsKind { // only its members can create a streams group
			return err
		}
		if err == nil && v.state != "Empty" && v.state != "Dead" {
			groupError(t.Streams, fmt.Sprintf("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.", id, v.state))
			continue
		}
		offsets, err := t.newOffsets(ctx, id)
		if err != nil {
			return err
		}
		if command.Given(t.cmd, "execute") {
			commit := kadm.Offsets{}
			for tp, offset := range offsets {
				commit.AddOffset(tp.Topic, tp.Partition, offset, -1)
			}
			if err := t.executeReset(ctx, v, commit); err != nil {
				return err
			}
		}
		for _, tp := range admin.SortedPartitions(offsets) {
			rows = append(rows, []string{id, tp.Topic, strconv.Itoa(int(tp.Partition)), strconv.FormatInt(offsets[tp], 10)})
		}
	}
	if command.Given(t.cmd, "export") {
		writePlan(out, rows, t.namesOneGroup())
		return nil
	}
	columns := []column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {0, "NEW-OFFSET"}}
	if t.kind == streamsKind {
		columns = []column{{30, "GROUP"}, {30, "TOPIC"}, {10, "PARTITION"}, {15, "NEW-OFFSET"}}
	}
	printColumns(t, table(columns, rows))
	return nil
}

// newOffsets are where the offsets of a group are to go.
func (t *groupTool) newOffsets(ctx context.Context, id string) (map[storage.TopicPartition]int64, error) {
	if command.Given(t.cmd, "from-file") {
		return t.plannedOffsets(ctx, id)
	}
	committed, err := t.committed(ctx, id)
	if err != nil {
		return nil, err
	}
	partitions, err := t.scope(ctx, id)
	if err != nil {
		return nil, err
	}
	if t.kind == streamsKind && slices.ContainsFunc(partitions, func(tp storage.TopicPartition) bool { _, ok := committed[tp]; return !ok }) {
		fmt.Fprintf(t.Out, "\nError: One or more topics are not part of the group '%s'.", id)
		return nil, nil
	}
	starts, err := t.offsetsOf(ctx, partitions, admin.OffsetTimes["earliest"])
	if err != nil || command.Given(t.cmd, "to-earliest") {
		return starts, err
	}
	ends, err := t.offsetsOf(ctx, partitions, admin.OffsetTimes["latest"])
	if err != nil || command.Given(t.cmd, "to-latest") {
		return ends, err
	}
	offsets := map[storage.TopicPartition]int64{}
	switch {
	case command.Given(t.cmd, "to-datetime"), command.Given(t.cmd, "by-duration"):
		when, err := t.resetTime()
		if err != nil {
			return nil, err
		}
		if offsets, err = t.offsetsOf(ctx, partitions, when.UnixMilli()); err != nil {
			return nil, err
		}
		for _, tp := range partitions {
			if offsets[tp] < 0 {
				fmt.Fprintf(t.Out, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", tp.Partition, tp.Topic)
				offsets[tp] = ends[tp]
			}
		}
		return offsets, nil
	case command.Given(t.cmd, "to-current"):
		for _, tp := range partitions {
			offsets[tp] = ends[tp]
			if c, ok := committed[tp]; ok && c.At >= 0 {
				offsets[tp] = c.At
			}
		}
		return offsets, nil
	case command.Given(t.cmd, "shift-by"):
		by, err := command.Int64(t.cmd, "shift-by")
		if err != nil {
			return nil, err
		}
		for _, tp := range partitions {
			c, ok := committed[tp]
			if !ok || c.At < 0 {
				return nil, command.Usagef("partition %s has no committed offset for --shift-by; "+
					"reset it with --to-offset instead", tp)
			}
			offsets[tp] = c.At + by
		}
	default:
		to, err := command.Int64(t.cmd, "to-offset")
		if err != nil {
			return nil, err
		}
		for _, tp := range partitions {
			offsets[tp] = to
		}
	}
	for _, tp := range partitions {
		offsets[tp] = max(starts[tp], min(offsets[tp], ends[tp]))
	}
	return offsets, nil
}

// parseDateTime reads a time with milliseconds; without a zone it is UTC.
func parseDateTime(text string) (time.Time, error) {
	// Parse accepts fractions of a second that the layout lacks.
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", ""} {
		if when, err := time.Parse("2006-01-02T15:04:05"+zone, text); err == nil {
			return when, nil
		}
	}
	return time.Time{}, fmt.Errorf("--to-datetime %q is invalid; write it as in 2006-01-02T15:04:05.000", text)
}

func deleteOffsets(ctx context.Context, t *groupTool) error {
	names := command.Texts(t.cmd, "group")
	partitions, err := t.scope(ctx, names[0])
	if err != nil {
		return err
	}
	set := kadm.TopicsSet{}
	for _, tp := range partitions {
		set.Add(tp.Topic, tp.Partition)
	}
	answers, err := t.adm.DeleteOffsets(ctx, names[0], set)
	status := map[storage.TopicPartition]string{}
	failed := false
	for _, tp := range partitions {
		status[tp] = "Successful"
		problem, _ := answers.Lookup(tp.Topic, tp.Partition)
		if problem = errors.Join(err, problem); problem != nil {
			failed = true
			status[tp] = "Error: " + groupErrorText(problem)
		}
	}
	switch {
	case err != nil:
		groupError(t.Streams, groupErrorText(err))
	case failed:
		groupError(t.Streams, "Encountered some partition-level error, see the follow-up details:")
	default:
		fmt.Fprintf(t.Out, "Request succeeded for deleting offsets from group %s.\n", names[0])
	}
	var rows [][]string
	for _, tp := range admin.SortedPartitions(status) {
		rows = append(rows, []string{tp.Topic, strconv.Itoa(int(tp.Partition)), status[tp]})
	}
	printColumns(t, table([]column{{-15, "TOPIC"}, {10, "PARTITION"}, {15, "STATUS"}}, rows))
	return nil
}
