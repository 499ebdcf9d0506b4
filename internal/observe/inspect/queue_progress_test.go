package inspect

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/replica"
)

func TestWhenAQueueHasStopped(t *testing.T) {
	const long, short = 5 * time.Minute, 10 * time.Second
	type queue struct {
		group.Queue
		here, other    QueueReading
		readsCommitted bool
	}
	hold := func(d time.Duration) []sharepartition.Hold {
		return []sharepartition.Hold{{Member: "a", Records: 1, Longest: d}}
	}
	for name, c := range map[string]struct {
		change    func(*queue)
		isStopped bool
	}{
		"the worker hangs":                 {func(*queue) {}, true},
		"it lets its locks expire":         {func(q *queue) { q.here.Status.Holds = hold(short) }, true},
		"it has never fetched":             {func(q *queue) { q.here.Status = new(sharepartition.Status) }, true},
		"it may read an open transaction":  {func(q *queue) { q.here.oldest.IsBlocked = true }, true},
		"it has just finished a job":       {func(q *queue) { q.here.Status.Still = short }, false},
		"the job has just arrived":         {func(q *queue) { q.here.oldest.Oldest = short }, false},
		"it works on a long job":           {func(q *queue) { q.here.Status.Holds = hold(long) }, false},
		"it works in another partition":    {func(q *queue) { q.other.Status.Holds = hold(short) }, false},
		"there is no worker":               {func(q *queue) { q.here.workers = nil }, false},
		"the leader has not told":          {func(q *queue) { q.here.Status = nil }, false},
		"only letters wait":                {func(q *queue) { q.here.WaitingLetters = q.here.Lag }, false},
		"it waits for an open transaction": {func(q *queue) { q.here.oldest.IsBlocked, q.readsCommitted = true, true }, false},
		"it has just started":              {func(q *queue) { q.here.Status.IsOpen, q.ChangedAgo = false, short }, false},
	} {
		reading := func(partition int32, depth int64) QueueReading {
			return QueueReading{
				Position: Position{TopicPartition: replica.TopicPartition{Topic: "t", Partition: partition}, Lag: depth}, workers: []string{"a"},
				Status: &sharepartition.Status{Counts: sharepartition.Counts{Key: share.Key{Group: "g"}, Still: long}, IsOpen: true},
			}
		}
		q := queue{Queue: group.Queue{ID: "g", Workers: map[string]condition.Owner{"a": {}}, ChangedAgo: long}, here: reading(0, 10), other: reading(1, 0)}
		q.here.oldest = &backlog{Oldest: long, Stable: long}
		c.change(&q)
		if g := judgeQueue(q.Queue, []QueueReading{q.here, q.other}, q.readsCommitted); g.IsStuck() != c.isStopped {
			t.Errorf("%s: %+v", name, g)
		}
	}
}
