package sim

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/storage/journal"
)

const journalSwitch = "ottla.log.journal.enable="

// NoDrawnFsyncs among a layout's settings keeps Kafka's default, which is not to fsync, in every seed.
const NoDrawnFsyncs = journalSwitch + "false"

// Fsyncs is what a seed has drawn: no fsyncs if it is zero, and otherwise an fsync of every write through a journal.
type Fsyncs struct {
	JournalBytes, JournalFixedBytes int64
}

// DrawFsyncs gives fsyncs to half of the seeds, among them 0 and 2, and never to seed 1, which most directed tests
// use. Multiples of the golden ratio split every arithmetic progression evenly, so the draw is independent of what
// a family derives from seed%n. OTTLA_SIM_FSYNCS=0 or 1 overrides it, for all other seeds.
//
// The journals are so small that they turn over often. Half of them can grow.
func DrawFsyncs(seed uint64) Fsyncs {
	const goldenRatio = 0x9e3779b97f4a7c15
	bits := seed * goldenRatio
	isDrawn := bits>>63 == 0
	if wanted, err := strconv.ParseBool(os.Getenv("OTTLA_SIM_FSYNCS")); err == nil {
		isDrawn = wanted
	}
	if !isDrawn || seed == 1 {
		return Fsyncs{}
	}
	fixed := int64(journal.MinBytes) << (bits >> 40 % 5)
	return Fsyncs{JournalBytes: fixed << (bits >> 32 % 2 * 2), JournalFixedBytes: fixed}
}

// Settings returns the nodes' settings, as key=value.
func (f Fsyncs) Settings() []string {
	if f == (Fsyncs{}) {
		return nil
	}
	return []string{"log.flush.interval.messages=1", journalSwitch + "true", "ottla.log.journal.bytes=" + strconv.FormatInt(f.JournalBytes, 10)}
}

// Drawn returns the layout with the fsyncs of a seed, unless its settings turn the journal on or off.
func (l Layout) Drawn(seed uint64) Layout {
	if !slices.ContainsFunc(l.Settings, func(s string) bool { return strings.HasPrefix(s, journalSwitch) }) {
		l.Fsyncs = DrawFsyncs(seed)
	}
	return l
}
