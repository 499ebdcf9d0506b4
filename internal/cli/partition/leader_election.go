package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewLeaderElection makes the command leader-election, which stands in for kafka-leader-election.
func NewLeaderElection(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "leader-election --election-type TYPE (--topic TOPIC --partition N | --all-topic-partitions | --path-to-json-file FILE)",
		Short: "Elect preferred leaders, or unclean leaders for offline partitions",
		Long: `Elect partition leaders, as kafka-leader-election.sh does. A preferred election makes the first replica the
leader if it is in the ISR. An unclean election makes any live replica the leader of an offline partition,
and may lose records.`,
		Example: `  ottla leader-election --election-type preferred --all-topic-partitions
  ottla leader-election --election-type unclean --topic orders --partition 0`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return leaderElection(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.String("election-type", "", "the `type` of election, preferred or unclean")
	command.CompleteWith(cmd, "election-type", "preferred", "unclean")
	f.String("topic", "", "the `topic` of one partition")
	f.String("partition", "", "the `number` of that partition")
	f.Bool("all-topic-partitions", false, "all partitions that need this type of election")
	f.String("path-to-json-file", "", "a `file` with partitions: {\"partitions\": [{\"topic\": \"orders\", \"partition\": 0}]}")
	f.String("admin.config", "", "deprecated: use --command-config")
	_ = f.MarkHidden("admin.config")
	return command.Declare(cmd, command.Changes)
}

// electionPatience is how long this tool waits, unless its configuration says otherwise.
const electionPatience = 30 * time.Second

func leaderElection(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	kind := command.Text(cmd, "election-type")
	kind = strings.ToUpper(kind)
	if err := checkElectionFlags(s, cmd, kind); err != nil {
		return err
	}
	partitions, err := electionPartitions(cmd)
	if err != nil {
		return err
	}
	a, err := admin.DialWith(ctx, s, cmd, admin.RenamedConfig(s, cmd, "admin.config"))
	if err != nil {
		return err
	}
	defer a.Close()
	if a.Props["default.api.timeout.ms"] == "" {
		a.Timeout = electionPatience
	}
	return elect(ctx, a, kind, partitions)
}

func checkElectionFlags(s *command.Streams, cmd *cobra.Command, kind string) error {
	var missing []string
	if _, ok := admin.Bootstrap(s, cmd); !ok {
		missing = append(missing, "bootstrap-server")
	}
	if kind == "" {
		missing = append(missing, "election-type")
	}
	one := []string{"topic", "all-topic-partitions", "path-to-json-file"}
	which := len(command.GivenOf(cmd, one...))
	partition := command.Text(cmd, "partition")
	switch {
	case kind != "" && kind != "PREFERRED" && kind != "UNCLEAN":
		kind = command.Text(cmd, "election-type")
		return fmt.Errorf("--election-type: value '%s' is invalid; use preferred or unclean", kind)
	case len(missing) > 0:
		return fmt.Errorf("--%s is required", strings.Join(missing, " and --"))
	case command.Given(cmd, "admin.config") && command.Given(cmd, "command-config"):
		return command.RefuseTogether(cmd, "admin.config", "command-config")
	case which != 1:
		return fmt.Errorf("choose one of --%s", strings.Join(one, ", --"))
	case command.Given(cmd, "topic") && partition == "":
		return errors.New("--topic needs --partition")
	case !command.Given(cmd, "topic") && partition != "":
		return errors.New("--partition needs --topic")
	}
	return nil
}

// electionPartitions are those that the flags name; nil stands for all.
func electionPartitions(cmd *cobra.Command) ([]storage.TopicPartition, error) {
	if command.Given(cmd, "topic") {
		partition, err := command.Int32(cmd, "partition")
		return []storage.TopicPartition{{Topic: command.Text(cmd, "topic"), Partition: partition}}, err
	}
	if !command.Given(cmd, "path-to-json-file") {
		return nil, nil
	}
	file, err := readJSON(command.Text(cmd, "path-to-json-file"))
	if err != nil {
		return nil, err
	}
	if file["partitions"] == nil {
		return nil, errors.New("the file lacks the field \"partitions\"")
	}
	list, err := file.objects("partitions")
	if err != nil {
		return nil, err
	}
	partitions := []storage.TopicPartition{}
	var twice []storage.TopicPartition
	counts := map[storage.TopicPartition]int{}
	for _, item := range list {
		tp, err := item.topicPartition()
		if err != nil {
			return nil, err
		}
		counts[tp]++
		if counts[tp] == 2 {
			twice = append(twice, tp)
		}
		partitions = append(partitions, tp)
	}
	if len(twice) > 0 {
		return nil, fmt.Errorf("the file lists partition %s twice", joinPartitions(twice))
	}
	return partitions, nil
}

func joinPartitions(partitions []storage.TopicPartition) string {
	names := make([]string, len(partitions))
	for i, tp := range partitions {
		names[i] = tp.String()
	}
	return strings.Join(names, ", ")
}

// partitionResults say what became of each partition of a change.
type partitionResults = admin.Results[storage.TopicPartition, admin.Done]

// requestElections sends one request. Partitions that are nil are all of the cluster.
func requestElections(ctx context.Context, a *admin.Client, kind string, partitions []storage.TopicPartition, out partitionResults) error {
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = duration.Int32Millis(a.Timeout)
	if kind == "UNCLEAN" {
		req.ElectionType = 1
	}
	for topic, numbers := range admin.ByTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: numbers})
	}
	resp, err := req.RequestWith(ctx, a)
	if err != nil {
		return err
	}
	err = admin.AnswerError(resp.ErrorCode, nil)
	for _, at := range resp.Topics {
		for _, ap := range at.Partitions {
			out.Set(storage.TopicPartition{Topic: at.Topic, Partition: ap.Partition}, admin.Done{}, cmp.Or(err, admin.AnswerError(ap.ErrorCode, ap.ErrorMessage)))
		}
	}
	return err
}

// elect asks for the elections and says how each ended. Partitions that are nil are all of the cluster.
func elect(ctx context.Context, a *admin.Client, kind string, partitions []storage.TopicPartition) (err error) {
	route := admin.ToAny[storage.TopicPartition](a, admin.PartitionsPerRequest)
	results := admin.Each(ctx, route, partitions, func(_ admin.Node, partitions []storage.TopicPartition, out partitionResults) error {
		return requestElections(ctx, a, kind, partitions, out)
	})
	if partitions == nil {
		err = requestElections(ctx, a, kind, nil, results)
	}
	if errors.Is(cmp.Or(err, results.Failures("partition")), kerr.ClusterAuthorizationFailed) {
		fmt.Fprintln(a.Out, "Not authorized to perform leader election")
		return errors.New("electing leaders needs the ALTER permission on the cluster")
	}
	if err != nil {
		return err
	}
	var succeeded, needless, failed []storage.TopicPartition
	for _, tp := range admin.SortedPartitions(results) {
		switch err := results[tp].Err; {
		case err == nil:
			succeeded = append(succeeded, tp)
		case errors.Is(err, kerr.ElectionNotNeeded):
			needless = append(needless, tp)
		default:
			failed = append(failed, tp)
		}
	}
	if len(succeeded) > 0 {
		fmt.Fprintf(a.Out, "Successfully completed leader election (%s) for partitions %s\n", kind, joinPartitions(succeeded))
	}
	if len(needless) > 0 {
		fmt.Fprintf(a.Out, "Valid replica already elected for partitions %s\n", joinPartitions(needless))
	}
	for _, tp := range failed {
		fmt.Fprintf(a.Out, "Error completing leader election (%s) for partition: %s: %s\n", kind, tp, admin.WithClass(results[tp].Err))
	}
	if len(failed) > 0 {
		return fmt.Errorf("the election failed for %d of the partitions", len(failed))
	}
	return nil
}
