package command

import (
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ottla-io/ottla/internal/moment"
)

// Moment returns the time of a flag, which may be written as a duration before now. It is never before 1970, because
// requests give negative times other meanings.
func Moment(cmd *cobra.Command, flag string, now time.Time) (time.Time, error) {
	text := Text(cmd, flag)
	at, isTime := moment.Parse(text, now)
	if !isTime {
		return at, Usagef("--%s: value '%s' is invalid; use a duration ago such as 15m or 2d, a time with its zone such as 2027-01-31T14:00Z, "+
			"a date in UTC, or Unix time in milliseconds, with 13 digits", flag, text)
	}
	return time.UnixMilli(max(at.UnixMilli(), 0)), nil
}

// DurationFlag is the method Duration of a flag set, with the spellings of moment.ParseDuration.
func DurationFlag(flags *pflag.FlagSet, name string, value time.Duration, usage string) {
	DurationVar(flags, new(time.Duration), name, value, usage)
}

// DurationVar is DurationFlag for a variable.
func DurationVar(flags *pflag.FlagSet, target *time.Duration, name string, value time.Duration, usage string) {
	*target = value
	flags.Var((*durationValue)(target), name, usage)
}

// durationValue has the type and the text that GetDuration expects.
type durationValue time.Duration

func (d *durationValue) Type() string   { return "duration" }
func (d *durationValue) String() string { return time.Duration(*d).String() }

func (d *durationValue) Set(text string) error {
	value, err := moment.ParseDuration(text)
	*d = durationValue(value)
	return err
}
