package admin

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// silence is how long a tool waits before it prints what it is waiting for.
const silence = 3 * time.Second

// tell prints a line to standard error, unless the client has printed it before.
func (a *Client) tell(line string) {
	a.printMu.Lock()
	defer a.printMu.Unlock()
	if !a.told[line] {
		a.told[line] = true
		fmt.Fprintln(a.Err, line)
	}
}

// Tell prints a line to standard error, from any goroutine.
func (a *Client) Tell(format string, values ...any) { a.tell(fmt.Sprintf(format, values...)) }

func (a *Client) tellAfter(waitingSince time.Time, line string) {
	if time.Since(waitingSince) >= silence {
		a.tell(line)
	}
}

// Warn prints a warning that a command goes on without some part, with err as the reason. It does nothing if err is nil.
func (a *Client) Warn(what string, err error) {
	if err != nil {
		a.tell(fmt.Sprintf("Warning: %s: %v", what, err))
	}
}

// LeaveOut is Warn for a part that the user has asked for, so the run counts as incomplete.
func (a *Client) LeaveOut(what string, err error) {
	if err != nil {
		a.Warn(what, err)
		a.MarkIncomplete()
	}
}

func itemName[K comparable](key K) string { return command.Printable(fmt.Sprint(key)) }

// Failures returns an error that names every failed item, with one line for each cause. It is nil if none failed.
func (r Results[K, V]) Failures(noun string) error {
	names, causes := map[string][]string{}, map[string]error{}
	for key, result := range r {
		if result.Err != nil {
			text := result.Err.Error()
			names[text] = append(names[text], itemName(key))
			causes[text] = result.Err
		}
	}
	var lines []error
	for _, text := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[text])
		lines = append(lines, fmt.Errorf("%s %s: %w", noun, strings.Join(names[text], ", "), causes[text]))
	}
	return errors.Join(lines...)
}

// Err is Failures, but leaves the error of a sole item as it is: the user has named that item.
func (r Results[K, V]) Err(noun string) error {
	if len(r) == 1 {
		for _, result := range r {
			return result.Err
		}
	}
	return r.Failures(noun)
}

// Report is Err for a change whose successes standard output does not list. If only a part has succeeded, standard
// error names that part, as in "Deleted topic a, b.".
func (r Results[K, V]) Report(a *Client, done, noun string) error {
	var names []string
	for key, result := range r {
		if result.Err == nil {
			names = append(names, itemName(key))
		}
	}
	if len(names) > 0 && len(names) < len(r) {
		slices.Sort(names)
		a.tell(fmt.Sprintf("%s %s %s.", done, noun, strings.Join(names, ", ")))
	}
	return r.Err(noun)
}

// Classed puts the name of Kafka's exception in front of an error from a response. Automation looks for that name.
func Classed(err error) error {
	if e, ok := errors.AsType[Error](err); ok {
		return fmt.Errorf("%s: %w", Exception(e.Code), err)
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok && CauseOf(err) == LoginFailed {
		return fmt.Errorf("%s: %w", Exception(e.Code), err)
	}
	return err
}

// WithClass returns an error's text, with the name of Kafka's exception in front.
func WithClass(err error) string { return Classed(err).Error() }

// Fail prints an error to standard output after a prefix, as some of Kafka's tools do, and returns exit code 1.
// Standard error gets the error with the name of Kafka's exception.
func Fail(s *command.Streams, prefix string, err error) error {
	if s.JSON != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s%v\n", prefix, err)
	if errors.As(err, new(Error)) {
		fmt.Fprintln(s.Err, Classed(err))
	}
	return command.Exit(1)
}

// FailWithClass is Fail for a tool whose counterpart in Kafka prints the exception's name to standard output.
func FailWithClass(s *command.Streams, prefix string, err error) error {
	if s.JSON != nil {
		return err
	}
	return Fail(s, prefix, errors.New(WithClass(err)))
}

// WaitFor prints "Waiting for" and what after three seconds, unless the caller has called done by then.
func (a *Client) WaitFor(what string) (done func()) {
	return AfterSilence(func() { a.tell("Waiting for " + what + ".") })
}

// AfterSilence calls tell on another goroutine after three seconds, unless the caller has called done by then. If
// tell has begun, done waits until it returns.
func AfterSilence(tell func()) (done func()) {
	told := make(chan struct{})
	timer := time.AfterFunc(silence, func() {
		tell()
		close(told)
	})
	return func() {
		if !timer.Stop() {
			<-told
		}
	}
}
