package beside

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// figure is one measurement of each kind.
type figure struct {
	name, unit string
	values     [][]float64 // by kind
}

// table holds the figures of all kinds, in the order in which they were first measured.
type table struct {
	kinds   []*Kind
	figures []*figure
}

// Figures takes the numbers about one kind.
type Figures struct {
	table *table
	kind  int
	turns *turns
}

// Turn lets each other kind run until its next Turn, while this one's nodes stay idle. A program that
// calls it before each measurement spreads the machine's changes of speed over all kinds.
func (f *Figures) Turn() { f.turns.pass(f.kind) }

// Add notes a number, and says it at once on standard error. The numbers of one name are summarized
// by their median and range.
func (f *Figures) Add(name, unit string, value float64) {
	t := f.table
	fmt.Fprintf(os.Stderr, "  %-12s %-60s %10.2f %s\n", t.kinds[f.kind].Name, name, value, unit)
	i := slices.IndexFunc(t.figures, func(x *figure) bool { return x.name == name })
	if i < 0 {
		i, t.figures = len(t.figures), append(t.figures, &figure{name, unit, make([][]float64, len(t.kinds))})
	}
	t.figures[i].values[f.kind] = append(t.figures[i].values[f.kind], value)
}

// print writes a line for each figure: a column for each kind, and the ratio of the first to the last.
func (t *table) print() {
	fmt.Printf("%-66s", "")
	for _, k := range t.kinds {
		fmt.Printf(" %26s", k.Name)
	}
	fmt.Println()
	for _, x := range t.figures {
		fmt.Printf("%-66s", x.name)
		for _, values := range x.values {
			fmt.Printf(" %26s", summary(values))
		}
		fmt.Printf(" %-6s", x.unit)
		if first, last := x.values[0], x.values[len(x.values)-1]; len(x.values) > 1 && len(first) > 0 && len(last) > 0 && Median(last) != 0 {
			ratio := Median(first) / Median(last)
			fmt.Printf(" ratio %.3f", ratio)
		}
		fmt.Println()
	}
}

// summary gives the median of some numbers and, if there are several, their range.
func summary(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	text := func(v float64) string {
		if v >= 100 {
			return fmt.Sprintf("%.0f", v)
		}
		return strings.TrimSuffix(fmt.Sprintf("%.2f", v), ".00")
	}
	if len(values) == 1 {
		return text(values[0])
	}
	return fmt.Sprintf("%s (%s to %s)", text(Median(values)), text(slices.Min(values)), text(slices.Max(values)))
}

// Median is the middle one of some numbers, which it sorts.
func Median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
