package usage

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/traffic"
)

// shownRows bounds a table within an explanation.
const shownRows = 50

// printTable prints rows under their titles, which blanks separate. The cells may hold any text of a client's.
func printTable(w io.Writer, indent, titles string, rows [][]string) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, indent+strings.ReplaceAll(titles, " ", "\t"))
	for _, row := range rows {
		for i, cell := range row {
			row[i] = command.Printable(cmp.Or(cell, "-"))
		}
		fmt.Fprintln(table, indent+strings.Join(row, "\t"))
	}
	_ = table.Flush() // the command checks its output when it ends
}

// printSome prints the first rows of a table, and counts the others.
func printSome(w io.Writer, titles string, rows [][]string) {
	printTable(w, "  ", titles, rows[:min(len(rows), shownRows)])
	if len(rows) > shownRows {
		fmt.Fprintf(w, "  ... and %d more, which --json lists.\n", len(rows)-shownRows)
	}
}

// printOmitted counts the rows beyond the brokers' limit.
func printOmitted(w io.Writer, count int, what string) {
	if count > 0 {
		fmt.Fprintf(w, "A broker reports at most %d rows, so %d %s are missing.\n", traffic.MaxRows, count, what)
	}
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func knownTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC())
}

// useTitles are those of useCells.
const useTitles = "CLIENT ADDRESS CONNECTIONS RATE TOTAL LAST-REQUEST"

func useCells(u traffic.Use) []string {
	return []string{
		u.Client.ID, u.Client.Address, strconv.Itoa(u.Connections), plural.Bytes(rateOf(u)) + "/s", plural.Bytes(u.Bytes), timeText(u.Last),
	}
}

// direction is one half of an explanation: the writes, or the reads.
type direction struct {
	uses    []traffic.Use
	dropped time.Time
}

func (c counted) split() (writes, reads direction) {
	writes.dropped, reads.dropped = c.DroppedWrite, c.DroppedRead
	for _, u := range c.Uses {
		if u.IsRead {
			reads.uses = append(reads.uses, u)
		} else {
			writes.uses = append(writes.uses, u)
		}
	}
	return writes, reads
}

// wording has the texts of a direction's section.
type wording struct {
	heading, none, firstTitle string
	firstCell                 func(traffic.Use) string
}

func (c counted) printUses(w io.Writer, d direction, words wording) {
	switch {
	case !c.isKnown:
		fmt.Fprintf(w, "\n%s: unknown.\n", words.heading)
		return
	case len(d.uses) == 0 && c.OmittedUses > 0:
		fmt.Fprintf(w, "\n%s: none among the latest clients.\n", words.heading)
		return
	case len(d.uses) == 0:
		fmt.Fprintf(w, "\n%s seen %s.\n", words.none, c.since(d.dropped))
		return
	}
	fmt.Fprintf(w, "\n%s %s:\n", words.heading, c.since(d.dropped))
	var rows [][]string
	for _, u := range d.uses {
		rows = append(rows, append([]string{words.firstCell(u)}, useCells(u)...))
	}
	printSome(w, words.firstTitle+" "+useTitles, rows)
}

type useJSON struct {
	Topic          string    `json:"topic"`
	User           string    `json:"user"`
	Client         string    `json:"client"`
	Address        string    `json:"address"`
	Connections    int       `json:"connections"`
	BytesPerSecond int64     `json:"bytesPerSecond"`
	Bytes          int64     `json:"bytes"`
	LastRequest    time.Time `json:"lastRequest"`
}

// usesJSON has nil lists if no broker has reported.
type usesJSON struct {
	coverageJSON
	Writes  []useJSON `json:"writes"`
	Reads   []useJSON `json:"reads"`
	Omitted int       `json:"omittedUses"`
}

func (c counted) json() usesJSON {
	all := usesJSON{coverageJSON: c.coverage(), Omitted: c.OmittedUses}
	if c.isKnown {
		writes, reads := c.split()
		all.Writes, all.Reads = writes.json(), reads.json()
	}
	return all
}

func (d direction) json() []useJSON {
	all := []useJSON{}
	for _, u := range d.uses {
		all = append(all, useJSON{u.Topic, u.Client.User, u.Client.ID, u.Client.Address, u.Connections, rateOf(u), u.Bytes, u.Last})
	}
	return all
}

// rateOf rounds up, so that a trickle is not shown as 0.
func rateOf(u traffic.Use) int64 { return int64(math.Ceil(u.BytesPerSecond)) }
