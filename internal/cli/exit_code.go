package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// unfinished returns the error of a command that has returned none, but has not done its whole job. Under the name of
// Kafka's script, a command that only reads exits with 0 then, as that script does: health checks depend on it.
func unfinished(s *command.Streams, cmd *cobra.Command, output *command.Output) error {
	if err := output.Err(); err != nil {
		fmt.Fprintf(s.Err, "the output is incomplete: %v\n", err)
		s.MarkIncomplete()
	}
	if !s.IsIncomplete() || (s.AsKafka && (onlyReads(cmd) || slices.Contains(recordReaders, cmd.Name()))) {
		return nil
	}
	return command.Exit(1)
}

// recordReaders count as readers even in a group. They return an error if they cannot store the group's progress.
var recordReaders = []string{"console-consumer", "console-share-consumer", "consumer-perf-test"}

// runsNodes reports whether a command can start a node.
func runsNodes(cmd *cobra.Command) bool {
	return slices.Contains([]string{"server", "cluster", "launch", "strimzi"}, cmd.Name())
}
