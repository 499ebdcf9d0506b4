package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
)

// Streams are where one run reads and writes.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	// JSON is set while a tool runs with the --json of OfferJSON.
	JSON *Document
	// AsKafka says that the tool was called by the name of Kafka's script, and then keeps to its letter where
	// ottla's own name allows more: --bootstrap-server is required, --help goes to standard error with exit code 1.
	AsKafka bool
	// Helped says that help was asked for, and shown unless it was for a subcommand that is not there.
	Helped    bool
	HelpError error // about that subcommand
	// RunTool runs another tool in this process, and returns all that it has printed and its exit code.
	RunTool func(ctx context.Context, args ...string) (output string, code int)

	isIncomplete atomic.Bool
}

// MarkIncomplete records that the tool has reported a part of its job as not done, and goes on. The run then exits
// with 1 even if the tool returns no error, unless it only reads and has the name of Kafka's script.
func (s *Streams) MarkIncomplete() { s.isIncomplete.Store(true) }

// IsIncomplete reports whether MarkIncomplete was called.
func (s *Streams) IsIncomplete() bool { return s.isIncomplete.Load() }

// AreJoined reports whether standard output and standard error go to the same terminal, pipe or file.
func (s *Streams) AreJoined() bool {
	out, isOutFile := FileOf(s.Out)
	errs, isErrFile := s.Err.(*os.File)
	if !isOutFile || !isErrFile {
		return false
	}
	a, _ := out.Stat()
	b, _ := errs.Stat()
	return os.SameFile(a, b) // false after a failure
}

// exitError ends a tool with a code after it has said what there was to say.
type exitError struct{ code int }

func (e exitError) Error() string { return fmt.Sprintf("exit %d", e.code) }

// usageError is a mistake in the arguments: it is printed above the tool's usage.
type usageError struct{ text string }

func (e usageError) Error() string { return e.text }

// asUsage makes a usageError of an error that is none.
func asUsage(err error) error {
	if err == nil || IsUsage(err) {
		return err
	}
	return usageError{err.Error()}
}

// Usage is the usageError of a text.
func Usage(text string) error { return usageError{text} }

// Usagef is the usageError of a formatted text.
func Usagef(format string, a ...any) error { return usageError{fmt.Sprintf(format, a...)} }

// IsUsage says whether an error is a mistake in the arguments.
func IsUsage(err error) bool { return errors.As(err, new(usageError)) }

// Exit is the exitError of a code.
func Exit(code int) error { return exitError{code} }

// UnknownCommand names the commands that may have been meant.
func UnknownCommand(root *cobra.Command, name string) error {
	for _, c := range root.Commands() {
		if slices.Contains(c.SuggestFor, name) {
			return Usagef("unknown command %q (did you mean %s?)", name, c.Name())
		}
	}
	if like := root.SuggestionsFor(name); len(like) > 0 {
		return Usagef("unknown command %q (did you mean %s?)", name, strings.Join(like, " or "))
	}
	return Usagef("unknown command %q", name)
}

// Report prints what went wrong, if anything did, and chooses the exit code.
func Report(s *Streams, cmd *cobra.Command, err error) int {
	var ended exitError
	var mistake usageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &ended):
		return ended.code
	case errors.As(err, &mistake):
		reportUsage(s, cmd, mistake)
	default:
		fmt.Fprintln(s.Err, err)
	}
	if code, err := strconv.Atoi(cmd.Annotations[ErrorCodeKey]); err == nil {
		return code
	}
	return 1
}

// reportUsage prints the whole usage only under the name of Kafka's script. It would push the mistake off the screen.
func reportUsage(s *Streams, cmd *cobra.Command, mistake usageError) {
	usage := fmt.Sprintf("Usage: %s\nRun %s --help for the flags.\n", cmd.UseLine(), cmd.CommandPath())
	if s.AsKafka {
		usage = cmd.UsageString()
	}
	switch DialectOf(cmd) {
	case plainCobra:
		fmt.Fprintf(s.Err, "%s: %s; see %s --help\n", cmd.CommandPath(), mistake.text, cmd.CommandPath())
	case Argparse4j:
		fmt.Fprintf(s.Err, "%s%s: error: %s\n", usage, KafkaName(cmd), mistake.text)
	case JoptSimple:
		fmt.Fprintf(s.Err, "%s\n%s", strings.TrimRight(mistake.text, "\n"), usage)
	}
}

// IsTerminal says whether a stream is a character device.
func IsTerminal(stream any) bool {
	f, ok := FileOf(stream)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
