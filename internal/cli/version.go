package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

func newVersion(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of Ottla and the Kafka version that it implements",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			fmt.Fprintln(s.Out, command.VersionText())
			return nil
		},
	}
	return command.Declare(cmd, command.Prints)
}
