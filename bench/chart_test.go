package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "draw docs/performance.svg again")

const chartFile = "../docs/performance.svg"

// panels are the chart's parts: a row of the manual's first table, and its title.
var panels = []struct{ row, title string }{
	{"Large writes, MB/s", "Large writes, MB/s (more is better)"},
	{"Small records: p99, ms", "Small records: p99 latency, ms"},
	{"Small records: CPU time per record, ms", "Small records: CPU time per record, ms"},
	{"RSS of the three nodes after large writes, MB", "Memory of the three nodes, MB"},
	{"Longest write when the leader is killed, s", "Pause when a leader is killed, s"},
	{"From that node's start until it is in sync, s", "A restarted node is in sync, s"},
}

// bars are the table's first columns.
var bars = []struct{ name, color string }{{"Ottla, fsyncs", "#0b62a4"}, {"Kafka, fsyncs", "#6e7781"}, {"Kafka, none", "#afb8c1"}}

func TestTheChartShowsTheFirstTable(t *testing.T) {
	page := read(t, manual)
	var svg strings.Builder
	release := regexp.MustCompile(`Measured on ([\d.]+)`).FindStringSubmatch(page)[1]
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="700" height="330" viewBox="0 0 700 330" font-family="sans-serif" font-size="13" fill="#1f2328" role="img">
<title>%s</title>
<rect width="700" height="330" fill="#fff"/>
<text x="16" y="26" font-size="15" font-weight="bold">%[1]s</text>
`, "Three nodes with TLS: Ottla "+release+" beside Kafka 4.4.0")
	for i, p := range panels {
		_, row, isThere := strings.Cut(page, "\n| "+p.row+" | ")
		if !isThere {
			t.Fatalf("%s has no row %q", manual, p.row)
		}
		svg.WriteString(drawPanel(t, 16+i%2*346, 56+i/2*92, p.title, strings.Split(row, " | ")))
	}
	svg.WriteString("</svg>\n")
	if *update {
		if err := os.WriteFile(chartFile, []byte(svg.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, chartFile) != svg.String() {
		t.Error("the chart differs from the table; run go test ./bench -update")
	}
}

// drawPanel draws the cells' medians, and writes their ranges too. The largest gets the full width.
func drawPanel(t *testing.T, x, y int, title string, cells []string) string {
	t.Helper()
	const nameWidth, fullWidth = 92, 88
	const lineHeight = 20
	var values []float64
	for _, cell := range cells[:len(bars)] {
		median, _, _ := strings.Cut(cell, " ")
		value, err := strconv.ParseFloat(strings.ReplaceAll(median, ",", ""), 64)
		if err != nil {
			t.Fatalf("%s: %v", title, err)
		}
		values = append(values, value)
	}
	var svg strings.Builder
	fmt.Fprintf(&svg, `<text x="%d" y="%d" font-weight="bold">%s</text>`+"\n", x, y, title)
	for i, bar := range bars {
		line, width := y+(i+1)*lineHeight, max(int(fullWidth*values[i]/slices.Max(values)), 1)
		fmt.Fprintf(&svg, `<text x="%d" y="%d">%s</text><rect x="%d" y="%d" width="%d" height="15" fill="%s"/><text x="%d" y="%[2]d">%[9]s</text>`+"\n",
			x, line, bar.name, x+nameWidth, line-12, width, bar.color, x+nameWidth+width+5, cells[i])
	}
	return svg.String()
}
