package command

import (
	"github.com/spf13/cobra"
)

// Dialect is how a tool of Kafka reads its arguments.
type Dialect string

// The libraries with which Kafka's tools read theirs, and that of tools which Kafka does not have.
const (
	JoptSimple Dialect = "joptsimple" // -topic means --topic, --codec may lack its value
	Argparse4j Dialect = "argparse4j" // subcommands; errors as "kafka-storage: error: …"
	plainCobra Dialect = ""
)

// Keys of annotations of commands.
const (
	dialectKey   = "dialect"
	ErrorCodeKey = "error-code" // its exit code after an error, if that is not 1
	ScriptKey    = "script"     // the script of Kafka that it stands in for
)

// ReadAs are the annotations of a tool that reads its arguments so; its subcommands do as well.
func ReadAs(d Dialect) map[string]string { return map[string]string{dialectKey: string(d)} }

// DialectOf is the dialect of a command, or of the one that it belongs to.
func DialectOf(cmd *cobra.Command) Dialect {
	for c := cmd; c != nil; c = c.Parent() {
		if d, ok := c.Annotations[dialectKey]; ok {
			return Dialect(d)
		}
	}
	return plainCobra
}

// KafkaName is the script a command stands in for, as Kafka's own error lines begin.
func KafkaName(cmd *cobra.Command) string {
	for c := cmd; c != nil; c = c.Parent() {
		if name := c.Annotations[ScriptKey]; name != "" {
			return name
		}
	}
	return cmd.CommandPath()
}

// Prepare gives a tool and its subcommands what all of them share: error texts of its dialect, help that goes where
// Kafka's goes, completions, and the refusal of input that would be dropped.
func Prepare(s *Streams, cmd *cobra.Command) {
	nameValues(cmd.Flags())
	nameValues(cmd.PersistentFlags())
	if s.AsKafka {
		Annotate(cmd, asKafkaKey, "true")
	}
	cmd.Flags().VisitAll(guardValue)
	cmd.PersistentFlags().VisitAll(guardValue)
	if check := cmd.Args; check != nil && DialectOf(cmd) == plainCobra {
		cmd.Args = func(c *cobra.Command, args []string) error { return asUsage(check(c, args)) }
	}
	if cmd.Args == nil && DialectOf(cmd) == JoptSimple {
		cmd.Args = noStrayArguments(s)
	}
	if DialectOf(cmd) == JoptSimple { // those have no arguments but flags
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.SetUsageFunc(func(c *cobra.Command) error { return printUsage(c.OutOrStderr(), c) })
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return flagError(DialectOf(c), err) })
	for _, sub := range cmd.Commands() {
		Prepare(s, sub)
	}
	help := cmd.HelpFunc()
	cmd.SetHelpFunc(func(c *cobra.Command, args []string) {
		s.Helped = true
		if names := c.Flags().Args(); c.HasSubCommands() && len(names) > 0 {
			s.HelpError = c.ValidateArgs(names)
			return
		}
		if s.AsKafka && DialectOf(c) == JoptSimple {
			c.SetOut(s.Err)
		}
		help(c, args)
	})
}
