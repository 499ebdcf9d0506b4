package group

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// Explain returns the lines that `explain group` prints about a group's present state, or why it has none. It replaces
// the client's streams.
func Explain(ctx context.Context, client *admin.Client, id string) (lines []string) {
	var out strings.Builder
	client.Streams = &command.Streams{Out: &out, Err: io.Discard}
	t := &groupTool{Client: client, cmd: new(cobra.Command), withoutHistory: true}
	if err := t.explain(ctx, id); err != nil {
		fmt.Fprintln(&out, err)
	}
	for line := range strings.Lines(out.String()) {
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

// startHistory asks an Ottla coordinator what it remembers of a group's offsets and rebalances, while the caller goes on.
// The result waits for the response and prints it. It prints nothing for Kafka, which remembers neither.
func (t *groupTool) startHistory(ctx context.Context, v groupView) (finish func()) {
	if t.withoutHistory {
		return func() {}
	}
	result := make(chan *condition.Report, 1)
	go func() {
		report, _ := admin.AskForReport(ctx, t.At(v.coordinator.Address, t.Hurry), condition.Query{Group: v.id})
		result <- report
	}()
	return func() {
		report := <-result
		if report == nil || report.Groups == nil || len(report.Groups.Groups) == 0 {
			return
		}
		for _, line := range diagnosis.GroupHistory(report.Groups.Groups[0]) {
			fmt.Fprintf(t.Out, "History: %s.\n", command.Printable(line))
		}
	}
}
