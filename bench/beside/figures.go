package beside

import (
	"fmt"
	"os"
	"slices"
)

// figure is one number about each kind.
type figure struct {
	name, unit string
	limit      float64 // of ours / Kafka's, where less is better; 0: none
	values     []float64
}

// Figures are numbers about one kind after the other, in the order in which they were first measured.
type Figures []*figure

// Add notes a number, and says it at once on standard error. limit is the largest ratio of the first kind's to the second's, 0 for none.
func (f *Figures) Add(name, unit string, limit, value float64) {
	fmt.Fprintf(os.Stderr, "  %-60s %10.2f %s\n", name, value, unit)
	for _, x := range *f {
		if x.name == name {
			x.values = append(x.values, value)
			return
		}
	}
	*f = append(*f, &figure{name, unit, limit, []float64{value}})
}

// AddAtMost notes a number whose target is absolute, and names the target beside it.
func (f *Figures) AddAtMost(name, unit string, target, value float64) {
	f.Add(fmt.Sprintf("%s (target %g)", name, target), unit, 0, value)
}

// Print writes a line for each number: one column a kind, the ratio, and whether the limit was reached.
func (f *Figures) Print() {
	for _, x := range *f {
		fmt.Printf("%-60s", x.name)
		for _, v := range x.values {
			fmt.Printf(" %10.2f", v)
		}
		fmt.Printf(" %-6s", x.unit)
		if len(x.values) == 2 && x.values[1] != 0 {
			ratio := x.values[0] / x.values[1]
			fmt.Printf(" ratio %.3f", ratio)
			switch {
			case x.limit > 0 && ratio <= x.limit:
				fmt.Printf(" (limit %.2f reached)", x.limit)
			case x.limit > 0:
				fmt.Printf(" (limit %.2f MISSED)", x.limit)
			}
		}
		fmt.Println()
	}
}

// Median is the middle one of some numbers, which it sorts.
func Median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
