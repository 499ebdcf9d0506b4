package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
)

// Ledger is what the metadata log says.
type Ledger struct {
	Start   *image.Image // the snapshot it begins with, or the empty image
	Entries []Entry      // in order; the first ones may be older than the snapshot
	End     *image.Image // with all of them
	// Elections are those of controllers.
	Elections []Election
	// Uncommitted says that more follows which no majority of the controllers has yet. It does not count.
	Uncommitted bool
	// MinISR is nil if no running broker was asked.
	MinISR *MinISR

	history bool
}

// Election is a LeaderChange record of the metadata log in its place.
type Election struct {
	Offset int64
	Time   time.Time
	Text   string // see ControlText
}

// Entry is a record in its place.
type Entry struct {
	Offset int64
	Time   time.Time // when it was appended
	Record metadata.Record
	// Before is the state that a PartitionChangeRecord changes. Only an Explanation has it, and only if it is known.
	Before *image.Partition
}

// Explanation is the answer.
type Explanation struct {
	State   string   // in one sentence
	Reasons []string // for what is not as it should be; none if all is well
	Ledger  []Entry  // the records that led there, in order
	Older   bool     // some of them are older than the ledger
	AllWell bool     // no record would add anything
	Cures   []Cure   // what would heal it; those that can lose records come last
	// RefusesWrites is set for a partition that takes no writes with acks=all.
	RefusesWrites bool

	topic string // that the records about a topic or its partitions belong to
}

const allIsWell = " All is well."

// Qualify takes back the verdict that all is well, for a caller that has seen more than the metadata.
func (x *Explanation) Qualify() { x.State = strings.TrimSuffix(x.State, allIsWell) }

// add takes a reason, and those of its cures that are new.
func (x *Explanation) add(reason string, cures ...Cure) {
	x.Reasons = append(x.Reasons, reason)
	for _, cure := range cures {
		if cure.Text != "" && !slices.ContainsFunc(x.Cures, func(c Cure) bool { return c.Text == cure.Text }) {
			x.Cures = append(x.Cures, cure)
		}
	}
}

// shown is how many records are printed at most: the last ones.
const shown = 10

func (x *Explanation) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, x.State)
	for _, r := range x.Reasons {
		fmt.Fprintln(&b, "  - "+r)
	}
	if len(x.Ledger) > 0 || x.Older {
		fmt.Fprintln(&b, "What the metadata log says about it:")
	}
	entries := x.Ledger[max(0, len(x.Ledger)-shown):]
	switch left := len(x.Ledger) - len(entries); {
	case left > 0:
		fmt.Fprintf(&b, "  (%d older records)\n", left)
	case x.Older:
		fmt.Fprintln(&b, "  (earlier records were replaced by a snapshot)")
	}
	for _, e := range entries {
		fmt.Fprintf(&b, "  offset %d  %s  %s\n", e.Offset, e.Time.Format("2006-01-02 15:04:05.000"), RecordText(e.Record, x.topic, e.Before))
	}
	for i, c := range x.Cures {
		if i == 0 {
			fmt.Fprintln(&b, "What would heal it:")
		}
		fmt.Fprintln(&b, "  - "+c.String())
	}
	return b.String()
}

// IDs prints a list of nodes, such as "1,2" or "none".
func IDs(list []int32) string {
	if len(list) == 0 {
		return "none"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
}
