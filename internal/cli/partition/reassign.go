package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewReassignPartitions makes the command reassign-partitions, which stands in for kafka-reassign-partitions.
func NewReassignPartitions(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reassign-partitions (--generate | --execute | --verify | --cancel | --list) [flags]",
		Short: "Move partitions to other brokers, or to other directories",
		Long: `Move replicas to other brokers or log directories, as kafka-reassign-partitions.sh does. --generate proposes
a plan, --execute starts it, and --verify shows its progress and removes the throttles once it is complete.

A file of partitions: {"partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2], "log_dirs": ["any", "/data/2"]}]}
A file of topics: {"topics": [{"topic": "orders"}]}`,
		Example: `  ottla reassign-partitions --generate --topics-to-move-json-file topics.json --broker-list 2,3
  ottla reassign-partitions --execute --reassignment-json-file plan.json --throttle 50000000
  ottla reassign-partitions --verify --reassignment-json-file plan.json`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return reassignPartitions(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	admin.ControllerFlag(cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.Bool("generate", false, "propose an assignment, and change nothing")
	f.Bool("execute", false, "start the reassignment")
	f.Bool("verify", false, "show the progress, and remove the throttles once it is complete")
	f.Bool("cancel", false, "cancel the reassignment and restore the original replicas")
	f.Bool("list", false, "list the running reassignments")
	f.String("reassignment-json-file", "", "the `file` of partitions (execute, verify, cancel)")
	f.String("topics-to-move-json-file", "", "the `file` of topics (generate)")
	f.String("broker-list", "", "the `ids` of the brokers to use, separated by commas (generate)")
	f.Bool("disable-rack-aware", false, "ignore racks (generate)")
	f.String("throttle", "-1", "throttle replication between brokers to this many `bytes` per second (execute)")
	f.String("replica-alter-log-dirs-throttle", "-1", "throttle moves between directories to this many `bytes` per "+
		"second (execute)")
	f.String("timeout", "10000", "how long to wait for directory moves to start, or with --wait for brokers to see the "+
		"result, in `ms`")
	f.Bool("wait", false, "wait until the plan is complete, with a progress bar on a terminal, then verify it (execute, verify)")
	f.Bool("additional", false, "start even if another reassignment is running; also changes the throttles (execute)")
	f.Bool("disallow-replication-factor-change", false, "refuse to change a partition's replication factor (execute)")
	f.Bool("preserve-throttles", false, "keep the throttles (verify, cancel)")
	command.DeclareFlags(cmd, command.Prints, "list", "generate")
	return command.Declare(cmd, command.Changes)
}

// reassignAction is an action with the flags that it needs, and those that it takes besides.
type reassignAction struct {
	name          string
	needs, allows []string
	run           func(context.Context, *reassignment) error
}

var reassignActions = []reassignAction{
	{"generate", []string{"topics-to-move-json-file", "broker-list"}, []string{"disable-rack-aware"}, generateReassignment},
	{"execute", []string{"reassignment-json-file"},
		[]string{"additional", "throttle", "replica-alter-log-dirs-throttle", "timeout", "disallow-replication-factor-change", "wait"}, executeReassignment},
	{"verify", []string{"reassignment-json-file"}, []string{"preserve-throttles", "wait"}, verifyReassignment},
	{"cancel", []string{"reassignment-json-file"}, []string{"bootstrap-controller", "preserve-throttles", "timeout"}, cancelReassignment},
	{"list", nil, []string{"bootstrap-controller"}, listReassignments},
}

// reassignment is one run of the tool.
type reassignment struct {
	*admin.Client
	cmd *cobra.Command
}

func reassignPartitions(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	chosen := slices.DeleteFunc(slices.Clone(reassignActions), func(a reassignAction) bool { return !command.Given(cmd, a.name) })
	if len(chosen) != 1 {
		return command.Usage("choose one action: --generate, --execute, --verify, --cancel or --list")
	}
	action := chosen[0]
	switch {
	case command.Given(cmd, "bootstrap-server") && command.Given(cmd, "bootstrap-controller"):
		return command.Usage("--bootstrap-server cannot be combined with --bootstrap-controller")
	case admin.Unaddressed(s, cmd):
		return command.Usage("--bootstrap-server or --bootstrap-controller is required")
	}
	if err := command.Require(cmd, action.needs...); err != nil {
		return err
	}
	allowed := slices.Concat(action.needs, action.allows, []string{action.name, "bootstrap-server", "command-config"})
	if command.Given(cmd, "wait") {
		allowed = append(allowed, "timeout", "preserve-throttles")
	}
	for _, name := range reassignFlags {
		if command.Given(cmd, name) && !slices.Contains(allowed, name) {
			return command.Usagef("--%s cannot be combined with --%s", name, action.name)
		}
	}
	err := func() error {
		a, err := admin.Dial(ctx, s, cmd)
		if err != nil {
			return err
		}
		defer a.Close()
		return action.run(ctx, &reassignment{a, cmd})
	}()
	if err == nil {
		return nil
	}
	if errors.As(err, new(plainError)) {
		return admin.FailWithClass(s, "", err)
	}
	return admin.FailWithClass(s, "Error: ", err)
}

// reassignFlags are those that not every action takes.
var reassignFlags = []string{"reassignment-json-file", "topics-to-move-json-file", "broker-list", "disable-rack-aware", "throttle",
	"replica-alter-log-dirs-throttle", "timeout", "additional", "disallow-replication-factor-change", "preserve-throttles", "bootstrap-controller", "wait"}

// plainError is an error that the tool prints as it is.
type plainError struct{ text string }

func (e plainError) Error() string { return e.text }

// plan is what a file of partitions asks for, in its order.
type plan struct {
	partitions []storage.TopicPartition
	replicas   map[storage.TopicPartition][]int32
	dirs       map[replicaOf]string // for replicas that are to lie in a certain directory
}

// replicaOf is the replica of a partition on a broker.
type replicaOf struct {
	storage.TopicPartition
	broker int32
}

func (r replicaOf) String() string { return fmt.Sprintf("%s-%d", r.TopicPartition, r.broker) }

// compare orders by broker first.
func (r replicaOf) compare(other replicaOf) int {
	return cmp.Or(cmp.Compare(r.broker, other.broker), r.TopicPartition.Compare(other.TopicPartition))
}

// anyDir stands for the directory that the broker chooses.
const anyDir = "any"

func (t *reassignment) readPlan() (*plan, error) {
	file, err := readJSON(command.Text(t.cmd, "reassignment-json-file"))
	if err != nil {
		return nil, err
	}
	if err := file.version(); err != nil {
		return nil, err
	}
	p := &plan{replicas: map[storage.TopicPartition][]int32{}, dirs: map[replicaOf]string{}}
	if file["partitions"] == nil && command.Given(t.cmd, "execute") {
		return p, nil // check refuses it with Kafka's message
	}
	list, err := file.objects("partitions")
	if err != nil {
		return nil, err
	}
	unknown := map[string]bool{}
	for _, item := range list {
		tp, err := item.topicPartition()
		if err != nil {
			return nil, err
		}
		replicas, err := required(item, "replicas", listOf(parseID))
		if err != nil {
			return nil, err
		}
		for field := range item {
			if !slices.Contains([]string{"topic", "partition", "replicas", "log_dirs"}, field) {
				unknown[field] = true
			}
		}
		var dirs []string
		if item["log_dirs"] != nil {
			if dirs, err = required(item, "log_dirs", listOf(parseName)); err != nil {
				return nil, err
			}
			if len(dirs) != len(replicas) {
				return nil, fmt.Errorf("partition %s has %d replicas but %d log_dirs; give one for each replica",
					tp, len(replicas), len(dirs))
			}
		}
		p.partitions = append(p.partitions, tp)
		p.replicas[tp] = replicas
		for i, dir := range dirs {
			if dir != anyDir {
				p.dirs[replicaOf{tp, replicas[i]}] = dir
			}
		}
	}
	if p.check() != nil { // the error that follows says enough
		return p, nil
	}
	for _, field := range slices.Sorted(maps.Keys(unknown)) {
		fmt.Fprintf(t.cmd.ErrOrStderr(), "Warning: the field %.40q is ignored; a partition has topic, partition, replicas and log_dirs.\n", field)
	}
	return p, nil
}

// check refuses a plan that cannot be carried out.
func (p *plan) check() error {
	if len(p.partitions) == 0 {
		return errors.New("the plan lists no partition")
	}
	var twice, repeated []string
	seen := map[storage.TopicPartition]bool{}
	for _, tp := range p.partitions {
		replicas := p.replicas[tp]
		if len(replicas) == 0 {
			return fmt.Errorf("partition %s has no replicas in the plan", tp)
		}
		if seen[tp] {
			twice = append(twice, tp.String())
		}
		seen[tp] = true
		var again []int32
		for j, id := range replicas {
			if slices.Contains(replicas[:j], id) && !slices.Contains(again, id) {
				again = append(again, id)
			}
		}
		if len(again) > 0 {
			repeated = append(repeated, fmt.Sprintf("partition %s lists broker %s twice", tp, admin.JoinIDs(again)))
		}
	}
	if len(twice) > 0 {
		return fmt.Errorf("the plan lists partition %s twice", strings.Join(twice, ","))
	}
	if len(repeated) > 0 {
		return errors.New(strings.Join(repeated, "; "))
	}
	return nil
}

// topics are the names in the plan, sorted.
func (p *plan) topics() []string {
	return slices.Sorted(maps.Keys(admin.ByTopic(p.partitions)))
}

func listReassignments(ctx context.Context, t *reassignment) error {
	current, err := t.Reassignments(ctx)
	if err != nil {
		return err
	}
	if len(current) == 0 {
		fmt.Fprintln(t.Out, "No partition reassignments found.")
		return nil
	}
	fmt.Fprintln(t.Out, "Current partition reassignments:")
	for _, tp := range admin.SortedPartitions(current) {
		m := current[tp]
		fmt.Fprintf(t.Out, "%s: replicas: %s.", tp, admin.JoinIDs(m.Replicas))
		if len(m.AddingReplicas) > 0 {
			fmt.Fprintf(t.Out, " adding: %s.", admin.JoinIDs(m.AddingReplicas))
		}
		if len(m.RemovingReplicas) > 0 {
			fmt.Fprintf(t.Out, " removing: %s.", admin.JoinIDs(m.RemovingReplicas))
		}
		fmt.Fprintln(t.Out)
	}
	return nil
}
