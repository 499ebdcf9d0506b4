package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file words what a group waits for, and the other causes that rule out the advice to skip a record.

const unknownWaits = "its coordinator runs an older release, which does not say whether the group waits for a member or a transaction"

// awaitedSteps completes "it has waited for member m".
var awaitedSteps = map[condition.Awaited]string{
	condition.AwaitsJoin:       "to join the rebalance",
	condition.AwaitsAssignment: "to send the assignment",
	condition.AwaitsSync:       "to fetch its assignment",
	condition.AwaitsRevocation: "to give up partitions",
	condition.AwaitsHeartbeat:  "to send a heartbeat",
}

// awaited names the party that a group waits for, in a few words.
func awaited(w condition.Wait) string {
	switch {
	case w.For == condition.AwaitsTopics:
		return "the topics of its topology"
	case w.Transaction != nil:
		return fmt.Sprintf("the transaction of %q", w.Transaction.ID)
	case w.For == condition.AwaitsTransaction:
		return "an open transaction"
	case w.Member.Member == "":
		return "a member"
	}
	return fmt.Sprintf("member %q", w.Member.Member)
}

// WaitState is the state of a group with a long wait, or "" for any other.
func WaitState(g condition.GroupProgress) string {
	w := g.LongWait()
	if w == nil {
		return ""
	}
	return "waits for " + awaited(*w)
}

func waitLine(w condition.Wait) string {
	waited := fmt.Sprintf("it has waited %v for ", w.Since.Round(time.Second))
	switch w.For {
	case condition.AwaitsTopics:
		return waited + awaited(w) + ", which are missing or have the wrong partition counts"
	case condition.AwaitsTransaction:
		return waited + describeTransaction(w.Transaction) + "; that transaction has offsets of the group, so a member that gets their partitions cannot start"
	default:
		return fmt.Sprintf("%s%s%s%s%s; that wait times out within %v", waited, awaited(w), labelled(" of client ", quoted(w.Member.Client)),
			labelled(" at ", strings.TrimPrefix(w.Member.Host, "/")), labelled(" ", awaitedSteps[w.For]), w.Left.Round(time.Second))
	}
}

// WaitLines describes what a group waits for. GroupHistory begins with these lines.
func WaitLines(g condition.GroupProgress) (lines []string) {
	if g.Queue != nil {
		return nil
	}
	for _, w := range g.Waits {
		lines = append(lines, waitLine(w))
	}
	if g.MoreWaits > 0 {
		lines = append(lines, "it has "+plural.Count(g.MoreWaits, "further wait")+", of which none is longer")
	}
	if !g.KnowsWaits {
		lines = append(lines, unknownWaits)
	}
	return lines
}

// describeWait completes the finding of a group with a long wait.
func describeWait(f *Finding, w condition.Wait) {
	f.Kind = groupWaiting
	f.Title = fmt.Sprintf("Group %q waits for %s", f.Group.ID, awaited(w))
	switch {
	case w.For == condition.AwaitsTopics:
		f.Remedies = []string{"create the topics that the application reads; its log names those that are missing or do not fit"}
	case w.Transaction != nil:
		f.Remedies = []string{"read the log of that producer. A restart of the producer aborts its transaction, and the group then reads that transaction's input again"}
	case w.For == condition.AwaitsTransaction:
		f.Remedies = []string{"unless another finding names it as a transaction that no coordinator will end, find its producer with ottla transactions list, and read that producer's log"}
	case w.For == condition.AwaitsHeartbeat:
		f.Remedies = []string{"start that consumer again, or repair its network; it keeps its partitions until its session times out"}
	default:
		f.Remedies = []string{"read the log or a thread dump of that consumer, which has probably stopped polling; if it hangs, restart it"}
	}
}

// refusalOf returns the trouble of a client that is being refused or throttled and that may be the consumer of a stuck
// group, or nil. A fetch names no group, so the client id and the topic have to fit. An earlier throttling counts too,
// because a single one can hold a client for minutes.
func refusalOf(g condition.GroupProgress, troubles []*trouble) *trouble {
	b := g.Backlogs[0]
	fits := func(r Refusal) bool {
		if r.IsFromNode || r.Group != "" {
			return r.Group != "" && r.Group == g.ID
		}
		isOwner := b.Owner.Member != "" && r.Client == b.Owner.Client && r.Address == strings.TrimPrefix(b.Owner.Host, "/")
		return isOwner && (r.Topic == "" || r.Topic == b.Topic)
	}
	at := slices.IndexFunc(troubles, func(t *trouble) bool {
		return (t.isOngoing || t.first().Reason == condition.Throttled) && slices.ContainsFunc(t.rows, fits)
	})
	if at < 0 {
		return nil
	}
	return troubles[at]
}

func refusalLine(t *trouble) string {
	title := t.title(adviceFor(t.first().Refusal))
	return strings.ToLower(title[:1]) + title[1:]
}

// StandsStill reports whether a group that commits offsets is stuck, or reads only other partitions.
func StandsStill(g condition.GroupProgress) bool {
	return g.Queue == nil && len(g.Backlogs) > 0 && (g.IsStuck() || g.Backlogs[0].IsPassedOver())
}

// RefusalHistory continues GroupHistory with the refusal that can explain why a group stands still, if a node has reported one.
func (o *Observation) RefusalHistory(g condition.GroupProgress) []string {
	if !StandsStill(g) {
		return nil
	}
	if t := refusalOf(g, o.troubles()); t != nil {
		return []string{refusalLine(t)}
	}
	return nil
}

// adviseStuck offers to skip the record only if no other cause is known, and the coordinator would know of a wait.
func adviseStuck(f *Finding, troubles []*trouble) {
	g := *f.Group
	first := g.Backlogs[0]
	f.Remedies = []string{"if it should have committed by now, read the log of the consumer that owns the partition"}
	if t := refusalOf(g, troubles); t != nil {
		f.Evidence = append(f.Evidence, refusalLine(t))
		f.Remedies = []string{"first end that refusal, which has its own finding"}
	} else if g.KnowsWaits {
		f.Remedies = append(f.Remedies, fmt.Sprintf("if it cannot process the record at offset %d, skip that record, which the group then never gets", first.Offset))
		f.Command = skipCommand(g.ID, first)
	}
}
