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

// A flag repeats if its type is a list, or if its command declares that. Of any other flag, pflag would keep only the last value.

const repeatsKey = "repeats"

// DeclareRepeats is for a flag that is no list, but counts each time that it is given.
func DeclareRepeats(cmd *cobra.Command, name string) { annotateFlag(cmd, name, repeatsKey, "true") }

// Repeats reports whether a flag may be given several times, with different values.
func Repeats(f *pflag.Flag) bool {
	return f.Value.Type() == "stringArray" || f.Value.Type() == "stringSlice" || len(f.Annotations[repeatsKey]) > 0
}

// guardValue makes a flag refuse the input of which pflag would use only a part.
func guardValue(f *pflag.Flag) {
	switch f.Value.(type) {
	case *singleValue, lineValue: // several commands share the flag
		return
	}
	if f.Value.Type() == "stringSlice" {
		f.Value = lineValue{f.Value}
	} else if !Repeats(f) {
		f.Value = &singleValue{Value: f.Value}
	}
}

var errSecondValue = errors.New("the flag already has another value")

// singleValue refuses a second value, unless that means the same as the first, as 60s and 1m do.
type singleValue struct {
	pflag.Value
	isSet bool
}

func (v *singleValue) Set(text string) error {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strings.HasPrefix(v.Type(), "int") {
		text = strconv.FormatInt(n, 10) // pflag would read --id 010 as 8
	}
	first := v.String()
	if err := v.Value.Set(text); err != nil {
		return err
	}
	if v.isSet && v.String() != first {
		return errSecondValue
	}
	v.isSet = true
	return nil
}

// secondValueError shows neither value, because one may be a secret.
func secondValueError(f *pflag.Flag) error {
	advice := "give it once"
	if slices.Contains([]string{"regex", "pattern", "regular expression"}, valueName(f)) {
		advice += ", and join the patterns with |"
	}
	return Usagef("--%s is given twice, with different values; %s", f.Name, advice)
}

// lineValue is a list with commas, of which pflag reads only the first line.
type lineValue struct{ pflag.Value }

func (v lineValue) Set(text string) error {
	if strings.Contains(strings.Trim(text, "\r\n"), "\n") {
		return errors.New("it has several lines; separate the items with commas")
	}
	return v.Value.Set(text)
}

// KeyValues reads key=value arguments; a missing value is empty. PutSetting decides about a key with two values.
func KeyValues(cmd *cobra.Command, args []string) (map[string]string, error) {
	values := make(map[string]string, len(args))
	for _, a := range args {
		key, value, _ := strings.Cut(a, "=")
		if err := PutSetting(cmd, values, key, value); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// PutOnce adds a setting to a map, and fails if the map has another value for it.
func PutOnce[V comparable](values map[string]V, key string, value V) error {
	if earlier, isRepeated := values[key]; isRepeated && earlier != value {
		return fmt.Errorf("setting %.80q is given twice, with different values; keep one", key)
	}
	values[key] = value
	return nil
}

// asKafkaKey annotates a command that runs under the name of Kafka's script.
const asKafkaKey = "as-kafka"

// PutSetting is PutOnce for a setting of which Kafka's tool takes the last value. Wrappers of Kafka's scripts give their
// defaults first, so under those names the last value counts, with a warning.
func PutSetting[V comparable](cmd *cobra.Command, values map[string]V, key string, value V) error {
	err := PutOnce(values, key, value)
	if err == nil || cmd.Annotations[asKafkaKey] == "" {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Warning: setting %.80q is given twice, and its last value counts.\n", key)
	values[key] = value
	return nil
}

// noStrayArguments is for the tools that take only flags. Kafka's ignore other arguments, as b in --topic a b, and
// scripts have such arguments, so under the names of Kafka's scripts this only warns.
func noStrayArguments(s *Streams) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		args = slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a == "" }) // as from an empty variable
		if len(args) == 0 {
			return nil
		}
		shown, _, _ := strings.Cut(args[0], "=") // a setting's value may be a secret
		if s.AsKafka {
			fmt.Fprintf(s.Err, "Warning: the argument %q belongs to no flag, and is ignored.\n", shown)
			return nil
		}
		return Usagef("the argument %q belongs to no flag; repeat the flag, quote a value with spaces, or remove the argument", shown)
	}
}
