package mirror

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// reportCuts says what each partition that fails back keeps, and what it sets aside. Without dryRun, it
// leaves out the partitions that keep everything.
func (r *run) reportCuts(cuts []mirrorapi.PlannedCut, dryRun bool) {
	var unmirrored int64
	var setsAside bool
	for _, c := range cuts {
		name, from := fmt.Sprintf("%s-%d", command.Printable(c.Topic), c.Partition), max(c.Common, c.Start)
		kept := "keeps no record"
		if c.Start < c.Common && !c.Whole {
			kept = fmt.Sprintf("keeps offsets %d to %d", c.Start, c.Common-1)
		}
		if from < c.End {
			unmirrored, setsAside = unmirrored+c.End-from, true
			fmt.Fprintf(r.Out, "%s %s, and sets aside offsets %d to %d, which were never mirrored.\n", name, kept, from, c.End-1)
		} else if dryRun && !c.Whole {
			fmt.Fprintf(r.Out, "%s %s, and sets aside nothing.\n", name, kept)
		}
		switch {
		case c.LacksStart:
			fmt.Fprintf(r.Out, "%s has deleted records that the source retains, so it sets aside its whole log and copies it again.\n", name)
		case c.Whole:
			fmt.Fprintf(r.Out, "%s has been compacted with those records, so it sets aside its whole log and copies it again.\n", name)
		case from < c.End && c.FirstOpen < c.Common:
			fmt.Fprintf(r.Out, "%s also saves offsets %d to %d, since the failover has aborted transactions there.\n", name, c.FirstOpen, c.Common-1)
		}
	}
	if len(cuts) == 0 {
		return
	}
	fmt.Fprintf(r.Out, "Partitions that fail back: %d. Offsets to set aside: %d, and any that clients still write here.\n", len(cuts), unmirrored)
	if setsAside && !dryRun {
		fmt.Fprintln(r.Err, "Warning: consumers no longer get those records. Each replica keeps them in its log directory, in "+
			"unmirrored.TOPIC-PARTITION.ID-stray, until you remove that. Read them with ottla dump-log --print-data-log --files FILE.")
	}
}
