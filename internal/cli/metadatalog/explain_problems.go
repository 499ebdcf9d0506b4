package metadatalog

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/health"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// conditionFilter selects among the conditions of a node.
type conditionFilter func(node int32, c condition.Condition) bool

// aboutBroker selects a broker's own conditions, and the controller's conditions about that broker.
func aboutBroker(id int32) conditionFilter {
	return func(node int32, c condition.Condition) bool {
		return c.Node == strconv.Itoa(int(id)) || c.Node == "" && node == id
	}
}

// aboutPartition selects the conditions that name a partition, and those that affect all partitions of
// one of its replicas' brokers. A partition without a leader may also wait for the controller.
func aboutPartition(l *explain.Ledger, topic string, index int32) conditionFilter {
	p := l.End.Topics.Partition(topic, index)
	return func(node int32, c condition.Condition) bool {
		switch {
		case p == nil || c.Topic != "":
			return c.Topic == topic && c.Partition == index
		case c.Kind == condition.AwaitingReplicas:
			return !p.HasLeader()
		}
		return !condition.Describe(c.Kind).Routine &&
			slices.ContainsFunc(p.Replicas, func(id int32) bool { return aboutBroker(id)(node, c) })
	}
}

func newExplainProblems(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "problems", Short: "List the findings of ottla health, with every condition of the nodes", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := sourceOf(cmd)
			if err != nil {
				return err
			}
			if from.files != "" {
				return command.Usagef("only running nodes know their conditions; give --bootstrap-server or --bootstrap-controller")
			}
			from.withApplications = true
			survey, err := from.survey(cmd.Context(), s)
			if err != nil {
				return err
			}
			survey.IsVerbose = true
			survey.Report(cmd).Print(s.Out)
			printOtherKept(s, survey)
			printReporters(s, survey)
			if survey.IsBlind() {
				return command.Exit(1)
			}
			return nil
		},
	}
	return command.Declare(cmd, command.Prints)
}

// printOtherKept lists the kept records that no finding covers.
func printOtherKept(s *command.Streams, survey *health.Survey) {
	reports := survey.Reports()
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, k := range reports[node].Kept {
			if !reports[node].Has(k.Condition) {
				fmt.Fprintf(s.Out, "Node %d: %s.\n", node, command.Printable(diagnosis.DescribeKept(k, reports[node].Time)))
			}
		}
	}
}

// printReporters says whose conditions the findings cover.
func printReporters(s *command.Streams, survey *health.Survey) {
	reports := survey.Reports()
	if survey.Image != nil {
		for b := range survey.Image.Cluster.Brokers() {
			if b.Fenced && reports[b.ID] == nil {
				fmt.Fprintf(s.Out, "Node %d gave no report: it is fenced.\n", b.ID)
			}
		}
	}
	maps.DeleteFunc(reports, func(_ int32, r *condition.Report) bool { return len(r.Conditions) > 0 })
	if len(reports) > 0 {
		fmt.Fprintf(s.Out, "No conditions on nodes: %s.\n", admin.JoinIDs(slices.Sorted(maps.Keys(reports))))
	}
}

// printConditions prints each kind once, with its evidence and its remedy.
func printConditions(w io.Writer, node int32, r *condition.Report, selected conditionFilter) {
	conditions := slices.DeleteFunc(slices.Clone(r.Conditions), func(c condition.Condition) bool { return !selected(node, c) })
	for i, c := range conditions {
		d := condition.Describe(c.Kind)
		if i == 0 || conditions[i-1].Kind != c.Kind {
			fmt.Fprintf(w, "Node %d: %s.\n", node, d.Summary)
		}
		fmt.Fprintf(w, "  Since %s: %s\n", c.Since.UTC().Format(time.RFC3339), command.Printable(c.Evidence()))
		if d.Remedy != "" && (i == len(conditions)-1 || conditions[i+1].Kind != c.Kind) {
			fmt.Fprintf(w, "  %s.\n", d.Remedy)
		}
	}
}
