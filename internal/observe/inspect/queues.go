package inspect

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/replica"
)

// This file reads how far share groups are. The share coordinators have their offsets. The partitions' leaders know the
// logs, and who holds which records.

// queueStatuses describes the share-partitions of some groups on a broker.
var queueStatuses = defineOnBroker("queues", func(i *Inspector, ctx context.Context, groups map[string]bool) ([]sharepartition.Status, error) {
	return Await(ctx, func(done func([]sharepartition.Status)) {
		i.n.Broker().Coordinators().SharePartitions().Statuses(groups, done)
	})
})

// QueueReading is one partition of a share group.
type QueueReading struct {
	// Position has the start offset, and the depth as Lag. The end and the depth can be unknown.
	Position
	// Finished counts the offsets that are done with, also those after the start offset.
	Finished       int64
	WaitingLetters int64
	// Expired counts the offsets below the log's start that no leader has skipped yet. Status has the others.
	Expired int64
	// Status is nil if the leader has not told. It is zero if no member has read the partition there.
	Status *sharepartition.Status

	workers []string
	oldest  *backlog // nil if no job waits, or the leader has not told
}

// OldestJob returns the age of the first unfinished job by its timestamp. That is at least the time that it has been in the log.
func (r *QueueReading) OldestJob(now time.Time) (_ time.Duration, isKnown bool) {
	switch {
	case r.Lag == 0:
		return 0, true
	case r.oldest == nil:
		return 0, false
	case r.oldest.TimestampMs <= 0:
		return r.oldest.Oldest, true
	}
	return max(r.oldest.Oldest, now.Sub(time.UnixMilli(r.oldest.TimestampMs))), true
}

// ReadQueues leaves out the partitions that have no start offset yet. It counts, by group, those whose state has not
// arrived in time.
func (i *Inspector) ReadQueues(ctx context.Context, queues []group.Queue, silent []int32) (all []QueueReading, missing map[string]int) {
	states := i.queueStates(ctx, queues) // before the logs' ends, so that no depth is negative
	missing = map[string]int{}
	var keys []share.Key
	for _, q := range queues {
		for _, p := range q.Partitions {
			key := share.Key{Group: q.ID, Topic: p.TopicID, Partition: p.Partition}
			switch state, ok := states[key]; {
			case !ok:
				missing[q.ID]++
			case state.StartOffset >= 0:
				at := Position{q.ID, replica.TopicPartition{Topic: p.Topic, Partition: p.Partition}, state.StartOffset, -1, -1}
				finished := state.StartOffset + int64(max(state.Completed, 0))
				all = append(all, QueueReading{Position: at, Finished: finished, WaitingLetters: state.WaitingLetters, workers: p.Workers})
				keys = append(keys, key)
			}
		}
	}
	logs := i.askLeaders(ctx, all, silent)
	for k, key := range keys {
		logs.complete(&all[k], key, states[key])
	}
	return all, missing
}

func (i *Inspector) queueStates(ctx context.Context, queues []group.Queue) map[share.Key]share.State {
	ctx, cancel := context.WithTimeout(ctx, Timeout/3)
	defer cancel()
	var keys []share.Key
	for _, q := range queues {
		for _, p := range q.Partitions {
			keys = append(keys, share.Key{Group: q.ID, Topic: p.TopicID, Partition: p.Partition})
		}
	}
	type result struct {
		key   share.Key
		state share.State
		err   error
	}
	results := make(chan result, len(keys))
	for _, key := range keys {
		i.n.Broker().Coordinators().RunStateOp(share.Summarize, key, share.State{}, func(s share.State, err error) { results <- result{key, s, err} })
	}
	states := map[share.Key]share.State{}
	for range keys {
		select {
		case r := <-results:
			if r.err == nil {
				states[r.key] = r.state
			}
		case <-ctx.Done():
			return states
		}
	}
	return states
}

// queueLogs is what the leaders have told.
type queueLogs struct {
	starts, ends map[replica.TopicPartition]int64

	mu       sync.Mutex
	oldest   map[Place]backlog
	statuses map[share.Key]sharepartition.Status
	told     map[replica.TopicPartition]bool // whose leader has sent its statuses
}

func (i *Inspector) askLeaders(ctx context.Context, readings []QueueReading, silent []int32) *queueLogs {
	ctx, cancel := context.WithTimeout(ctx, Timeout/2)
	defer cancel()
	l := &queueLogs{oldest: map[Place]backlog{}, statuses: map[share.Key]sharepartition.Status{}, told: map[replica.TopicPartition]bool{}}
	topics, byLeader := i.n.Image().Topics, map[int32][]Position{}
	for _, r := range readings {
		if p := topics.Partition(r.Topic, r.Partition); p != nil && p.HasLeader() && !slices.Contains(silent, p.Leader) {
			byLeader[p.Leader] = append(byLeader[p.Leader], r.Position)
		}
	}
	positions := slices.Concat(slices.Collect(maps.Values(byLeader))...)
	var asking sync.WaitGroup
	asking.Go(func() { l.starts = i.offsetsAt(ctx, replica.EarliestTimestamp, positions) })
	asking.Go(func() { l.ends = i.offsetsAt(ctx, replica.LatestTimestamp, positions) })
	for leader, led := range byLeader {
		asking.Go(func() { l.askForOldest(ctx, i, leader, led) })
		asking.Go(func() { l.askForStatuses(ctx, i, leader, led) })
	}
	asking.Wait()
	return l
}

func (l *queueLogs) askForOldest(ctx context.Context, i *Inspector, leader int32, led []Position) {
	places := make([]Place, len(led))
	for k, p := range led {
		places[k] = Place{p.TopicPartition, p.Offset}
	}
	found, _ := backlogsAt.Ask(ctx, i, leader, places) // the ages stay unknown
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range found {
		l.oldest[b.Place] = b
	}
}

func (l *queueLogs) askForStatuses(ctx context.Context, i *Inspector, leader int32, led []Position) {
	groups := map[string]bool{}
	for _, p := range led {
		groups[p.Group] = true
	}
	statuses, err := queueStatuses.Ask(ctx, i, leader, groups)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range led {
		l.told[p.TopicPartition] = true
	}
	for _, s := range statuses {
		if i.n.Broker().Coordinators().LeaderByID(s.Key.Topic, s.Key.Partition) == leader { // and not an earlier leader
			l.statuses[s.Key] = s
		}
	}
}

func (l *queueLogs) complete(r *QueueReading, key share.Key, state share.State) {
	if l.told[r.TopicPartition] {
		r.Status = new(l.statuses[key])
	}
	start, hasStart := l.starts[r.TopicPartition]
	end, hasEnd := l.ends[r.TopicPartition]
	if !hasStart || !hasEnd || state.Completed < 0 {
		return
	}
	depth, expired := state.Depth(start, end)
	r.End = end
	r.Lag = max(depth, 0)
	r.Expired = expired
	if b, ok := l.oldest[Place{r.TopicPartition, r.Offset}]; ok && r.Lag > 0 {
		r.oldest = &b
	}
}
