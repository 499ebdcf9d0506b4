package mirror

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// shownFindings bounds the lines for each kind of finding.
const shownFindings = 50

func newPlan(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "plan --mirror NAME", "List all that would differ from the source after a promotion",
		func(ctx context.Context, r *run) error { return r.plan(ctx, false /* force */) })
	cmd.Long = `Compare the topics, records, groups, settings, users, quotas and ACLs of both clusters, and change nothing.
Each line says what resolves it. The exit code is 1 if a promotion would lose, skip or repeat records; all
other differences are warnings.`
	cmd.Flags().StringSlice("topic", nil, "only these `topics`, and their groups")
	cmd.Flags().Bool("json", false, "print JSON, with every finding and each group's offsets on both sides")
	quietTimeFlag(cmd)
	return command.Declare(cmd, command.Checks)
}

// plan prints the comparison for a promotion, or with force, for a failover.
func (r *run) plan(ctx context.Context, force bool) (err error) {
	req := mirrorapi.Cutover{Mirror: r.mirror, Force: force}
	if req.Topics, err = r.topics(); err != nil {
		return err
	}
	quiet, _ := r.cmd.Flags().GetDuration("quiet-time")
	if req.QuietMs = quiet.Milliseconds(); quiet < 0 {
		return command.Usage("a duration is negative")
	}
	comparison, err := ask[mirrorapi.Comparison](ctx, r.client, protocol.MirrorPlan, req)
	if err != nil {
		return err
	}
	blocking := 0
	for _, f := range comparison.Findings {
		if f.Blocks {
			blocking++
		}
	}
	switch asJSON, _ := r.cmd.Flags().GetBool("json"); {
	case asJSON:
		err = r.printJSON(comparison)
	case force:
		fmt.Fprintln(r.Err, command.ManagedTopics)
		r.printFindings(comparison.Findings, "")
		fmt.Fprintf(r.Out, "Changed nothing. The source was not contacted, so it may have more. Warnings: %d.\n", len(comparison.Findings))
	default:
		if r.printFindings(comparison.Findings, "Blocks"); len(comparison.Findings) > 0 { // their default is localhost, which may be the source
			fmt.Fprintf(r.Out, "Add --bootstrap-server %s to the commands above that are not for the source.\n", r.broker)
		}
		fmt.Fprintf(r.Out, "Groups compared: %d. Findings that block a promotion: %d. Warnings: %d.\n",
			len(comparison.Groups), blocking, len(comparison.Findings)-blocking)
	}
	if err == nil && blocking > 0 {
		return command.Exit(1)
	}
	return err
}

// printFindings prints sorted findings. label is for those that block.
func (r *run) printFindings(findings []mirrorapi.Finding, label string) {
	for len(findings) > 0 {
		first, n, prefix := findings[0], 0, "Warning"
		if first.Blocks {
			prefix = label
		}
		for ; n < len(findings) && findings[n].Kind == first.Kind && findings[n].Blocks == first.Blocks; n++ {
			// Every deletion of records is announced.
			if n < shownFindings || first.Kind == mirrorapi.KindRetention {
				fmt.Fprintf(r.Out, "%s: %s\n", prefix, command.Printable(findings[n].String()))
			}
		}
		if n > shownFindings && first.Kind != mirrorapi.KindRetention {
			fmt.Fprintf(r.Out, "%s: [%s] %d more, which ottla mirror plan --json lists\n", prefix, first.Kind, n-shownFindings)
		}
		findings = findings[n:]
	}
}
