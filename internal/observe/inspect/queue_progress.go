package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// This file finds the share groups that have stopped, are behind, or have lost jobs.

// queueListed bounds the backlogs and the holds of one group, and queuesListed the groups of one survey.
const queueListed, queuesListed = 16, 70

// surveyQueues is progress for share groups.
func (i *Inspector) surveyQueues(ctx context.Context, of ProgressOf) (survey condition.GroupSurvey) {
	queues, err := Await(ctx, func(done func([]group.Queue)) { i.n.Groups().Queues(of.ID, done) })
	if err != nil {
		return condition.GroupSurvey{Gaps: []string{"the share groups: " + err.Error()}}
	}
	queues, leftOut := i.visibleQueues(queues, of)
	readings, missing := i.ReadQueues(ctx, queues, of.Silent)
	byGroup := map[string][]QueueReading{}
	for _, r := range readings {
		byGroup[r.Group] = append(byGroup[r.Group], r)
	}
	partial := 0
	for _, q := range queues {
		isolation := i.n.Broker().Coordinators().Setting(q.ID, membership.Setting{Group: "share.isolation.level"})
		g := judgeQueue(q, byGroup[q.ID], strings.EqualFold(isolation, "read_committed"))
		g.Queue.IsPartial = g.Queue.IsPartial || missing[q.ID] > 0
		if g.Queue.IsPartial {
			partial++
		}
		if len(g.Backlogs) > 0 || g.Queue.HasTrouble() || of.ID != "" {
			survey.Groups = append(survey.Groups, g)
		}
	}
	slices.SortStableFunc(survey.Groups, func(a, b condition.GroupProgress) int { return cmp.Compare(urgency(b), urgency(a)) })
	leftOut += max(len(survey.Groups)-queuesListed, 0)
	survey.Groups = survey.Groups[:min(len(survey.Groups), queuesListed)]
	if leftOut > 0 {
		survey.Gaps = append(survey.Gaps, plural.Count(leftOut, "further share group"))
	}
	if partial > 0 {
		survey.Gaps = append(survey.Gaps, "some partitions of "+plural.Count(partial, "share group")+", whose leader or share coordinator has not told")
	}
	return survey
}

func urgency(g condition.GroupProgress) int {
	return -slices.Index([]bool{g.IsStuck(), g.Queue.HasTrouble(), g.Members > 0, true}, true)
}

// visibleQueues keeps what the viewer may describe, as far as it fits into maxSharedPartitions. Groups with members come first.
func (i *Inspector) visibleQueues(queues []group.Queue, of ProgressOf) (visible []group.Queue, leftOut int) {
	slices.SortFunc(queues, func(a, b group.Queue) int {
		return cmp.Or(cmp.Compare(min(len(b.Workers), 1), min(len(a.Workers), 1)), cmp.Compare(a.ID, b.ID))
	})
	access, room := i.Context(of.Viewer), maxSharedPartitions
	for _, q := range queues {
		if (q.IsAbandoned && of.ID == "") || !access.May(acl.Describe, acl.ResourceGroup, q.ID) {
			continue
		}
		q.Partitions = slices.DeleteFunc(q.Partitions, func(p group.QueuePartition) bool { return !access.May(acl.Describe, acl.ResourceTopic, p.Topic) })
		if len(q.Partitions) > room {
			leftOut++
			continue
		}
		room -= len(q.Partitions)
		visible = append(visible, q)
	}
	return visible, leftOut
}

// judgeQueue sums up the partitions of a share group.
func judgeQueue(q group.Queue, readings []QueueReading, readsCommitted bool) condition.GroupProgress {
	g := condition.GroupProgress{ID: Clip(q.ID), Members: len(q.Workers), Queue: new(condition.Queue)}
	for _, r := range readings {
		g.Lag += max(r.Lag, 0)
		addToQueue(g.Queue, q, r)
	}
	holds := g.Queue.Holds
	for _, r := range readings {
		if r.oldest == nil || r.oldest.Oldest < condition.BehindAfter {
			continue
		}
		b := queueBacklog(q, r, holds, readsCommitted)
		if len(g.Backlogs) == 0 || b.Still < g.Still {
			g.Still = b.Still
		}
		g.Backlogs = append(g.Backlogs, b)
	}
	rank := func(b condition.Backlog) int { return slices.Index([]bool{b.IsStuck, true}, true) }
	slices.SortStableFunc(g.Backlogs, func(a, b condition.Backlog) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Age, a.Age))
	})
	slices.SortStableFunc(holds, func(a, b condition.Hold) int { return cmp.Compare(b.Longest, a.Longest) })
	g.Backlogs = g.Backlogs[:min(len(g.Backlogs), queueListed)]
	g.Queue.Holds = holds[:min(len(holds), queueListed)]
	return g
}

func addToQueue(sum *condition.Queue, q group.Queue, r QueueReading) {
	sum.WaitingLetters += r.WaitingLetters
	sum.IsPartial = sum.IsPartial || r.Status == nil || r.Lag < 0
	expired := r.Expired
	if s := r.Status; s != nil {
		expired += s.Expired
		sum.Retries += s.Retries
		sum.Letters += s.Letters
		sum.Obstacle = cmp.Or(sum.Obstacle, s.Obstacle)
		for _, h := range s.Holds {
			sum.Held += h.Records
			sum.Holds = append(sum.Holds, condition.Hold{
				Worker: workerOf(q, h.Member), Topic: r.Topic, Partition: r.Partition, Jobs: h.Records, First: h.First, Last: h.Last, Longest: h.Longest,
			})
		}
	}
	sum.Expired += expired
	if expired > 0 && len(sum.ExpiredIn) < queueListed {
		sum.ExpiredIn = append(sum.ExpiredIn, fmt.Sprintf("%s-%d", r.Topic, r.Partition))
	}
}

// workerOf has only the id of a worker that holds jobs, but has left the group.
func workerOf(q group.Queue, member string) condition.Owner {
	w := q.Workers[member]
	return condition.Owner{Member: Clip(member), Client: Clip(w.Client), Host: w.Host}
}

// queueBacklog calls a partition stuck if its workers have finished none of its jobs for condition.BehindAfter, unless one of
// them is busy with a long job, or in another partition.
func queueBacklog(q group.Queue, r QueueReading, holds []condition.Hold, readsCommitted bool) condition.Backlog {
	b := condition.Backlog{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, End: r.End, Age: r.oldest.Oldest, Still: r.oldest.Oldest,
		IsBlocked: readsCommitted && r.oldest.IsBlocked, Workers: len(r.workers),
	}
	if len(r.workers) > 0 {
		b.Owner = workerOf(q, r.workers[0])
	}
	if r.Status == nil {
		b.Still = 0
		return b
	}
	if r.Status.Key.Group != "" {
		b.Still = min(b.Still, r.Status.Still)
	}
	waited := b.Still
	if readsCommitted {
		waited = min(waited, r.oldest.Stable)
	}
	if !r.Status.IsOpen { // its workers may just have started
		waited = min(waited, q.ChangedAgo)
	}
	isBusy := slices.ContainsFunc(holds, func(h condition.Hold) bool {
		isHere := h.Topic == r.Topic && h.Partition == r.Partition
		return (isHere && h.Longest >= condition.BehindAfter) || (!isHere && slices.Contains(r.workers, h.Worker.Member))
	})
	b.IsStuck = len(r.workers) > 0 && r.Lag > r.WaitingLetters && !b.IsBlocked && !isBusy && waited >= condition.BehindAfter
	return b
}
