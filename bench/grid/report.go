package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// typical returns the median of one operation's cells, by their means.
func typical(cells []cell) cell {
	slices.SortFunc(cells, func(a, b cell) int { return int(a.Mean - b.Mean) })
	return cells[len(cells)/2]
}

func milliseconds(d time.Duration) string {
	if d < 10*time.Millisecond {
		return fmt.Sprintf("%.1f", 1000*d.Seconds())
	}
	return fmt.Sprint(d.Milliseconds())
}

func (c cell) String() string {
	if c.failed() {
		return "fails after " + milliseconds(c.Slowest)
	}
	if c.Attempts == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s)", milliseconds(c.Mean), milliseconds(c.Slowest))
}

// loadRate returns how many logins or fetches of the trouble's load were served each second, while the cells
// were measured. The load's clients come back at once, so the faster system has more of them to serve.
func loadRate(cells ...cell) float64 {
	var served int64
	var total time.Duration
	for _, c := range cells {
		if c.Name != "onset" && c.Name != "recovery" { // which the load does not span
			served += c.Served
			total += c.Mean * time.Duration(c.Attempts)
		}
	}
	return float64(served) / max(total, time.Millisecond).Seconds()
}

// print writes a line for each cell, with its flags. The failures and signs follow.
func (r *row) print(builds []*build, accepted acceptedList) {
	hasLoad := loadRate(r.This[0]...) > 0
	fmt.Printf("   %-22s", "ms: mean (slowest)")
	for _, b := range builds {
		fmt.Printf(" %18s", b.name)
		if hasLoad {
			fmt.Printf(" %8s", "load/s")
		}
	}
	fmt.Println()
	var details []string
	flags := r.flags()
	for _, first := range r.This[0] {
		fmt.Printf("   %-22s", first.Name)
		for i, b := range builds {
			c := typical(named(first.Name, [][][]cell{r.This, r.Other}[i]))
			fmt.Printf(" %18s", c)
			if hasLoad {
				fmt.Printf(" %8.0f", loadRate(c))
			}
			if texts := slices.Concat(c.Findings, c.Warnings); c.failed() || len(texts) > 0 {
				details = append(details, fmt.Sprintf("%s on %s: %s%s", c.Name, b.name, c.Failure, strings.Join(texts, " · ")))
			}
		}
		for _, f := range flags {
			if reason := accepted.reasonFor(f); f.cell == first.Name && reason != "" {
				fmt.Printf("  accepted: %s (%s)", f.how, reason)
			} else if f.cell == first.Name {
				fmt.Printf("  FLAG: %s", f.how)
			}
		}
		fmt.Println()
	}
	for i, b := range builds {
		if hasLoad {
			fmt.Printf("     logins or fetches of the load per second, on %s: %.0f\n", b.name, loadRate([][][]cell{r.This, r.Other}[i][0]...))
		}
	}
	for _, line := range details {
		fmt.Println("     " + line)
	}
}

// save keeps the row for a picture, which may have rows of several runs.
func (r *row) save(dir string) error {
	if dir == "" {
		return nil
	}
	data, err := json.Marshal(r)
	return errors.Join(err, os.WriteFile(filepath.Join(dir, r.Name+".json"), data, 0o644))
}

// The picture's measures, in pixels.
const (
	labelWidth, headerHeight = 150, 130
	cellWidth, cellHeight    = 52, 20
)

// drawPicture draws the saved rows, with a column for each trouble.
func drawPicture(file, dir string) error {
	var body strings.Builder
	columns := 0
	ops := slices.DeleteFunc(slices.Clone(operations), func(o operation) bool { return o.phase == remains })
	for i, o := range ops {
		fmt.Fprintf(&body, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", labelWidth-8, headerHeight+i*cellHeight+14, o.name)
	}
	for _, t := range troubles {
		data, err := os.ReadFile(filepath.Join(dir, t.name+".json"))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		var r row
		if err := errors.Join(err, json.Unmarshal(data, &r)); err != nil {
			return fmt.Errorf("read the row %s: %w", t.name, err)
		}
		x := labelWidth + columns*cellWidth
		columns++
		fmt.Fprintf(&body, `<text transform="translate(%d %d) rotate(-45)">%s</text>`+"\n", x+cellWidth/2, headerHeight-6, t.name)
		for i, o := range ops {
			label, color := shade(named(o.name, r.This), named(o.name, r.Other))
			y := headerHeight + i*cellHeight
			fmt.Fprintf(&body, `<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/><text x="%d" y="%d" text-anchor="middle">%s</text>`+"\n",
				x, y, cellWidth-1, cellHeight-1, color, x+cellWidth/2, y+14, label)
		}
	}
	const title = "Ottla's mean time as a share of Kafka's (lower is better)"
	svg := fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12" fill="#1f2328" role="img">
<title>%s</title><rect width="100%%" height="100%%" fill="#fff"/><text x="16" y="24" font-size="14" font-weight="bold">%[3]s</text>
%s</svg>
`, labelWidth+(max(columns, 6)+1)*cellWidth, headerHeight+(len(ops)+1)*cellHeight, title, body.String())
	return os.WriteFile(file, []byte(svg), 0o644)
}

// shade returns the text and the colour of a cell in the picture.
func shade(this, other []cell) (label, color string) {
	const (
		ahead  = "#b6d7f2"
		level  = "#eef0f2"
		behind = "#f6b98a"
	)
	if len(this) == 0 || len(other) == 0 {
		return "", "#fff"
	}
	a, b := typical(this), typical(other)
	switch {
	case a.failed() && b.failed():
		return "neither", level
	case a.failed():
		return "fails", behind
	case b.failed():
		return "alone", ahead
	}
	share := float64(a.Mean) / float64(b.Mean)
	label = fmt.Sprintf("%.0f%%", max(100*share, 1))
	switch {
	case share > 1.1:
		return label, behind
	case share < 0.9:
		return label, ahead
	}
	return label, level
}
