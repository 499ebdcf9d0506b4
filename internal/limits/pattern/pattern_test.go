package pattern

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestOnlyCostlyExpressionsAreRefused(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprintf(`team%d\.orders\.events-v1`, i*7919%1000))
	}
	var classes, prefixes []string
	for i := range 2000 {
		classes = append(classes, fmt.Sprintf(`(^prod%d\.[a-zA-Z0-9._-]{1,249})`, i))
		prefixes = append(prefixes, fmt.Sprintf(`(^%dteam\..*)`, i))
	}
	for expression, want := range map[string]error{
		`orders-.*`:                         nil,
		`[\pL\d._-]{1,249}`:                 nil,
		strings.Join(names, "|"):            nil,
		strings.Repeat(`(?:.?){999}`, 1000): ErrTooLarge,
		strings.Repeat(`.?`, 16000):         nil,
		strings.Join(classes[:100], "|"):    nil,
		strings.Join(prefixes, "|"):         nil,
		strings.Join(classes[:200], "|"):    ErrTooLarge,
		strings.ReplaceAll(strings.Join(classes[:200], "|"), "{1,249}", "+"): nil,
		strings.Repeat(`\pL`, 4000):                    ErrTooLarge,
		"(?i)" + strings.Repeat(`[B-\x{1e942}]`, 2000): ErrTooLarge,
		"(?:" + strings.Repeat("ab", 1000) + "){999}":  ErrTooLarge,
	} {
		if _, err := Size(expression); !errors.Is(err, want) {
			t.Errorf("%.40s: %v, want %v", expression, err, want)
		}
	}
}
