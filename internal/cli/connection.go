package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// prepareConnection gives each command that contacts a cluster its variables.
func prepareConnection(s *command.Streams, cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		prepareConnection(s, sub)
	}
	if !contactsCluster(cmd) {
		return
	}
	if !s.AsKafka {
		nameVariable(cmd, "bootstrap-server", admin.BootstrapVariable)
		nameVariable(cmd, "command-config", admin.ConfigVariable)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := admin.ChooseCluster(s, cmd); err != nil {
			return err
		}
		for _, flag := range []string{"bootstrap-server", "bootstrap-controller"} {
			if variable := admin.VariableOf(cmd, flag); variable != "" && !command.JobOf(cmd).OnlyReads() {
				fmt.Fprintf(s.Err, "Using %s from %s.\n", command.Printable(command.Text(cmd, flag)), variable)
			}
		}
		return run(cmd, args)
	}
}

func contactsCluster(cmd *cobra.Command) bool {
	return cmd.Flag("bootstrap-server") != nil && cmd.RunE != nil
}

// nameVariable adds a variable to the help of its flag, which subcommands can share.
func nameVariable(cmd *cobra.Command, name, variable string) {
	flag := cmd.Flag(name)
	if !admin.TakesVariable(cmd, name) || strings.Contains(flag.Usage, variable) {
		return
	}
	if before, after, hasDefault := strings.Cut(flag.Usage, "(default "); hasDefault {
		flag.Usage = before + "(default $" + variable + ", that of --command-config, or " + after
	} else {
		flag.Usage += " (default $" + variable + ")"
	}
}
