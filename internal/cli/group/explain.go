package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/transaction"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// NewExplainGroup makes the subcommand group of explain.
func NewExplainGroup(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "group ID", Short: "Explain why a group of any type rebalances or lags", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(command.GivenOf(cmd, "snapshot", "bootstrap-controller")) > 0 {
				return command.Usage("explain group needs --bootstrap-server, because groups are not in the metadata log")
			}
			client, err := admin.NewForExplain(s, cmd)
			if err != nil {
				return err
			}
			defer client.Close()
			return (&groupTool{Client: client, cmd: cmd}).explain(cmd.Context(), args[0])
		},
	}
	return command.Declare(cmd, command.Prints)
}

// shown is how many members or partitions an explanation names.
const shown = 5

func (t *groupTool) explain(ctx context.Context, id string) error {
	h, err := t.homeOf(ctx, id)
	switch {
	case admin.CauseOf(err) != 0:
		return err
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("group %q does not exist, and neither does %s; if a consumer runs, ottla health says why that topic cannot be created", id, offsetsTopic)
	case h != nil && h.leader < 0:
		t.explainOffline(id, h)
		return nil
	}
	var views []groupView
	for _, t.kind = range []string{"", shareKind, streamsKind} {
		views = t.described(ctx, []string{id})
		err = views[0].err
		if !isNotFound(err) {
			break
		}
	}
	if isNotFound(err) {
		return err
	}
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return fmt.Errorf("cannot describe group %q: GROUP_AUTHORIZATION_FAILED; this user needs Describe on the group, and Read to consume in it", id)
	}
	if err != nil {
		return fmt.Errorf("cannot describe group %q: %w; ottla health checks the cluster", id, err)
	}
	v := views[0]
	fmt.Fprintf(t.Out, "%q is a %s group in state %s. Members: %d. Coordinator: broker %d.\n", id, t.typeOf(v), v.state, len(v.members), v.coordinator.ID)
	progress := t.startProgress(ctx, v)
	defer func() { t.printHistory(ctx, progress()) }()
	reasons, err := t.stateReasons(ctx, v)
	t.printSome(reasons)
	t.printWaits(v, progress())
	if err != nil {
		return err
	}
	if t.kind != shareKind {
		t.explainPendingOffsets(ctx, v, h)
	}
	return t.explainLag(ctx, v)
}

func (t *groupTool) printSome(lines []string) {
	for _, line := range lines[:min(len(lines), shown)] {
		fmt.Fprintln(t.Out, " ", line)
	}
	if len(lines) > shown {
		fmt.Fprintf(t.Out, "  ... and %d more.\n", len(lines)-shown)
	}
}

func (t *groupTool) stateReasons(ctx context.Context, v groupView) ([]string, error) {
	switch v.state {
	case "PreparingRebalance":
		return []string{"The coordinator waits until all members have rejoined, for at most their max.poll.interval.ms."}, nil
	case "CompletingRebalance":
		return []string{"All members have rejoined. The coordinator waits for the group leader's assignment."}, nil
	case "Assigning":
		return []string{fmt.Sprintf("Members, subscriptions or topics changed after epoch %d. A heartbeat computes the assignment of epoch %d "+
			"once the assignment interval or the initial delay has passed.", v.targetEpoch, v.epoch)}, nil
	case "Reconciling":
		return reconciliationReasons(v), nil
	case "NotReady":
		topics, err := t.partitionCounts(ctx)
		sources, internal := v.topologyTopics()
		if missing := slices.DeleteFunc(append(sources, internal...), func(name string) bool { return topics[name] > 0 }); len(missing) > 0 {
			return []string{"No task is assigned until these topics exist: " + strings.Join(missing, ", ") + "."}, err
		}
		return []string{"The partition counts of the topics do not fit the topology. The application's log names them."}, err
	}
	return nil, nil
}

// reconciliationReasons lists first the members that hold others up.
func reconciliationReasons(v groupView) []string {
	var holding, waiting []string
	for _, m := range v.members {
		who := fmt.Sprintf("Member %q (client %q on %s)", m.id, m.client, m.host)
		switch revoking, missing := without(m.assigned, m.target), without(m.target, m.assigned); {
		case m.epoch == -2:
			holding = append(holding, who+" is a static member that has left. It keeps its partitions until it returns or its session expires.")
		case len(revoking) > 0:
			holding = append(holding, who+" has to revoke "+assignmentText(revoking)+". It is removed if that takes longer than its max.poll.interval.ms.")
		case m.epoch < v.targetEpoch:
			holding = append(holding, fmt.Sprintf("%s is in epoch %d and has not moved to epoch %d yet.", who, m.epoch, v.targetEpoch))
		case len(missing) > 0:
			waiting = append(waiting, who+" waits for "+assignmentText(missing)+".")
		}
	}
	return append(holding, waiting...)
}

func without(a, b kadm.TopicsSet) (rest kadm.TopicsSet) {
	a.Each(func(topic string, p int32) {
		if !b.Lookup(topic, p) {
			rest.Add(topic, p)
		}
	})
	return rest
}

func (t *groupTool) explainLag(ctx context.Context, v groupView) error {
	views := []groupView{v}
	t.addProgress(ctx, views, true /* fromLogStart */)
	all, err := views[0].partitions, views[0].err
	if err != nil {
		return err
	}
	unknown := partitionFailures(views)
	all = slices.DeleteFunc(all, func(p partitionProgress) bool { return p.lag <= 0 })
	slices.SortStableFunc(all, func(a, b partitionProgress) int { return cmp.Compare(b.lag, a.lag) })
	measure, reasonFor := "lag", func(p partitionProgress) string { return t.lagReason(ctx, p) }
	if t.kind == shareKind {
		measure = "depth"
		reasonFor = v.workersOf
	}
	var total int64
	lines := make([]string, len(all))
	for i, p := range all {
		if total += p.lag; i < shown {
			lines[i] = fmt.Sprintf("%s: %s %d. %s", p.TopicPartition, measure, p.lag, reasonFor(p))
		}
	}
	if unknown != nil {
		fmt.Fprintf(t.Out, "The %s is unknown for %v\n%s of the other partitions: %d.\n", measure, unknown, strings.ToUpper(measure[:1])+measure[1:], total)
		t.MarkIncomplete()
	} else {
		fmt.Fprintf(t.Out, "Total %s: %d.\n", measure, total)
	}
	t.printSome(lines)
	return nil
}

func (t *groupTool) lagReason(ctx context.Context, p partitionProgress) string {
	reason := fmt.Sprintf("Member %q owns it and is at offset %d.", p.owner, p.offset)
	if p.owner == "" {
		reason = "No member owns it."
	} else if p.offset < 0 {
		reason = fmt.Sprintf("Member %q owns it and has committed nothing.", p.owner)
	}
	return strings.TrimSpace(reason + " " + transaction.Blocking(ctx, t.Client, p.TopicPartition))
}

// workersOf is lagReason for a share group, in which no member owns a partition.
func (v groupView) workersOf(p partitionProgress) string {
	workers := 0
	for _, m := range v.members {
		if m.assigned.Lookup(p.Topic, p.Partition) {
			workers++
		}
	}
	if workers == 0 {
		return "It has no worker."
	}
	return fmt.Sprintf("It has %s.", plural.Count(workers, "worker"))
}
