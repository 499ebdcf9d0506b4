package metadatalog

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// explainQuorum asks the leader, or, if there is none, each controller that is known.
func explainQuorum(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	from, err := sourceOf(cmd)
	if err != nil {
		return err
	}
	if from.files != "" {
		l, err := ledgerOfFiles(from.files, true)
		if err != nil {
			return fmt.Errorf("ottla explain: %w", err)
		}
		end := l.End.Provenance
		fmt.Fprintf(s.Out, "These files end at offset %d, in epoch %d. Who leads now only the controllers know.\n", end.Offset, end.Epoch)
		printElections(s, l)
		return nil
	}
	survey, err := from.survey(ctx, s)
	if err != nil {
		return err
	}
	survey.Census = nil // so that a silent voter is a finding of its own, also if it is a fenced broker
	q := survey.Quorum
	isLed := q != nil && q.Leader != diagnosis.NoNode
	if isLed {
		fmt.Fprintf(s.Out, "Controller %d leads the quorum in epoch %d. %d of %d voters follow it; %d are needed.\n",
			q.Leader, q.Epoch, q.Responding(), len(q.Voters), q.Majority())
	}
	survey.PrintFindings(s.Out, cmd, func(f diagnosis.Finding) bool { return f.IsAboutQuorum() || survey.IsBlind() })
	if q == nil {
		return survey.Unseen("the quorum")
	}
	if isLed {
		l, err := from.history(ctx, s, survey, func(l *explain.Ledger) bool { return len(l.Elections) == 0 })
		if err != nil {
			fmt.Fprintf(s.Err, "Warning: the elections are left out, because the metadata log cannot be read: %v\n", err)
			return command.Exit(1)
		}
		printElections(s, l)
	}
	return nil
}

// printElections prints the last of them.
func printElections(s *command.Streams, l *explain.Ledger) {
	const shown = 5
	if len(l.Elections) > 0 {
		fmt.Fprintln(s.Out, "What the metadata log says about it:")
	}
	for _, e := range l.Elections[max(0, len(l.Elections)-shown):] {
		fmt.Fprintf(s.Out, "  offset %d  %s  %s\n", e.Offset, e.Time.Format("2006-01-02 15:04:05.000"), e.Text)
	}
}
