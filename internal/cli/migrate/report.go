package migrate

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

type severity int

const (
	block severity = iota
	warn
	change
)

var labels = [...]string{block: "BLOCK", warn: "WARN", change: "CHANGE"}

// report holds the findings by severity. Everything that the check prints passes through add.
type report struct{ findings [len(labels)][]string }

func (r *report) add(s severity, format string, args ...any) {
	if text := redact(fmt.Sprintf(format, args...)); !slices.Contains(r.findings[s], text) {
		r.findings[s] = append(r.findings[s], text)
	}
}

// addList adds one finding for all names, if there are any.
func (r *report) addList(s severity, text string, names []string) {
	const shown = 5
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > 0 {
		r.add(s, "%s: %s", text, plural.List(names, shown))
	}
}

// refuse adds each of the joined errors with which the server would refuse to start.
func (r *report) refuse(err error) {
	joined, isJoined := err.(interface{ Unwrap() []error })
	switch {
	case err == nil:
	case isJoined && err.Error() == errors.Join(joined.Unwrap()...).Error():
		for _, err := range joined.Unwrap() {
			r.refuse(err)
		}
	case unknownKey.MatchString(err.Error()): // a hint beside other errors
		r.add(change, "%v", err)
	default:
		r.add(block, "%s", withoutValue(err))
	}
}

func (r *report) print(w io.Writer) (blocked bool) {
	for s, texts := range r.findings {
		for _, text := range texts {
			fmt.Fprintf(w, "%-6s  %s\n", labels[s], text)
		}
	}
	verdict := "Nothing blocks the migration of this node."
	if blocked = len(r.findings[block]) > 0; blocked {
		verdict = "The migration of this node is blocked."
	}
	fmt.Fprintf(w, "\n%s Blockers: %d, warnings: %d, changes: %d.\n", verdict, len(r.findings[block]), len(r.findings[warn]), len(r.findings[change]))
	return blocked
}

const hidden = "[hidden]"

var (
	unknownKey  = regexp.MustCompile(`knows no setting "(?:[^"\\]|\\.)*"`)
	settingName = regexp.MustCompile(`setting "[a-z][a-z0-9]*(\.[\w-]+)+"$`)
	assignment  = regexp.MustCompile(`(?i)((?:password|passphrase|secret|token|\.key|jaas\.config)\s*=).*`)
	urlSecret   = regexp.MustCompile(`(://)[^/\s]*@|(://[^\s?]*\?)[^\s"]+`)
)

// withoutValue leaves an invalid value out of its error: it may come from a secret store.
func withoutValue(err error) string {
	if e, ok := errors.AsType[*config.ValueError](err); ok {
		return strings.Replace(err.Error(), e.Error(), (&config.ValueError{Name: e.Name, Value: hidden, Problem: e.Problem}).Error(), 1)
	}
	return err.Error()
}

// redact makes one line of text, without the secrets that a mistake can put into a message. A
// missing backslash turns the lines of a private key into keys, and a stray one appends the next
// line to a value.
func redact(text string) string {
	text = strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
	text = unknownKey.ReplaceAllStringFunc(text, func(match string) string {
		if settingName.MatchString(match) {
			return match
		}
		return "knows no setting " + hidden
	})
	return assignment.ReplaceAllString(urlSecret.ReplaceAllString(text, "${1}${2}"+hidden), "${1}"+hidden)
}
