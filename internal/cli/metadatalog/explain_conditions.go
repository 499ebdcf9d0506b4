package metadatalog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/quorum"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

var (
	errNoConditions = errors.New("it runs Apache Kafka or an older Ottla, which report no conditions")
	errDenied       = errors.New("access is denied; the conditions need Describe on the cluster")
	errFenced       = errors.New("it is fenced; ottla explain broker says why")
)

// nodeReport is a node's conditions, or why it gave none.
type nodeReport struct {
	node int32
	condition.Report
	err error
}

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
	return &cobra.Command{
		Use: "problems", Short: "List what the nodes have found wrong, such as damaged replicas and stalled disks", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := sourceOf(cmd)
			if err != nil {
				return err
			}
			if from.files != "" {
				return command.Usagef("only running nodes know their conditions; give --bootstrap-server or --bootstrap-controller")
			}
			reports, err := from.conditionReports(cmd.Context(), s)
			if err != nil {
				return fmt.Errorf("ottla explain: %w", err)
			}
			printProblems(s, reports)
			return nil
		},
	}
}

func printProblems(s *command.Streams, reports []nodeReport) {
	var healthy []int32
	for _, r := range reports {
		switch {
		case r.err != nil:
			fmt.Fprintf(s.Out, "Node %d gave no report: %v.\n", r.node, r.err)
		case len(r.Conditions) == 0:
			healthy = append(healthy, r.node)
		default:
			printConditions(s, r, func(int32, condition.Condition) bool { return true })
			for _, kind := range slices.Sorted(maps.Keys(r.Omitted)) {
				fmt.Fprintf(s.Out, "Node %d has %d more conditions of the kind %s.\n", r.node, r.Omitted[kind], kind)
			}
		}
	}
	if len(healthy) > 0 {
		fmt.Fprintf(s.Out, "No conditions on nodes: %s.\n", admin.JoinIDs(healthy))
	}
}

// printSelected adds the selected conditions to an explanation. The explanation stands without them,
// so it ignores the nodes that give none.
func (from source) printSelected(ctx context.Context, s *command.Streams, selected conditionFilter) {
	if from.files != "" {
		return
	}
	reports, _ := from.conditionReports(ctx, s)
	for _, r := range reports {
		printConditions(s, r, selected)
	}
}

// printConditions prints each kind once, with its evidence and its remedy.
func printConditions(s *command.Streams, r nodeReport, selected conditionFilter) {
	conditions := slices.DeleteFunc(slices.Clone(r.Conditions), func(c condition.Condition) bool { return !selected(r.node, c) })
	for i, c := range conditions {
		d := condition.Describe(c.Kind)
		if i == 0 || conditions[i-1].Kind != c.Kind {
			fmt.Fprintf(s.Out, "Node %d: %s.\n", r.node, d.Summary)
		}
		fmt.Fprintf(s.Out, "  Since %s: %s\n", c.Since.UTC().Format(time.RFC3339), c.Evidence())
		if d.Remedy != "" && (i == len(conditions)-1 || conditions[i+1].Kind != c.Kind) {
			fmt.Fprintf(s.Out, "  %s.\n", d.Remedy)
		}
	}
}

// conditionReports asks the active controller and, unless the user has named controllers, the unfenced
// brokers. All are asked at once, and the reports are sorted by node.
func (from source) conditionReports(ctx context.Context, s *command.Streams) ([]nodeReport, error) {
	addresses, err := from.nodeAddresses(ctx, s)
	if err != nil {
		return nil, err
	}
	reports := make([]nodeReport, len(addresses))
	var all sync.WaitGroup
	for i, node := range slices.Sorted(maps.Keys(addresses)) {
		if addresses[node] == "" {
			reports[i] = nodeReport{node: node, err: errFenced}
			continue
		}
		all.Go(func() {
			report, err := askConditions(ctx, s, addresses[node], from.props)
			reports[i] = nodeReport{node, report, err}
		})
	}
	all.Wait()
	return reports, nil
}

// nodeAddresses finds the brokers even if the quorum has no leader. A fenced one has no address.
func (from source) nodeAddresses(ctx context.Context, s *command.Streams) (map[int32]string, error) {
	addresses := map[int32]string{}
	quorumCtx := ctx
	if from.server != "" {
		client, err := admin.New(s, from.server, from.props)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		cluster, err := client.DescribeCluster(ctx, true /* fenced */)
		if err != nil {
			return nil, err
		}
		for _, b := range cluster.Brokers {
			if addresses[b.NodeID] = ""; !b.IsFenced {
				addresses[b.NodeID] = admin.AddressOf(b)
			}
		}
		var cancel context.CancelFunc
		quorumCtx, cancel = context.WithTimeout(ctx, probePatience)
		defer cancel()
	}
	q := &quorum.View{}
	err := q.Load(quorumCtx, &quorum.Address{Streams: s, Server: from.server, Controller: from.controller, Props: from.props})
	if err != nil && from.server == "" {
		return nil, err
	}
	if endpoints := q.Endpoints[q.Leader]; err == nil && len(endpoints) > 0 && addresses[q.Leader] == "" {
		_, addresses[q.Leader], _ = strings.Cut(endpoints[0], "://")
	}
	return addresses, nil
}

func askConditions(ctx context.Context, s *command.Streams, address string, props map[string]string) (condition.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	client, err := admin.New(s, address, props)
	if err != nil {
		return condition.Report{}, err
	}
	defer client.Close()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(condition.Tag, nil)
	resp, err := client.Ask(ctx, "describeCluster", req) // its error code is about the endpoint type, not the conditions
	if err != nil {
		return condition.Report{}, err
	}
	cluster := resp.(*kmsg.DescribeClusterResponse)
	report, err := condition.Report{}, errNoConditions
	if cluster.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		err = errDenied
	}
	cluster.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == condition.Tag {
			report, err = condition.DecodeReport(value)
		}
	})
	if report.Denied {
		err = errDenied
	}
	return report, err
}
