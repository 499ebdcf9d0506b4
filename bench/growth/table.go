package main

import (
	"fmt"
	"strings"
)

// cost is what a row has taken.
type cost [4]float64

// The parts of a cost.
const (
	cpuSeconds = iota
	allocations
	allocatedBytes
	writtenBytes
)

// floors are the least that an operation, or a round of small changes, counts as. They are a few times what an idle node takes
// meanwhile.
var floors = cost{cpuSeconds: 0.005, allocations: 1000, allocatedBytes: 256 << 10, writtenBytes: 16 << 10}

// writeFloor replaces the floor of an operation's writes, because each node's metadata log now and then grows by 1 MiB of zeros.
const writeFloor = 512 << 10

func (c cost) plus(factor float64, other cost) cost {
	for i := range c {
		c[i] += factor * other[i]
	}
	return c
}

func lowest(a, b cost) cost {
	for i := range a {
		a[i] = min(a[i], b[i])
	}
	return a
}

// The limits on a row's ratios.
const (
	operationLimit = 15
	changeLimit    = 2
	// appendLimit is an operation's limit on allocated bytes. A short slice doubles, but a long one grows by a quarter, so
	// it allocates up to 2.5 times as much for each element.
	appendLimit = 25
	// openFilesLimit is for a row that has more files than a node keeps open.
	openFilesLimit = 50
)

// The kinds of rows that have a higher limit. An exception follows from Kafka's formats, and a weakness does not.
const exception, weakness = "Exception", "Weakness"

// rule is a row's name, and how it is judged.
type rule struct {
	name  string
	limit float64
	count int // of the repetitions in its cost
	// kind and why are set for a row with a higher limit.
	kind, why string
}

// row is a line of the table.
type row struct {
	rule
	dimension    string
	small, large cost
}

func (r row) ratio(part int) float64 {
	floor := floors[part]
	if part == writtenBytes && r.limit >= operationLimit {
		floor = writeFloor
	}
	return max(r.large[part], floor) / max(r.small[part], floor)
}

func (r row) isPastLimit() bool {
	bytesLimit := r.limit
	if r.limit == operationLimit {
		bytesLimit = appendLimit
	}
	return max(r.ratio(cpuSeconds), r.ratio(allocations), r.ratio(writtenBytes)) > r.limit || r.ratio(allocatedBytes) > bytesLimit
}

const lineFormat = "%-49s %5s %14s %15s %15s %15s  %s\n"

func printHeading() {
	fmt.Printf(lineFormat, "Costs at the larger size, and their ratios", "Limit", "CPU time, ms", "Allocations", "Allocated, kB", "Written, kB", "")
}

func printRows(d dimension, rows []row) {
	fmt.Printf("\n%s: %d and %d\n", d.name, d.size, factor*d.size)
	for _, r := range rows {
		cell := func(part int, scale float64) string {
			return fmt.Sprintf("%s %5.1fx", number(r.large[part]*scale/float64(r.count)), r.ratio(part))
		}
		verdict := strings.ToLower(r.kind)
		if r.isPastLimit() {
			verdict = "PAST THE LIMIT"
		}
		fmt.Printf(lineFormat, "  "+r.name, fmt.Sprint(r.limit),
			cell(cpuSeconds, 1e3), cell(allocations, 1), cell(allocatedBytes, 1e-3), cell(writtenBytes, 1e-3), verdict)
	}
}

func number(v float64) string {
	if v < 10 {
		return fmt.Sprintf("%.2f", max(v, 0))
	}
	return fmt.Sprintf("%.0f", v)
}

// printVerdict names the exceptions and the weaknesses, and fails if a row is past its limit.
func printVerdict(rows []row) error {
	var past []string
	fmt.Println()
	for _, r := range rows {
		if r.why != "" {
			fmt.Printf("%s: %s/%s. %s\n", r.kind, r.dimension, r.name, r.why)
		}
		if r.isPastLimit() {
			past = append(past, r.dimension+"/"+r.name)
		}
	}
	if len(past) > 0 {
		return fmt.Errorf("%d of %d rows are past their limits:\n  %s", len(past), len(rows), strings.Join(past, "\n  "))
	}
	fmt.Printf("All %d measured rows are within their limits.\n", len(rows))
	return nil
}
