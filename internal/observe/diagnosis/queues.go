package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file describes share groups, in the words of queues: workers, jobs and depth.

// queueFinding names the worst of a queue's troubles, and has the others as evidence. ok is false if it has none, apart from
// letters that wait, which are a condition of their broker.
func queueFinding(g condition.GroupProgress) (f Finding, ok bool) {
	f = Finding{Severity: Note, Kind: groupBehind, Group: &g, Next: explainGroup(g.ID), Evidence: queueHistory(g, MaxEvidence)}
	switch q := g.Queue; {
	case g.IsStuck():
		f.Kind = queueStopped
		f.Title = fmt.Sprintf("Queue %q has stopped in %s", g.ID, partitionOf(g.Backlogs[0]))
		f.gist = "a queue has stopped"
		f.Remedies = []string{"read the log of the worker that is named here, and restart it if it hangs; other workers then get its partitions"}
		if q.Obstacle != "" {
			f.Remedies = append([]string{"letters that wait can fill share.partition.max.record.locks, so repair their topic first"}, f.Remedies...)
		}
	case q.Expired > 0:
		f.Kind = jobsExpired
		f.Title = fmt.Sprintf("Queue %q has lost jobs that were deleted before a worker had finished them", g.ID)
		f.gist = "a queue has lost jobs"
		f.Remedies = []string{"they have no letters, so have their producer send them again; add workers, or raise the topic's retention.ms and retention.bytes"}
	case q.HasLongHold():
		f.Kind = jobHeld
		f.Title = fmt.Sprintf("A worker of queue %q has held a job for %s", g.ID, roughly(q.Holds[0].Longest))
		f.Remedies = []string{"if the job should be done by now, read that worker's log, and restart it; another worker then gets the job"}
	case len(g.Backlogs) == 0:
		return f, false
	default:
		describeSlowQueue(&f, g)
	}
	return f, true
}

func describeSlowQueue(f *Finding, g condition.GroupProgress) {
	first := g.Backlogs[0]
	f.Title = fmt.Sprintf("A job of queue %q has waited %sin %s", g.ID, atLeast(first.Age, " "), partitionOf(first))
	switch {
	case first.IsBlocked:
		f.Kind = groupBlocked
		f.Title += ", at an open transaction"
		f.Remedies = []string{"if that is longer than the producer should take, read its log; the jobs are released when it commits"}
	case first.Workers == 0:
		f.Title += ", which has no workers"
		f.Remedies = []string{"if its workers should run, read in their log why they have stopped, and start them"}
	default:
		f.Remedies = []string{"if its jobs should wait less, add workers"}
	}
}

// QueueState is a share group's trouble in a few words, or "".
func QueueState(g condition.GroupProgress) string {
	switch q := g.Queue; {
	case g.IsStuck():
		return "has stopped"
	case q.Obstacle != "":
		return "letters wait"
	case q.Expired > 0:
		return "has lost jobs"
	case q.HasLongHold():
		return "a job is held"
	case len(g.Backlogs) == 0:
		return ""
	case g.Backlogs[0].IsBlocked:
		return "waits for " + transactionAt(g.Backlogs[0])
	case g.Backlogs[0].Workers == 0:
		return "no workers"
	}
	return ""
}

// queueHistory lists up to limit backlogs, and as many holds.
func queueHistory(g condition.GroupProgress, limit int) []string {
	q, bound := g.Queue, ""
	if q.IsPartial {
		bound = "at least "
	}
	lines := []string{fmt.Sprintf("it has %s and a depth of %s%s, of which workers hold %[2]s%[4]d%[5]s",
		plural.Count(g.Members, "worker"), bound, plural.Count(g.Lag, "job"), q.Held, labelled("; the oldest has waited ", atLeast(g.Age(), "")))}
	for _, b := range g.Backlogs[:min(len(g.Backlogs), limit)] {
		if b.IsStuck {
			lines = append(lines, stoppedPartition(b))
		}
	}
	for _, h := range q.Holds[:min(len(q.Holds), limit)] {
		lines = append(lines, fmt.Sprintf("%s has held %s of %s-%d for %v", worker(h.Worker), heldJobs(h), h.Topic, h.Partition, h.Longest.Round(time.Second)))
	}
	if q.Expired > 0 {
		lines = append(lines, fmt.Sprintf("retention or a deletion has taken up to %s from %s", plural.Count(q.Expired, "unfinished job"), plural.List(q.ExpiredIn, limit)))
	}
	switch {
	case q.WaitingLetters > 0:
		lines = append(lines, "it has "+plural.Count(q.WaitingLetters, "waiting letter")+labelled(", because ", q.Obstacle))
	case q.Obstacle != "":
		lines = append(lines, "its letters go to the internal topic, because "+q.Obstacle)
	}
	if q.Retries+q.Letters > 0 {
		line := fmt.Sprintf("its current leaders have retried jobs %s, and given up %d", plural.Count(q.Retries, "time"), q.Letters)
		if q.Letters > 0 {
			line += ", which ottla share-groups --dropped prints"
		}
		lines = append(lines, line)
	}
	return lines
}

func stoppedPartition(b condition.Backlog) string {
	line := fmt.Sprintf("no job of %s was finished for at least %s; it is assigned to %s", partitionOf(b), roughly(b.Still), worker(b.Owner))
	if b.Workers > 1 {
		line += fmt.Sprintf(" and %d more", b.Workers-1)
	}
	return line
}

func heldJobs(h condition.Hold) string {
	if h.Jobs == 1 {
		return fmt.Sprint("the job at offset ", h.First)
	}
	return fmt.Sprintf("%d jobs at offsets %d to %d", h.Jobs, h.First, h.Last)
}

func worker(w condition.Owner) string {
	if w.Member == "" {
		return "a worker"
	}
	return fmt.Sprintf("worker %q%s%s", w.Member, labelled(" of client ", quoted(w.Client)), labelled(" at ", strings.TrimPrefix(w.Host, "/")))
}
