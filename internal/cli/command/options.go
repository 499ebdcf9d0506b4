package command

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// optionalValue marks a flag whose value may be left out: --compression-codec, --compression-codec zstd.
const optionalValue = "optional-value"

// NormaliseJopt turns the arguments of a tool whose Kafka counterpart reads them with jopt-simple into what pflag
// reads the same way: -topic becomes --topic, an optional value is tied to its flag. A flag of one value that
// comes twice is an error, as there. Nothing behind -- is touched.
func NormaliseJopt(flags *pflag.FlagSet, args []string) ([]string, error) {
	out := make([]string, 0, len(args))
	seen := map[string]bool{}
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			return append(out, args[i:]...), nil
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		flag := flags.Lookup(name)
		if !strings.HasPrefix(arg, "-") || flag == nil || name == "" {
			if strings.HasPrefix(arg, "-") && len(name) > 1 && flag == nil && name != "help" {
				return nil, unknownFlag("--" + name)
			}
			out = append(out, arg)
			continue
		}
		if flag.Value.Type() != "bool" && !Repeats(flag) {
			if seen[name] {
				return nil, Usagef("--%s is given more than once", name)
			}
			seen[name] = true
		}
		arg = "--" + name
		switch {
		case hasValue:
			arg += "=" + value
		case flag.Value.Type() == "bool":
		case len(flag.Annotations[optionalValue]) > 0:
			if i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") {
				i++
				arg += "=" + args[i]
			}
		default:
			if i+1 == len(args) {
				return nil, Usagef("--%s needs a value", name)
			}
			i++
			arg += "=" + args[i]
		}
		out = append(out, arg)
	}
	return out, nil
}

// flagError is pflag's error in the words of the dialect.
func flagError(d Dialect, err error) error {
	var unknown *pflag.NotExistError
	var noValue *pflag.ValueRequiredError
	var badValue *pflag.InvalidValueError
	switch {
	case errors.Is(err, errSecondValue) && errors.As(err, &badValue):
		return secondValueError(badValue.GetFlag())
	case d == plainCobra:
		return Usage(err.Error())
	case errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() != "":
		return unknownFlag("-" + unknown.GetSpecifiedShortnames())
	case errors.As(err, &unknown):
		return unknownFlag("--" + unknown.GetSpecifiedName())
	case errors.As(err, &noValue):
		return Usagef("--%s needs a value", noValue.GetFlag().Name)
	case errors.As(err, &badValue):
		return Usagef("--%s: value '%s' is invalid", badValue.GetFlag().Name, badValue.GetValue())
	}
	return Usage(err.Error())
}

func unknownFlag(flag string) error { return Usage("unknown flag " + flag) }

// Given says whether a flag was on the command line.
// A switch that is turned off, as in --execute=false, counts as not given.
func Given(cmd *cobra.Command, name string) bool {
	f := cmd.Flags().Lookup(name)
	return f != nil && f.Changed && (f.Value.Type() != "bool" || f.Value.String() != "false")
}

// Text is the value of a flag, empty or its default where it was not given.
func Text(cmd *cobra.Command, name string) string {
	value, _ := cmd.Flags().GetString(name)
	return value
}

// Texts are the values of a flag that may be repeated.
func Texts(cmd *cobra.Command, name string) []string {
	values, _ := cmd.Flags().GetStringArray(name)
	return values
}

// GivenOf are those of some flags that were on the command line.
func GivenOf(cmd *cobra.Command, names ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !Given(cmd, name) })
}

// Require is the error for the first flag of names that was not given, in Kafka's words.
func Require(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if !Given(cmd, name) {
			return Usagef("--%s is required", name)
		}
	}
	return nil
}

// RefuseTogether is the error for the first flag of others that was given beside used, in Kafka's words.
func RefuseTogether(cmd *cobra.Command, used string, others ...string) error {
	if !Given(cmd, used) {
		return nil
	}
	for _, other := range others {
		if Given(cmd, other) {
			return Usagef("--%s cannot be combined with --%s", used, other)
		}
	}
	return nil
}

// Exclude is RefuseTogether for several rules, in their order: each a flag, and those that it refuses.
func Exclude(cmd *cobra.Command, rules [][]string) error {
	for _, rule := range rules {
		if err := RefuseTogether(cmd, rule[0], rule[1:]...); err != nil {
			return err
		}
	}
	return nil
}

// Int32 is the number of a flag that Kafka's tool converts late.
func Int32(cmd *cobra.Command, name string) (int32, error) {
	n, err := number(cmd, name, 32)
	return int32(n), err
}

// Int64 is Int32 for large numbers.
func Int64(cmd *cobra.Command, name string) (int64, error) { return number(cmd, name, 64) }

func number(cmd *cobra.Command, name string, bits int) (int64, error) {
	value := Text(cmd, name)
	n, err := strconv.ParseInt(value, 10, bits)
	if err != nil {
		return 0, fmt.Errorf("--%s: value '%s' is invalid; use a %d-bit integer", name, value, bits)
	}
	return n, nil
}

// VersionFlag adds --version to a tool whose Kafka counterpart has it: given, it is all that the tool looks at.
func VersionFlag(s *Streams, cmd *cobra.Command) {
	cmd.Flags().Bool("version", false, "print the Kafka version that this tool implements, and exit")
	DeclareFlags(cmd, Prints, "version")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if v, _ := cmd.Flags().GetBool("version"); v {
			fmt.Fprintln(s.Out, KafkaVersion)
			return nil
		}
		return run(cmd, args)
	}
}

// Optional lets a flag stand without its value.
func Optional(cmd *cobra.Command, name, without string) {
	flag := cmd.Flags().Lookup(name)
	flag.NoOptDefVal = without
	_ = cmd.Flags().SetAnnotation(name, optionalValue, []string{"true"})
}

// List is the value of a flag that names several things, separated by commas.
func List(cmd *cobra.Command, name string) []string {
	return slices.DeleteFunc(strings.Split(Text(cmd, name), ","), func(s string) bool { return s == "" })
}
