package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	durations "github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

func newList(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "list", "List the mirrors, with their states and lag", func(ctx context.Context, r *run) error {
		mirrors, err := ask[[]mirrorapi.Mirror](ctx, r.client, protocol.MirrorDescribe, mirrorapi.Name{})
		if err != nil {
			return err
		}
		table := tabwriter.NewWriter(r.Out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "MIRROR\tSTATE\tTOPICS\tLAG\tLAG-TIME\tPROBLEMS\tSOURCE")
		for _, m := range mirrors {
			fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%d\t%s\n", m.Name, m.State, len(m.Topics)+m.HiddenTopics, number(totalLag(m)), duration(longestLagMs(m)),
				len(m.Problems), command.Printable(strings.Join(m.Source, ",")))
		}
		return table.Flush()
	})
	return command.Declare(cmd, command.Prints)
}

// totalLag returns the lag of the partitions that are not promoted, or -1 if one is unknown.
func totalLag(m mirrorapi.Mirror) (lag int64) {
	if m.HiddenTopics > 0 {
		return -1
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if p.State != mirrorapi.Promoted && p.Lag < 0 {
				return -1
			}
			lag += max(p.Lag, 0)
		}
	}
	return lag
}

// longestLagMs returns -1 if no partition has a lag, or if some are hidden.
func longestLagMs(m mirrorapi.Mirror) int64 {
	longest := int64(-1)
	if m.HiddenTopics > 0 {
		return longest
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			longest = max(longest, p.LagMs)
		}
	}
	return longest
}

func newDescribe(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "describe --mirror NAME", "Show each partition's state and lag, and the cause of a failure", func(ctx context.Context, r *run) error {
		m, err := r.describe(ctx)
		if err != nil {
			return err
		}
		if !command.Given(r.cmd, "json") {
			return r.print(m)
		}
		return r.printJSON(m)
	})
	cmd.Flags().Bool("json", false, "print JSON, in which -1 stands for an unknown number")
	return command.Declare(cmd, command.Prints)
}

func (r *run) printJSON(value any) error {
	e := json.NewEncoder(r.Out)
	e.SetIndent("", "  ")
	return e.Encode(value)
}

func (r *run) describe(ctx context.Context) (mirrorapi.Mirror, error) {
	mirrors, err := ask[[]mirrorapi.Mirror](ctx, r.client, protocol.MirrorDescribe, mirrorapi.Name{Mirror: r.mirror})
	if err != nil {
		return mirrorapi.Mirror{}, err
	}
	return mirrors[0], nil
}

func (r *run) print(m mirrorapi.Mirror) error {
	throttle := "none"
	if m.Throttle > 0 {
		throttle = fmt.Sprintf("%d bytes/s for each broker", m.Throttle)
	}
	topics := m.TopicPattern
	if m.ExcludePattern != "" {
		topics += " except " + m.ExcludePattern
	}
	fmt.Fprintf(r.Out, "Mirror:    %s\nState:     %s\nSource:    %s (cluster %s)\nTopics:    %s\nGroups:    %s\nThrottle:  %s\n",
		m.Name, m.State, command.Printable(strings.Join(m.Source, ",")), command.Printable(m.ClusterID), command.Printable(topics), command.Printable(m.GroupPattern), throttle)
	if m.CopiesACLs {
		fmt.Fprintf(r.Out, "ACLs:      copied, %d entries here\n", m.CopiedACLs)
	} else {
		fmt.Fprintln(r.Out, "ACLs:      not copied")
	}
	if m.LocalRetentionMs > 0 {
		fmt.Fprintf(r.Out, "Tiering:   local retention %v\n", durations.Millis(m.LocalRetentionMs))
	}
	if m.HiddenTopics > 0 {
		fmt.Fprintf(r.Out, "Hidden:    %s that you may not describe\n", plural.Count(m.HiddenTopics, "topic"))
	}
	for _, problem := range m.Problems {
		fmt.Fprintf(r.Out, "Problem:   %s\n", command.Printable(problem))
	}
	table := tabwriter.NewWriter(r.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nPARTITION\tSTATE\tLEADER\tOFFSET\tSOURCE-OFFSET\tLAG\tLAG-TIME\tCAUSE")
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", p.Name(), p.State, number(int64(p.Leader)),
				number(p.HighWatermark), number(p.SourceEnd), number(p.Lag), duration(p.LagMs), command.Printable(p.Cause))
		}
	}
	return table.Flush()
}

// printACLs lists the ACLs of a plan, or only counts them.
func (r *run) printACLs(acls *mirrorapi.PlannedACLs, isListed bool) {
	list := func(label string, first []string, total int) {
		for _, text := range first {
			fmt.Fprintf(r.Out, "%s: %s\n", label, command.Printable(text))
		}
		if total > len(first) {
			fmt.Fprintf(r.Out, "%s: %d more\n", label, total-len(first))
		}
	}
	if acls == nil {
		return
	}
	if isListed {
		list("ACL", acls.FirstCopies, acls.Copies)
		list("ACL left out", acls.FirstLeftOut, acls.LeftOut)
	}
	fmt.Fprintf(r.Out, "ACLs for the topics and groups: %d. ACLs of the source that are left out: %d.\n", acls.Copies, acls.LeftOut)
}

func number(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

func duration(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return (durations.Millis(ms)).Round(100 * time.Millisecond).String()
}
