package metadatalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/health"
	"github.com/ottla-io/ottla/internal/cli/transaction"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/storage"
)

// evidence is all that is known for the explanation of a partition or a broker.
type evidence struct {
	from   source
	ledger *explain.Ledger
	survey *health.Survey // nil with --snapshot
	// unread says why the ledger has a broker's metadata in place of the metadata log.
	unread error
}

// ownTimeout returns default.api.timeout.ms if the user has set it, and 0 otherwise.
func (from source) ownTimeout() time.Duration {
	if from.props["default.api.timeout.ms"] == "" {
		return 0
	}
	return admin.Patience(from.props)
}

func (from source) survey(ctx context.Context, s *command.Streams) (*health.Survey, error) {
	return health.Take(ctx, s, health.Target{
		Bootstrap: cmp.Or(from.controller, from.server), IsControllers: from.controller != "", Props: from.props, Timeout: from.ownTimeout(),
		IsBrief: true, WithApplications: from.withApplications,
	})
}

// history is ledger for a command that can do without it. The controllers are often out of a tool's reach.
func (from source) history(ctx context.Context, s *command.Streams, survey *health.Survey, needsOlder func(*explain.Ledger) bool) (*explain.Ledger, error) {
	if survey.ControllerBarrier != nil {
		return nil, survey.ControllerBarrier
	}
	from.hurry = cmp.Or(from.ownTimeout(), admin.ShortTime)
	return from.ledger(ctx, s, needsOlder)
}

func gather(ctx context.Context, s *command.Streams, cmd *cobra.Command, what func(*explain.Ledger) *explain.Explanation) (*evidence, error) {
	from, err := sourceOf(cmd)
	if err != nil {
		return nil, err
	}
	e := &evidence{from: from}
	if from.files != "" {
		if e.ledger, err = ledgerOfFiles(from.files, true); err != nil {
			return nil, fmt.Errorf("ottla explain: %w", err)
		}
		return e, nil
	}
	if e.survey, err = from.survey(ctx, s); err != nil {
		return nil, err
	}
	e.unread = errors.New("no active controller has described the quorum to this tool")
	if q := e.survey.Quorum; q != nil && q.Leader != diagnosis.NoNode {
		e.ledger, e.unread = from.history(ctx, s, e.survey, func(l *explain.Ledger) bool { return !what(l).AllWell })
	}
	if e.unread != nil && e.survey.Image == nil {
		e.survey.PrintFindings(s.Out, cmd, func(diagnosis.Finding) bool { return true })
		return nil, fmt.Errorf("ottla explain: cannot read the metadata: %w", e.unread)
	}
	if e.unread != nil {
		e.ledger = &explain.Ledger{Start: image.Empty, End: e.survey.Image}
	}
	if e.survey.Image != nil {
		e.ledger.MinISR = &e.survey.MinISR
	}
	return e, nil
}

// print adds the findings that bear on some brokers, and the selected conditions.
func (e *evidence) print(s *command.Streams, cmd *cobra.Command, x *explain.Explanation, brokers []int32, selected conditionFilter) {
	var seen strings.Builder
	if e.survey != nil {
		e.survey.PrintFindings(&seen, cmd, func(f diagnosis.Finding) bool { return f.IsBeyondMetadata(brokers) })
		if seen.Len() > 0 { // waiting heals none of those, and neither is a reason to give records up
			x.Cures = slices.DeleteFunc(x.Cures, func(cure explain.Cure) bool {
				return cure.Step == explain.Wait || cure.Text == explain.PreferredCure.Text || cure.Loss != ""
			})
		}
		reports := e.survey.Reports()
		for _, node := range slices.Sorted(maps.Keys(reports)) {
			printConditions(&seen, node, reports[node], selected)
		}
	}
	if seen.Len() > 0 {
		x.Qualify()
	}
	x.Older = x.Older && e.unread == nil
	fmt.Fprint(s.Out, x, seen.String())
	if e.unread != nil {
		fmt.Fprintf(s.Out, "This is the view of the broker at %s, without the metadata log: %v.\n", e.survey.Broker, e.unread)
	}
	if e.ledger.Uncommitted {
		fmt.Fprintln(s.Out, "The metadata log has further records, which a majority of the controllers lacks so far. If it stays so, see ottla explain quorum.")
	}
}

func explainBroker(ctx context.Context, s *command.Streams, cmd *cobra.Command, id int32) error {
	e, err := gather(ctx, s, cmd, func(l *explain.Ledger) *explain.Explanation { return l.Broker(id) })
	if err != nil {
		return err
	}
	e.print(s, cmd, e.ledger.Broker(id), []int32{id}, aboutBroker(id))
	if e.unread != nil {
		fmt.Fprintln(s.Out, "That view counts only the replicas of the topics that you may describe.")
	}
	if e.survey != nil && e.ledger.End.Cluster.Broker(id) != nil {
		fmt.Fprintf(s.Out, "Release: %s.\n", command.Printable(e.survey.Releases()[id].String()))
	}
	return nil
}

func explainPartition(ctx context.Context, s *command.Streams, cmd *cobra.Command, tp storage.TopicPartition) error {
	e, err := gather(ctx, s, cmd, func(l *explain.Ledger) *explain.Explanation { return l.Partition(tp.Topic, tp.Partition) })
	if err != nil {
		return err
	}
	x, p := e.ledger.Partition(tp.Topic, tp.Partition), e.ledger.End.Topics.Partition(tp.Topic, tp.Partition)
	var replicas []int32
	var records string
	switch {
	case p == nil && e.unread != nil:
		x.State = fmt.Sprintf("%s does not exist, or this user may not describe its topic.", tp)
	case p == nil:
	case !p.HasLeader() && e.unread != nil && !(e.survey.HasELR && e.survey.IsCurrent()):
		x.Cures = []explain.Cure{{Text: "start the brokers of its replicas, and the controllers"}} // this view cannot justify an unclean election
	case p.HasLeader() && e.survey != nil && e.survey.Responds(p.Leader):
		records = e.explainRecords(ctx, s, tp)
	}
	if p != nil {
		replicas = p.Replicas
	}
	if records != "" {
		x.Qualify()
	}
	e.print(s, cmd, x, replicas, aboutPartition(e.ledger, tp.Topic, tp.Partition))
	fmt.Fprint(s.Out, records)
	return nil
}

// explainRecords asks the leader what holds consumers back, and what keeps old records.
func (e *evidence) explainRecords(ctx context.Context, s *command.Streams, tp storage.TopicPartition) (text string) {
	client, err := admin.New(s, e.survey.Broker, e.from.props)
	if err != nil { // the survey has accepted the same settings
		return ""
	}
	defer client.Close()
	client.Hurry = cmp.Or(e.from.ownTimeout(), client.ShortWait())
	if blocking := transaction.Blocking(ctx, client, tp); blocking != "" {
		text = blocking + "\n"
	}
	kept, err := keptRecords(ctx, client, tp)
	client.LeaveOut("retention and compaction are left out", err)
	if len(kept) > 0 {
		text += "What keeps its records:\n  - " + strings.Join(kept, "\n  - ") + "\n"
	}
	return text
}
