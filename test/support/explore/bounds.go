package explore

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

var (
	large     = flag.Bool("large", false, "explore the large bounds of testdata/bounds.txt instead of the small ones")
	ownBounds = flag.String("bounds", "", "explore these bounds instead, such as 'epochs=2,late=1 epochs=3'")
	maxStates = flag.Int("states", 50_000_000, "fail a bound that has more states, before it fills the memory")
)

// Bound limits the histories of a model. It is a list of NAME=NUMBER, with commas between.
type Bound string

// ForEachBound runs a subtest for each bound that the flags select. A line of the package's testdata/bounds.txt
// has "small" or "large", a name and a Bound.
func ForEachBound(t *testing.T, test func(*testing.T, Bound)) {
	run := func(name, bound string) { t.Run(name, func(t *testing.T) { test(t, Bound(bound)) }) }
	if *ownBounds != "" {
		for bound := range strings.FieldsSeq(*ownBounds) {
			run(bound, bound)
		}
		return
	}
	text, err := os.ReadFile("testdata/bounds.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case len(words) != 3 || words[0] != "small" && words[0] != "large":
			t.Fatalf("testdata/bounds.txt: write small or large, a name and a bound, instead of %q", line)
		case (words[0] == "large") == *large:
			run(words[1], words[2])
		}
	}
}

// Parse sets the limits that the bound names, and leaves the others as they are.
func (b Bound) Parse(t *testing.T, limits map[string]*int8) {
	for pair := range strings.SplitSeq(string(b), ",") {
		name, value, _ := strings.Cut(pair, "=")
		n, err := strconv.ParseUint(value, 10, 7)
		if err != nil || limits[name] == nil {
			t.Fatalf("%q is no limit of this model; testdata/bounds.txt lists them", pair)
		}
		*limits[name] = int8(n)
	}
}

// Check visits every state. broken returns the harm in a state, or "". The first harm fails the test, with a
// shortest history that leads to it.
func (x *Search[S, T]) Check(t *testing.T, broken func(S) string) {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	if failure := x.firstFailure(broken); failure != "" {
		t.Fatal(failure)
	}
	t.Logf("%d states", x.Len())
}

func (x *Search[S, T]) firstFailure(broken func(S) string) string {
	for number, state := range x.States {
		if harm := broken(state); harm != "" {
			var history strings.Builder
			steps := 0
			for step, after := range x.History(number) {
				steps++
				fmt.Fprintf(&history, "%2d. %-52v %v\n", steps, step, after)
			}
			return fmt.Sprintf("%s. A shortest history has %d steps, found after %d states:\n%s", harm, steps, number, &history)
		}
		if x.Len() > *maxStates {
			return fmt.Sprintf("inconclusive: the bound has more than %d states", *maxStates)
		}
	}
	return ""
}
