package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/replica/unmirrored"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// strayRecheck is how often a broker that has stray logs checks whether they have been removed.
const strayRecheck = time.Minute

// findStrays updates the conditions of stray logs, and of the records that followers have set aside. Whoever
// made those directories has logged them already. It lists directories, so it runs as a job.
func (n *Node) findStrays() {
	found := false
	for _, dir := range n.cfg.LogDirs {
		entries, _ := n.env.FS().ReadDir(dir) // a failed directory is reported as offline
		all := slices.DeleteFunc(layout.Strays(entries), n.logs.IsSetAside)
		logs := slices.DeleteFunc(slices.Clone(all), unmirrored.Truncation.Names)
		n.showStrays(condition.StrayLog, dir, "stray logs", len(logs))
		n.showStrays(condition.TruncatedRecords, dir, "truncated.*-stray directories", len(all)-len(logs))
		found = found || len(all) > 0
	}
	if !found || n.isStopping() {
		return
	}
	if wasPlanned := n.strayRecheckPlanned.Swap(true); !wasPlanned {
		n.env.AfterFunc(strayRecheck, func() {
			n.strayRecheckPlanned.Store(false)
			n.env.Go("find stray logs", n.findStrays)
		})
	}
}

// showStrays leaves the directories' names out, because a viewer may lack access to their topics.
func (n *Node) showStrays(kind condition.Kind, dir, what string, count int) {
	if count == 0 {
		n.conditions.Clear(kind, condition.Subject{Directory: dir})
		return
	}
	n.conditions.Raise(kind, condition.Subject{Directory: dir}, fmt.Sprintf("%s: %d", what, count))
}
