package command

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Tools whose Kafka counterparts read their arguments with argparse4j complain in its words.

// argparseName is a flag as argparse4j names it: --config/-c.
func argparseName(f *pflag.Flag) string {
	if f.Shorthand == "" {
		return "--" + f.Name
	}
	return "--" + f.Name + "/-" + f.Shorthand
}

// ArgparseNoArgs refuses arguments that are not flags.
func ArgparseNoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("unexpected argument '%s'", strings.Join(args, " "))
	}
	return nil
}

// ArgparseChoice refuses a subcommand that is none of names.
func ArgparseChoice(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return Usagef("unknown command '%s'; use one of %s", args[0], strings.Join(names, ", "))
		}
		return nil
	}
}

// UnknownSubcommand is ArgparseChoice for the tools that list their subcommands in a sentence.
func UnknownSubcommand(choices string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return Usagef("unknown subcommand %q; use %s", args[0], choices)
		}
		return nil
	}
}

// ArgparseRequired is the error for the first flag of names that was not given.
func ArgparseRequired(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if !Given(cmd, name) {
			return Usagef("%s is required", argparseName(cmd.Flags().Lookup(name)))
		}
	}
	return nil
}

// ArgparseOneOf is the error for the second flag of names that was given: they exclude one another.
func ArgparseOneOf(cmd *cobra.Command, names ...string) error {
	flags := cmd.Flags()
	sorted := flags.SortFlags
	flags.SortFlags = false // in the order in which they were given
	defer func() { flags.SortFlags = sorted }()
	var found []*pflag.Flag
	flags.Visit(func(f *pflag.Flag) {
		if slices.Contains(names, f.Name) {
			found = append(found, f)
		}
	})
	if len(found) < 2 {
		return nil
	}
	return Usagef("%s cannot be combined with %s", argparseName(found[1]), argparseName(found[0]))
}

// ExpandArgparse writes out flags that were shortened: --con is --config where no other flag begins so.
func ExpandArgparse(flags *pflag.FlagSet, args []string) ([]string, error) {
	out := slices.Clone(args)
	for i, arg := range args {
		if arg == "--" {
			break
		}
		name, value, hasValue := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		if !strings.HasPrefix(arg, "--") || name == "" || name == "help" || flags.Lookup(name) != nil {
			continue
		}
		var long []string
		flags.VisitAll(func(f *pflag.Flag) {
			if strings.HasPrefix(f.Name, name) {
				long = append(long, "--"+f.Name)
			}
		})
		switch {
		case len(long) > 1:
			return nil, Usagef("--%s is ambiguous; use one of %s", name, strings.Join(long, ", "))
		case len(long) == 1 && hasValue:
			out[i] = long[0] + "=" + value
		case len(long) == 1:
			out[i] = long[0]
		}
	}
	return out, nil
}
