package pattern

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
)

const (
	// MaxSize bounds the instructions of a compiled expression. A match can run each of them for each
	// character of a name.
	MaxSize = 5000
	// Few instructions of a literal run at a time, so this many of its characters count as one. That
	// leaves room for a list of a thousand names.
	literalRunesPerInstruction = 16
	// maxWideClasses bounds the classes that cost kilobytes or milliseconds just to parse.
	maxWideClasses = 100
)

// ErrTooLarge is the cause of the error for a valid expression above a limit.
var ErrTooLarge = errors.New("the expression is too large")

// wideClass matches a Unicode class, or the end of a range beyond ASCII.
var wideClass = regexp.MustCompile(`\\[pP]|-(\\x\{|[^\x00-\x7f])`)

// Size estimates the instructions that an RE2 expression compiles to. It fails if the expression is
// invalid or too large.
func Size(expression string) (int, error) {
	if len(wideClass.FindAllStringIndex(expression, maxWideClasses+1)) > maxWideClasses {
		return 0, fmt.Errorf("%w: it has more than %d Unicode classes and ranges", ErrTooLarge, maxWideClasses)
	}
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return 0, err
	}
	n := instructions(tree)
	if n > MaxSize {
		return 0, fmt.Errorf("%w: it compiles to about %d instructions, and the limit is %d", ErrTooLarge, n, MaxSize)
	}
	return n, nil
}

// instructions cannot overflow, because the parser limits nested repetitions to 1,000 in all.
func instructions(re *syntax.Regexp) int {
	if re.Op == syntax.OpLiteral {
		return 1 + len(re.Rune)/literalRunesPerInstruction
	}
	n := 1
	if re.Op == syntax.OpConcat {
		n = 0
	}
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}
