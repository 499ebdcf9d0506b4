package pattern

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
)

const (
	// MaxSize bounds the instructions of a compiled expression, and so the compiler's memory to about 20 MiB.
	// It is twice the longest string of a request, so only counted repetitions can exceed it.
	MaxSize = 1 << 16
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
		return 0, fmt.Errorf("%w: it compiles to about %d instructions, and the limit is %d; write + or * in place of counted repetitions",
			ErrTooLarge, n, MaxSize)
	}
	return n, nil
}

// instructions cannot overflow, because the parser limits nested repetitions to 1,000 in all.
func instructions(re *syntax.Regexp) int {
	if re.Op == syntax.OpLiteral {
		return len(re.Rune)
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
