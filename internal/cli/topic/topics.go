package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// The actions of kafka-topics; exactly one must be given.
var topicActions = []string{"alter", "create", "describe", "list", "delete"}

// topicReports are the flags of --describe that show only partitions in trouble.
var topicReports = []string{"under-replicated-partitions", "under-min-isr-partitions", "at-min-isr-partitions",
	"unavailable-partitions"}

// NewTopics makes the command topics, which stands in for kafka-topics.
func NewTopics(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topics (--create | --list | --describe | --alter | --delete) [flags]",
		Short: "Create, list, describe, expand and delete topics",
		Long: `Create, list, describe, expand and delete topics, as kafka-topics.sh does.

--topic names one topic for --create; elsewhere it can also be a regular expression that must match the whole name.
A legal name, such as a.b, is never an expression. --delete and --alter change the cluster's own topics only by their names.`,
		Example: `  ottla topics --create --topic orders --partitions 3
  ottla topics --create --topic prices --config cleanup.policy=compact
  ottla topics --list
  ottla topics --describe --topic orders
  ottla topics --alter --topic orders --partitions 6
  ottla topics --delete --topic orders`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, args []string) error { return runTopics(cmd.Context(), s, cmd) },
	}
	f := cmd.Flags()
	admin.Flags(cmd)
	command.OfferJSON(s, cmd, "list", "describe")
	command.VersionFlag(s, cmd)
	f.Bool("create", false, "create a topic")
	f.Bool("list", false, "list the topics")
	f.Bool("describe", false, "show partitions, leaders, replicas and settings")
	f.Bool("alter", false, "add partitions to topics")
	f.Bool("delete", false, "delete topics")
	f.String("topic", "", "the topic's `name`; also a regular expression, except with --create")
	f.String("topic-id", "", "describe the topic with this `id`")
	f.String("partitions", "", "the `number` of partitions (default: the cluster's num.partitions)")
	f.String("replication-factor", "", "the `number` of replicas of each partition (default: the cluster's setting)")
	f.String("replica-assignment", "", "the brokers of each partition, as `id:id,id:id`")
	f.StringArray("config", nil, "a setting of the new topic, `name=value`; may be repeated")
	f.StringArray("delete-config", nil, "no longer supported since Kafka 4.0")
	_ = f.MarkHidden("delete-config")
	f.Bool("if-exists", false, "do nothing, without an error, if the topic does not exist (alter, delete, describe)")
	f.Bool("if-not-exists", false, "do nothing, without an error, if the topic exists (create)")
	f.Bool("exclude-internal", false, "omit internal topics (list, describe)")
	f.Bool("under-replicated-partitions", false, "describe only partitions with replicas outside the ISR")
	f.Bool("under-min-isr-partitions", false, "describe only partitions with fewer in-sync replicas than min.insync.replicas")
	f.Bool("at-min-isr-partitions", false, "describe only partitions with exactly min.insync.replicas in-sync replicas")
	f.Bool("unavailable-partitions", false, "describe only partitions whose leader is not available")
	f.Bool("topics-with-overrides", false, "describe only topics that override a setting")
	f.String("partition-size-limit-per-response", "", "the maximum `number` of partitions in one response (describe)")
	command.DeclareFlags(cmd, command.Prints, "list", "describe")
	return command.Declare(cmd, command.Changes)
}

func runTopics(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := checkTopicFlags(s, cmd); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	t := &topics{Client: a, cmd: cmd}
	switch {
	case command.Given(cmd, "create"):
		err = t.create(ctx)
	case command.Given(cmd, "alter"):
		err = t.alter(ctx)
	case command.Given(cmd, "list"):
		err = t.list(ctx)
	case command.Given(cmd, "describe"):
		err = t.describe(ctx)
	case command.Given(cmd, "delete"):
		err = t.delete(ctx)
	}
	if err != nil {
		return admin.Fail(s, "Error while executing topic command : ", err)
	}
	return nil
}

// checkTopicFlags refuses combinations in Kafka's order.
func checkTopicFlags(s *command.Streams, cmd *cobra.Command) error {
	if len(command.GivenOf(cmd, topicActions...)) != 1 {
		return command.Usage("choose one action: --create, --list, --describe, --alter or --delete")
	}
	if command.Given(cmd, "delete-config") {
		fmt.Fprintln(s.Err, "--delete-config has no effect; delete a topic's settings with the configs tool")
		s.MarkIncomplete()
	}
	if _, ok := admin.Bootstrap(s, cmd); !ok {
		return errors.New("--bootstrap-server is required")
	}
	if command.Given(cmd, "describe") && command.Given(cmd, "if-exists") {
		if !command.Given(cmd, "topic") && !command.Given(cmd, "topic-id") {
			return command.Usage("--describe --if-exists needs --topic or --topic-id")
		}
		if command.Given(cmd, "topic") && command.Given(cmd, "topic-id") {
			fmt.Fprintln(s.Out, "--topic-id takes precedence over --topic")
		}
	}
	if !command.Given(cmd, "list") && !command.Given(cmd, "describe") {
		if err := command.Require(cmd, "topic"); err != nil {
			return err
		}
	}
	if command.Given(cmd, "alter") {
		if command.Given(cmd, "config") {
			return command.Usage("--alter cannot be combined with --config; change a topic's settings with the configs tool")
		}
		if err := command.Require(cmd, "partitions"); err != nil {
			return err
		}
	}
	// The actions that each flag does not go with; a report refuses the other kind of report as well.
	err := command.Exclude(cmd, [][]string{
		{"config", "describe", "list", "delete"},
		{"partitions", "describe", "list", "delete"},
		{"replication-factor", "alter", "describe", "list", "delete"},
		{"replica-assignment", "describe", "list", "delete"},
		{"under-replicated-partitions", "alter", "create", "list", "delete", "topics-with-overrides"},
		{"under-min-isr-partitions", "alter", "create", "list", "delete", "topics-with-overrides"},
		{"at-min-isr-partitions", "alter", "create", "list", "delete", "topics-with-overrides"},
		{"unavailable-partitions", "alter", "create", "list", "delete", "topics-with-overrides"},
		{"topics-with-overrides", "alter", "create", "list", "delete"},
		{"if-exists", "create", "list"},
		{"if-not-exists", "alter", "describe", "list", "delete"},
		{"exclude-internal", "alter", "create", "delete"},
	})
	if err != nil {
		return err
	}
	if command.Given(cmd, "create") {
		return command.RefuseTogether(cmd, "replica-assignment", "partitions", "replication-factor")
	}
	return nil
}

// topics is one run of the tool.
type topics struct {
	*admin.Client
	cmd *cobra.Command
}

func (t *topics) flag(name string) string { return command.Text(t.cmd, name) }

// newTopic is what --create asks for; -1 is the cluster's default.
type newTopic struct {
	name        string
	partitions  int32
	replication int32 // -1: the cluster's default
	assignment  [][]int32
	configs     map[string]string
}

// parse reads the flags that --create and --alter share.
func (t *topics) parse() (newTopic, error) {
	topic := newTopic{name: t.flag("topic"), partitions: -1, replication: -1, configs: map[string]string{}}
	var err error
	if command.Given(t.cmd, "partitions") {
		if topic.partitions, err = command.Int32(t.cmd, "partitions"); err != nil {
			return topic, err
		}
	}
	if command.Given(t.cmd, "replication-factor") {
		if topic.replication, err = command.Int32(t.cmd, "replication-factor"); err != nil {
			return topic, err
		}
	}
	if topic.assignment, err = parseAssignment(t.flag("replica-assignment")); err != nil {
		return topic, err
	}
	configs := command.Texts(t.cmd, "config")
	for _, c := range configs {
		name, value, ok := strings.Cut(c, "=")
		if !ok || strings.Contains(value, "=") {
			return topic, fmt.Errorf("--config for %s is malformed; write name=value", name)
		}
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if name == "cleanup.policy" && value == "" {
			t.Tell("Warning: with an empty cleanup.policy, the topic keeps all records for ever.")
		}
		if err := command.PutSetting(t.cmd, topic.configs, name, value); err != nil {
			return topic, err
		}
	}
	return topic, checkTopicConfigs(topic.configs)
}

// checkTopicConfigs says what no broker of Kafka 4.4 would take.
func checkTopicConfigs(configs map[string]string) error {
	names := slices.Sorted(maps.Keys(configs))
	for _, name := range names {
		if config.Lookup(config.ScopeTopic, name) == nil {
			return fmt.Errorf("topic setting %s is unknown; check its spelling", name)
		}
	}
	for _, name := range names {
		if _, err := config.Lookup(config.ScopeTopic, name).Parse(configs[name]); err != nil {
			return err
		}
	}
	return nil
}

// bounds says what is wrong with the size of a new topic.
func (t *topics) bounds(topic newTopic) error {
	switch {
	case command.Given(t.cmd, "replication-factor") && (topic.replication < 1 || topic.replication > math.MaxInt16):
		return fmt.Errorf("--replication-factor %d is invalid; use 1 to %d", topic.replication, math.MaxInt16)
	case command.Given(t.cmd, "partitions") && topic.partitions < 1:
		return fmt.Errorf("--partitions %d is invalid; use 1 or more", topic.partitions)
	}
	return nil
}

// parseAssignment reads broker:broker,broker:broker: the replicas of partition 0, of partition 1 and so on.
func parseAssignment(list string) ([][]int32, error) {
	if list == "" {
		return nil, nil
	}
	var assignment [][]int32
	for i, part := range strings.Split(list, ",") {
		var brokers []int32
		var twice []string
		for _, text := range strings.Split(part, ":") {
			id, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
			if err != nil {
				return nil, fmt.Errorf("--replica-assignment: %q is not a broker id", strings.TrimSpace(text))
			}
			if slices.Contains(brokers, int32(id)) {
				twice = append(twice, text)
			}
			brokers = append(brokers, int32(id))
		}
		if len(twice) > 0 {
			return nil, fmt.Errorf("--replica-assignment: partition %d lists broker %s twice", i, strings.Join(twice, ","))
		}
		if i > 0 && len(brokers) != len(assignment[0]) {
			return nil, fmt.Errorf("--replica-assignment: partition %d has %d replicas, but partition 0 has %d",
				i, len(brokers), len(assignment[0]))
		}
		assignment = append(assignment, brokers)
	}
	return assignment, nil
}

func (t *topics) create(ctx context.Context) error {
	topic, err := t.parse()
	if err != nil {
		return err
	}
	isMixed := strings.Contains(topic.name, ".") && strings.Contains(topic.name, "_")
	if isMixed || (t.AsKafka && strings.ContainsAny(topic.name, "._")) {
		fmt.Fprintln(t.Out, "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could "+
			"collide. To avoid issues it is best to use either, but not both.")
	}
	if err := t.bounds(topic); err != nil {
		return err
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 30000
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = topic.name, topic.partitions, int16(topic.replication)
	for i, replicas := range topic.assignment {
		ra := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		ra.Partition, ra.Replicas = int32(i), replicas
		rt.ReplicaAssignment = append(rt.ReplicaAssignment, ra)
	}
	for _, name := range slices.Sorted(maps.Keys(topic.configs)) {
		rc := kmsg.NewCreateTopicsRequestTopicConfig()
		rc.Name, rc.Value = name, kmsg.StringPtr(topic.configs[name])
		rt.Configs = append(rt.Configs, rc)
	}
	req.Topics = append(req.Topics, rt)
	var change kmsg.Request = req
	if command.Given(t.cmd, "if-not-exists") {
		change = admin.SafeToRepeat(req)
	}
	answer, err := t.Ask(ctx, "createTopics", change)
	if err != nil {
		return err
	}
	for _, at := range answer.(*kmsg.CreateTopicsResponse).Topics {
		err := admin.AnswerError(at.ErrorCode, at.ErrorMessage)
		if at.ErrorCode == kerr.TopicAlreadyExists.Code && command.Given(t.cmd, "if-not-exists") {
			return nil
		}
		if err != nil {
			return err
		}
	}
	fmt.Fprintf(t.Out, "Created topic %s.\n", topic.name)
	return nil
}

func (t *topics) list(ctx context.Context) error {
	names, err := t.names(ctx)
	if err != nil {
		return err
	}
	if t.JSON != nil {
		for _, name := range names {
			t.JSON.Add(listedTopicJSON{name})
		}
		return nil
	}
	fmt.Fprintln(t.Out, strings.Join(names, "\n"))
	return nil
}

func (t *topics) alter(ctx context.Context) error {
	topic, err := t.parse()
	if err != nil {
		return err
	}
	names, err := t.toChange(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	var current admin.Results[string, kmsg.MetadataResponseTopic]
	if topic.assignment != nil {
		current = t.DescribeTopics(ctx, names)
	}
	if err := current.Err("topic"); err != nil {
		return err
	}
	const newPartitionsPerRequest = 10_000 // what a controller takes
	size := max(1, min(admin.PartitionsPerRequest, newPartitionsPerRequest/int(max(topic.partitions, 1))))
	return admin.Each(ctx, admin.ToAny[string](t.Client, size), names, func(n admin.Node, names []string, out admin.Results[string, admin.Done]) error {
		req := &kmsg.CreatePartitionsRequest{TimeoutMillis: 30000}
		for _, name := range names {
			rt := kmsg.CreatePartitionsRequestTopic{Topic: name, Count: topic.partitions}
			if topic.assignment != nil {
				rt.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{}
			}
			for _, replicas := range topic.assignment[min(len(current[name].Value.Partitions), len(topic.assignment)):] {
				rt.Assignment = append(rt.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: replicas})
			}
			req.Topics = append(req.Topics, rt)
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, at := range resp.Topics {
			out.Set(at.Topic, admin.Done{}, admin.AnswerError(at.ErrorCode, at.ErrorMessage))
		}
		return nil
	}).Report(t.Client, "Added partitions to", "topic")
}

func (t *topics) delete(ctx context.Context) error {
	names, err := t.toChange(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	return t.DeleteTopics(ctx, names).Report(t.Client, "Deleted", "topic")
}

// toChange is existing without those of the cluster's own topics that only a pattern matches.
func (t *topics) toChange(ctx context.Context) ([]string, error) {
	matched, err := t.existing(ctx)
	if err != nil {
		return nil, err
	}
	var names, own []string
	for _, name := range matched {
		if topicpolicy.IsOwnTopic(name) && !slices.Contains(admin.TopicAlternatives(t.flag("topic")), name) {
			own = append(own, name)
		} else {
			names = append(names, name)
		}
	}
	if len(own) == 0 {
		return names, nil
	}
	list, rule := strings.Join(own, ", "), errors.New("the cluster's own topics change only if --topic names them")
	if len(names) == 0 && !command.Given(t.cmd, "if-exists") {
		return nil, fmt.Errorf("the pattern matches only %s; %w", list, rule)
	}
	t.Warn("left out "+list, rule)
	return names, nil
}

// existing is names, and an error when --topic matches nothing and --if-exists was not given.
func (t *topics) existing(ctx context.Context) ([]string, error) {
	names, err := t.names(ctx)
	if err != nil || t.flag("topic") == "" || slices.Contains(names, t.flag("topic")) {
		return names, err
	}
	hidden := t.CheckVisible(ctx, t.flag("topic"))
	if len(names) == 0 && !command.Given(t.cmd, "if-exists") {
		return nil, cmp.Or(hidden, fmt.Errorf("Topic '%s' does not exist", t.flag("topic")))
	}
	t.LeaveOut("left out", hidden)
	if hidden == nil && !command.Given(t.cmd, "if-exists") && !command.Given(t.cmd, "exclude-internal") {
		report := t.LeaveOut
		if command.Given(t.cmd, "delete") { // what is absent is as good as removed
			report = t.Warn
		}
		report("left out", admin.CheckNamesExist(admin.TopicAlternatives(t.flag("topic")), names))
	}
	return names, nil
}

// names are the topics that --topic and --exclude-internal let through, sorted.
func (t *topics) names(ctx context.Context) ([]string, error) {
	match := func(string) bool { return true }
	if command.Given(t.cmd, "topic") {
		re, err := admin.TopicPattern(t.flag("topic"))
		if err != nil {
			return nil, err
		}
		match = re.MatchString
	}
	all, err := t.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, topic := range all {
		if topic.Topic == nil || topic.IsInternal && command.Given(t.cmd, "exclude-internal") {
			continue
		}
		if match(*topic.Topic) {
			names = append(names, *topic.Topic)
		}
	}
	slices.Sort(names)
	return names, nil
}
