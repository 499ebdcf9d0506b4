package main

import (
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// A time is clearly longer than another if it exceeds that by the factor and then by the margin. The
// margins are above what the scheduler of a small machine adds to a mean, and to a single attempt.
const (
	factor        = 1.5
	meanMargin    = time.Millisecond
	slowestMargin = 100 * time.Millisecond
)

// cell is what one operation did in one trial.
type cell struct {
	Name          string
	Mean, Slowest time.Duration
	Attempts      int    // that were timed
	Failure       string `json:",omitempty"`
	TimedOut      bool   `json:",omitempty"` // the failure is only the end of the grid's patience
	Served        int64  `json:",omitempty"` // logins or fetches of the trouble's load meanwhile
	// Findings are kinds of what a tool has reported, and Warnings kinds of what the nodes have logged.
	Findings, Warnings []string `json:",omitempty"`
}

func (c cell) failed() bool { return c.Failure != "" }

// row has the cells of each trial of both builds. A later trial may have only some of them.
type row struct {
	Name          string
	IsBesideKafka bool
	This, Other   [][]cell
}

// named returns one operation's cells in some trials.
func named(name string, trials [][]cell) []cell {
	return slices.DeleteFunc(slices.Concat(trials...), func(c cell) bool { return c.Name != name })
}

// worse is one way in which a cell is worse than the other build's.
type worse struct{ row, cell, how string }

func (w worse) String() string { return w.row + " | " + w.cell + " | " + w.how }

// flags returns what is worse by all trials so far. A further trial can only remove a cell from the result.
func (r *row) flags() (all []worse) {
	if len(r.Other) == 0 {
		return nil
	}
	for _, first := range r.This[0] {
		this, other := named(first.Name, r.This), named(first.Name, r.Other)
		ways := compareOutcomes(this, other)
		if !r.IsBesideKafka { // which has other words, and no findings of its own
			ways = append(ways, compareSigns(this, other)...)
		}
		for _, how := range ways {
			all = append(all, worse{r.Name, first.Name, how})
		}
	}
	return all
}

// everyPair reports whether a condition holds for each of this build's trials against each of the other's.
func everyPair(this, other []cell, holds func(a, b cell) bool) bool {
	for _, a := range this {
		for _, b := range other {
			if !holds(a, b) {
				return false
			}
		}
	}
	return true
}

func compareOutcomes(this, other []cell) []string {
	switch {
	case everyPair(this, other, failsAlone):
		return []string{"fails"}
	case everyPair(this, other, isSlower):
		return []string{"slower"}
	}
	return nil
}

// failsAlone does not count a timeout if the other build has only just avoided one.
func failsAlone(a, b cell) bool {
	isClose := a.TimedOut && a.Attempts > 0 && !exceeds(a.Slowest, b.Slowest, slowestMargin)
	return a.failed() && !b.failed() && !isClose
}

// isSlower counts a failure as slower than a success.
func isSlower(a, b cell) bool {
	if a.failed() != b.failed() {
		return failsAlone(a, b)
	}
	margin := meanMargin
	if a.Attempts == 1 {
		margin = slowestMargin
	}
	return exceeds(a.Mean, b.Mean, margin) || exceeds(a.Slowest, b.Slowest, slowestMargin)
}

func exceeds(a, b, margin time.Duration) bool { return float64(a) > factor*float64(b)+float64(margin) }

func compareSigns(this, other []cell) (ways []string) {
	add := func(how string, with, without []cell, signsOf func(cell) []string) {
		for _, sign := range signsOf(with[0]) {
			onlyWith := func(a, b cell) bool {
				return slices.Contains(signsOf(a), sign) && !slices.Contains(signsOf(b), sign) && !b.failed()
			}
			if everyPair(with, without, onlyWith) {
				ways = append(ways, how+" "+sign)
			}
		}
	}
	add("finds", this, other, func(c cell) []string { return c.Findings })
	add("misses", other, this, func(c cell) []string { return c.Findings })
	add("logs", this, other, func(c cell) []string { return c.Warnings })
	return ways
}

//go:embed accepted.txt
var acceptedText string

// acceptance is a line of accepted.txt. Its fields are patterns.
type acceptance struct {
	worse
	reason string
}

type acceptedList []acceptance

func parseAccepted(text string) (list acceptedList, _ error) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
			continue
		}
		fields := strings.Split(line, "|")
		for i := range fields {
			fields[i] = strings.TrimSpace(fields[i])
		}
		if len(fields) != 4 || slices.Contains(fields, "") {
			return nil, fmt.Errorf("accepted.txt: the line %q is not ROW | CELL | HOW | REASON", line)
		}
		list = append(list, acceptance{worse{fields[0], fields[1], fields[2]}, fields[3]})
	}
	return list, nil
}

// reasonFor returns why a flag is accepted, or "".
func (l acceptedList) reasonFor(w worse) string {
	matches := func(pattern, text string) bool {
		ok, _ := path.Match(pattern, text)
		return ok || pattern == text
	}
	for _, a := range l {
		if matches(a.row, w.row) && matches(a.cell, w.cell) && matches(a.how, w.how) {
			return a.reason
		}
	}
	return ""
}

func (l acceptedList) without(flags []worse) []worse {
	return slices.DeleteFunc(flags, func(w worse) bool { return l.reasonFor(w) != "" })
}
