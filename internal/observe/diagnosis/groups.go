package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// Group is a group that makes no progress, as its coordinator reports it.
type Group struct {
	condition.GroupProgress
	// Explanation has the lines of `ottla explain group`, if the observer has run that.
	Explanation []string
}

// explainGroup returns the arguments that explain a group, or nil for an id that the command would take for a flag.
func explainGroup(id string) []string {
	if id == "" || id[0] == '-' {
		return nil
	}
	return []string{"explain", "group", id}
}

func groupFinding(g Group) Finding {
	f := Finding{Severity: Failing, Kind: groupStuck, Group: g.ID, Next: explainGroup(g.ID)}
	f.Evidence = GroupHistory(g.GroupProgress)
	for _, line := range g.Explanation {
		f.Evidence = append(f.Evidence, "explain group: "+line)
	}
	hasLeft := func(d condition.Dropout) bool { return d.HasLeft }
	switch {
	case slices.ContainsFunc(g.Dropouts, hasLeft):
		f.Kind = groupRebalancing
		f.Title = fmt.Sprintf("Group %q keeps rebalancing, because members exceed their max.poll.interval.ms", g.ID)
		f.Remedies = []string{"raise the consumers' max.poll.interval.ms above the time that they need for the records of one poll, or lower their max.poll.records"}
	case g.Dropouts != nil:
		f.Kind = groupRebalancing
		f.Title = fmt.Sprintf("Group %q keeps rebalancing, because its coordinator removes members that do not respond in time", g.ID)
		f.Remedies = []string{"look for pauses of the consumers' processes and of their network, and raise their session.timeout.ms or max.poll.interval.ms"}
	case slices.ContainsFunc(g.Stuck, func(p condition.StuckPartition) bool { return p.IsBlocked }):
		f.Kind = groupBlocked
		f.Title = fmt.Sprintf("Group %q waits for an open transaction", g.ID)
		f.Remedies = []string{"make the producer commit or abort. If it is gone, wait for its transaction.timeout.ms, or abort its records " +
			"with ottla transactions forceTerminateTransaction --transactionalId ID"}
	case g.MayBeBusyFor > 0:
		f.Severity = Note
		f.Title = fmt.Sprintf("Group %q has stopped committing in %s-%d, for longer than it usually does", g.ID, g.Stuck[0].Topic, g.Stuck[0].Partition)
		f.Remedies = []string{fmt.Sprintf("its members may work on one batch for %v, by their max.poll.interval.ms. "+
			"If no batch should take this long, read the consumers' logs: one may hang, or keep failing on the record at that offset", g.MayBeBusyFor)}
	default:
		f.Title = fmt.Sprintf("Group %q makes no progress in %s-%d", g.ID, g.Stuck[0].Topic, g.Stuck[0].Partition)
		f.Remedies = []string{"read the log of the consumer that owns the partition: it may fail on the record at that offset, hang, or have stopped committing. " +
			fmt.Sprintf("To give that record up, stop the group and run ottla consumer-groups --reset-offsets --group GROUP --topic %s:%d --shift-by 1 --execute",
				g.Stuck[0].Topic, g.Stuck[0].Partition)}
	}
	return f
}

// GroupHistory describes a group's stuck partitions and its recent rebalances, one fact in each line.
func GroupHistory(g condition.GroupProgress) (lines []string) {
	for _, p := range g.Stuck[:min(len(g.Stuck), MaxEvidence)] {
		line := fmt.Sprintf("its offset in %s-%d has been %d for %v, and the partition ends at %d", p.Topic, p.Partition, p.Offset, p.Still.Round(time.Second), p.End)
		if p.IsBlocked {
			line += "; read_committed consumers cannot pass the open transaction there"
		}
		lines = append(lines, line)
	}
	if len(g.Stuck) > MaxEvidence {
		lines = append(lines, "further partitions stand still too")
	}
	if g.Rebalances > 0 {
		lines = append(lines, fmt.Sprintf("%s in the last %v", plural.Count(g.Rebalances, "rebalance"), g.Period.Round(time.Second))+
			labelled("; the latest began because ", strings.TrimSpace(g.LastReason)))
	}
	if g.Starts > 1 && g.Dropouts == nil {
		lines = append(lines, fmt.Sprintf("its consumers have started %d times in that period, as after crashes", g.Starts))
	}
	for _, d := range g.Dropouts[:min(len(g.Dropouts), MaxEvidence)] {
		what := "was removed"
		if d.HasLeft {
			what = "has left"
		}
		lines = append(lines, fmt.Sprintf("%s at %s %s and has joined again %s without restarting; its max.poll.interval.ms is %d%s",
			cmp.Or(labelled("client ", quoted(d.Client)), "a client"), d.Address, what, plural.Count(d.Count, "time"), d.MaxPoll.Milliseconds(),
			labelled("; it says ", quoted(d.Reason))))
	}
	return lines
}
