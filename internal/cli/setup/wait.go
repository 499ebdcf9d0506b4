package setup

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/founding"
	"github.com/ottla-io/ottla/internal/config"
)

// NewInstallWait makes the last step of install.sh. With it, a replaced controller votes again before the user takes the next host.
func NewInstallWait(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "install-wait FILE", Short: "Wait for the quorum of a started node; a step of install.sh", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := os.ReadFile(args[0])
			if err != nil {
				return err
			}
			cfg, err := config.Load(args[0], text)
			if err != nil {
				return err
			}
			state, err := founding.AwaitVoters(cfg)
			if err == nil {
				fmt.Fprintln(s.Out, state)
			}
			return err
		},
	}
	return command.Declare(cmd, command.Checks)
}
