package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewStreamsGroups makes the command streams-groups, which stands in for kafka-streams-groups.
func NewStreamsGroups(s *command.Streams) *cobra.Command {
	cmd := newTypedTool(s, streamsKind, []groupAction{
		{"list", "list the groups", listTyped},
		{"describe", "describe groups", describeStreamsGroups},
		{"delete", "delete groups without members", deleteTyped},
		{"reset-offsets", "reset the input offsets of groups without members", resetOffsets},
		{"delete-offsets", "delete a group's offsets for input topics", deleteOffsets},
	})
	cmd.Example = `  ottla streams-groups --describe --group word-count --members
  ottla streams-groups --reset-offsets --group word-count --all-input-topics --to-earliest --execute`
	f := cmd.Flags()
	f.Bool("topology", false, "describe the processor topology (not supported: it needs a Java plugin on the broker)")
	f.StringArray("delete-internal-topic", nil, "with --delete or --reset-offsets: also delete this internal `topic`; may be repeated")
	f.Bool("delete-all-internal-topics", false, "with --delete or --reset-offsets: also delete all internal topics")
	return cmd
}

// streamsViews shows the active tasks of members as the partitions that they read.
func (t *groupTool) streamsViews(ctx context.Context, n admin.Node, ids []string, out groupViews) error {
	resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: ids, IncludeTopologyDescription: command.Given(t.cmd, "topology")}).RequestWith(ctx, n)
	if err != nil {
		return err
	}
	topics, err := t.partitionCounts(ctx)
	for _, g := range resp.Groups {
		v := groupView{state: g.State, assignor: orEmpty(g.AssignorName), coordinator: n, epoch: g.Epoch, targetEpoch: g.AssignmentEpoch, streams: g}
		for _, m := range g.Members {
			v.members = append(v.members, memberView{
				m.MemberID, orEmpty(m.InstanceID), m.ClientHost, m.ClientID, m.MemberEpoch, -1,
				v.inputsOf(m.Assignment.ActiveTasks, topics), v.inputsOf(m.TargetAssignment.ActiveTasks, topics),
			})
		}
		out.Set(g.Group, v, cmp.Or(admin.AnswerError(g.ErrorCode, g.ErrorMessage), err))
	}
	return nil
}

func (t *groupTool) partitionCounts(ctx context.Context) (map[string]int, error) {
	topics, err := t.Topics(ctx)
	counts := map[string]int{}
	for _, topic := range topics {
		counts[*topic.Topic] = len(topic.Partitions)
	}
	return counts, err
}

// topology is empty for a group of another type.
func (v groupView) topology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	return cmp.Or(v.streams.Topology, &kmsg.StreamsGroupDescribeResponseGroupTopology{})
}

func topicNames(topics []kmsg.TopicInfo) (names []string) {
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	return names
}

// topologyTopics are the source topics, and the repartition and changelog topics, of a streams group.
func (v groupView) topologyTopics() (sources, internal []string) {
	for _, s := range v.topology().Subtopologies {
		sources = append(sources, s.SourceTopics...)
		internal = slices.Concat(internal, topicNames(s.RepartitionSourceTopics), topicNames(s.StateChangelogTopics))
	}
	return sources, slices.DeleteFunc(internal, func(name string) bool { return slices.Contains(sources, name) })
}

// reads reports whether a topic is a source topic or a repartition topic of a streams group.
func (v groupView) reads(topic string) bool {
	for _, s := range v.topology().Subtopologies {
		if slices.Contains(s.SourceTopics, topic) || slices.Contains(topicNames(s.RepartitionSourceTopics), topic) {
			return true
		}
	}
	return false
}

func (v groupView) inputsOf(tasks []kmsg.TaskIDs, partitionCounts map[string]int) kadm.TopicsSet {
	topics, inputs := map[string][]string{}, kadm.TopicsSet{}
	for _, s := range v.topology().Subtopologies {
		topics[s.SubtopologyID] = slices.Concat(s.SourceTopics, topicNames(s.RepartitionSourceTopics))
	}
	for _, task := range tasks {
		for _, topic := range topics[task.SubtopologyID] {
			for _, p := range task.Partitions {
				if int(p) < partitionCounts[topic] {
					inputs.Add(topic, p)
				}
			}
		}
	}
	return inputs
}

func describeStreamsGroups(ctx context.Context, t *groupTool) error {
	views, err := t.description(ctx)
	if command.Given(t.cmd, "topology") && err == nil {
		return t.reportTopologies(views)
	}
	for _, v := range views {
		if v.err != nil {
			continue
		}
		if len(v.members) == 0 {
			fmt.Fprintf(t.Err, "\nStreams group '%s' has no active members.\n", v.id)
		}
		switch c := v.coordinator; {
		case command.Given(t.cmd, "state"):
			t.printLines(t.grid([]column{
				{-15, "GROUP"}, {-25, "COORDINATOR (ID)"}, {-15, "ASSIGNOR"}, {25, "STATE"}, {15, "+GROUP-EPOCH"}, {25, "+TARGET-ASSIGNMENT-EPOCH"}, {0, "#MEMBERS"},
			}, [][]string{{
				v.id, fmt.Sprintf("%s (%d)", c.Address, c.ID), orDash(v.assignor), v.state, numberText(v.epoch), numberText(v.targetEpoch), numberText(len(v.members)),
			}}))
		case !command.Given(t.cmd, "members"):
			t.printStreamsOffsets(v)
		case len(v.members) > 0:
			t.printStreamsMembers(v)
		}
	}
	return errors.Join(err, partitionFailures(views))
}

// descriptionNotStored is the TopologyDescriptionStatus of every broker without a description plugin.
const descriptionNotStored = 1

// reportTopologies does what Kafka's tool does with such brokers.
func (t *groupTool) reportTopologies(views []groupView) (err error) {
	for _, v := range views {
		if v.streams.TopologyDescriptionStatus > descriptionNotStored {
			return fmt.Errorf("a broker plugin has the topology description of group %s: use kafka-streams-groups.sh", v.id)
		}
		groupError(t.Streams, fmt.Sprintf("No topology description is stored for streams group '%s'.", v.id))
		err = command.Exit(1)
	}
	return err
}

func (t *groupTool) printStreamsMembers(v groupView) {
	var rows [][]string
	for _, m := range v.streams.Members {
		tasks := tasksText("", m.Assignment)
		if command.Given(t.cmd, "verbose") {
			tasks += tasksText("TARGET-", m.TargetAssignment)
		}
		rows = append(rows, []string{
			v.id, numberText(v.targetEpoch), numberText(v.topology().Epoch), m.MemberID, streamsKind, numberText(m.MemberEpoch), m.ProcessID, m.ClientID, tasks,
		})
	}
	t.printLines(t.grid([]column{
		{-15, "GROUP"}, {25, "+TARGET-ASSIGNMENT-EPOCH"}, {14, "+TOPOLOGY-EPOCH"}, {-15, "MEMBER"}, {15, "+MEMBER-PROTOCOL"}, {15, "+MEMBER-EPOCH"},
		{-15, "PROCESS"}, {-15, "CLIENT-ID"}, {0, "ASSIGNMENTS"},
	}, rows))
}

func tasksText(prefix string, a kmsg.StreamsAssignment) string {
	var text strings.Builder
	for role, tasks := range [][]kmsg.TaskIDs{a.ActiveTasks, a.StandbyTasks, a.WarmupTasks} {
		if len(tasks) > 0 {
			text.WriteString(prefix + []string{"ACTIVE", "STANDBY", "WARMUP"}[role] + ": ")
		}
		for _, task := range tasks {
			fmt.Fprintf(&text, "%s:[%s]; ", task.SubtopologyID, admin.JoinIDs(task.Partitions))
		}
	}
	return text.String()
}

func (t *groupTool) printStreamsOffsets(v groupView) {
	var rows [][]string
	for _, p := range v.partitions {
		if p.owner != "" || v.reads(p.Topic) {
			rows = append(rows, []string{v.id, p.Topic, numberText(p.Partition), numberText(p.offset), numberText(p.leaderEpoch), numberText(p.end), numberText(p.lag)})
		}
	}
	if len(rows)+len(v.members) == 0 {
		return
	}
	lag := column{0, "OFFSET-LAG"}
	if command.Given(t.cmd, "verbose") {
		lag.width = 15
	}
	t.printLines(t.grid([]column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {15, "+CURRENT-OFFSET"}, {15, "+LEADER-EPOCH"}, {15, "+LOG-END-OFFSET"}, lag}, rows))
}

// generatedName matches the endings that Kafka Streams gives to the topics it names itself.
var generatedName = regexp.MustCompile(`(?i)-(changelog|repartition|subscription-(registration|response)(-\d+)?-topic)$`)

// chosenInternalTopics are the topics that the flags ask to delete. A topic counts as internal only
// if the topology and its name both say so.
func (t *groupTool) chosenInternalTopics(v groupView) ([]string, error) {
	_, internal := v.topologyTopics()
	internal = slices.DeleteFunc(internal, func(name string) bool { return !strings.HasPrefix(name, v.id+"-") || !generatedName.MatchString(name) })
	if command.Given(t.cmd, "delete-all-internal-topics") {
		return internal, nil
	}
	if !command.Given(t.cmd, "delete-internal-topic") {
		return nil, nil
	}
	chosen := strings.Split(strings.Join(command.Texts(t.cmd, "delete-internal-topic"), ","), ",")
	for _, name := range chosen {
		if !slices.Contains(internal, name) {
			return nil, fmt.Errorf("%s is not an internal topic of group %s", name, v.id)
		}
	}
	return chosen, nil
}

// checkInternalTopics fails the groups for which the flags name a topic that is not theirs.
func (t *groupTool) checkInternalTopics(views []groupView) {
	for i, v := range views {
		_, err := t.chosenInternalTopics(v)
		views[i].err = cmp.Or(v.err, err)
	}
}

// deleteInternalTopics deletes the chosen topics of the groups that have no error.
func (t *groupTool) deleteInternalTopics(ctx context.Context, views []groupView) error {
	var names []string
	for _, v := range views {
		if chosen, _ := t.chosenInternalTopics(v); v.err == nil {
			names = append(names, chosen...)
		}
	}
	results := t.DeleteTopics(ctx, names)
	maps.DeleteFunc(results, func(_ string, r admin.Result[admin.Done]) bool { return errors.Is(r.Err, kerr.UnknownTopicOrPartition) })
	_ = results.Report(t.Client, "Deleted", "internal topic")
	return results.Failures("delete internal topic")
}
