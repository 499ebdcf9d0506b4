package monitor

import (
	"container/heap"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// coordinators reports shards, groups and transactions. A coordinator that does not respond in time
// has no samples in this scrape.
func (c *collector) coordinators(e *exposition) {
	shards := e.family(gauge, "ottla_coordinator_partitions", "Partitions of a coordinator's topic that this broker leads.", "coordinator", "state")
	queued := e.family(gauge, "ottla_coordinator_queued_events", "Events that wait in a coordinator's queues.", "coordinator")
	failed := e.family(counter, "ottla_coordinator_write_errors_total", "Writes that a coordinator's topic refused or did not commit in time.", "coordinator")
	report := func(name string, s coordinator.Stats) {
		shards(float64(s.Loading), name, "loading")
		shards(float64(s.Active), name, "active")
		shards(float64(s.Failed), name, "failed")
		queued(float64(s.Queued), name)
		failed(float64(s.WriteErrors), name)
	}
	report("group", c.n.Groups().Stats())
	report("transaction", c.n.Broker().Coordinators().Transactions().Stats())
	report("share", c.n.Broker().Coordinators().ShareCoordinator().Stats())

	ctx, cancel := context.WithTimeout(context.Background(), inspect.Timeout)
	defer cancel()
	c.transactions(ctx, e)
	if groups, err := inspect.Await(ctx, c.n.Groups().Summaries); err == nil {
		countGroups(e, groups)
		c.lag(ctx, e, groups)
	}
}

func (c *collector) transactions(ctx context.Context, e *exposition) {
	all, err := inspect.Await(ctx, c.n.Broker().Coordinators().Transactions().Censuses)
	if err != nil {
		return
	}
	ids, open, oldest := 0, 0, int64(0)
	for _, shard := range all {
		ids += shard.IDs
		open += shard.Open
		oldest = max(oldest, shard.OldestMs)
	}
	e.gauge("ottla_transactional_ids", "Transactional ids that this broker coordinates.", float64(ids))
	e.gauge("ottla_open_transactions", "Transactions that have begun and are not complete.", float64(open))
	e.gauge("ottla_oldest_open_transaction_seconds", "Age of the oldest open transaction, or 0.", float64(oldest)/1000)
}

func countGroups(e *exposition, groups []group.Summary) {
	type class struct{ protocol, state string }
	counts, offsets := map[class]int{}, 0
	for _, g := range groups {
		counts[class{g.Type, g.State}]++
		offsets += g.Offsets
	}
	sample := e.family(gauge, "ottla_groups", "Groups that this broker coordinates.", "protocol", "state")
	for k, n := range counts {
		sample(float64(n), k.protocol, k.state)
	}
	classic := 0
	for _, state := range []string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"} {
		n := counts[class{"classic", state}]
		classic += n
		e.gauge("kafka_coordinator_group_groupmetadatamanager_numgroups"+strings.ToLower(state), "Classic groups in the state "+state+".", float64(n))
	}
	e.gauge("kafka_coordinator_group_groupmetadatamanager_numgroups", "Classic groups that this broker coordinates.", float64(classic))
	e.gauge("kafka_coordinator_group_groupmetadatamanager_numoffsets", "Committed offsets that this broker coordinates.", float64(offsets))
}

// maxGroupLabel bounds a group id in a label, which every partition of the group repeats.
const maxGroupLabel = 1024

// lag reports consumer lag under the names of kafka_exporter.
func (c *collector) lag(ctx context.Context, e *exposition, groups []group.Summary) {
	labels := []string{"consumergroup", "topic", "partition"}
	current := e.family(gauge, "kafka_consumergroup_current_offset", "The committed offset of a group. For a share group, the offsets that it has finished.", labels...)
	lag := e.family(gauge, "kafka_consumergroup_lag", "Offsets between a group's committed offset and the high watermark. For a share group, its unfinished records.", labels...)
	caughtUp := e.family(gauge, "ottla_consumergroup_caught_up", "1 if a group's lag holds no record to read, only deleted or aborted ones and transaction markers.", labels...)
	queues, ofQueues := c.queuesInUse(ctx)
	groups = append(slices.DeleteFunc(groups, func(g group.Summary) bool { return g.Offsets == 0 }), ofQueues...)
	limit := c.n.Config().Int("ottla.metrics.max.group.offsets")
	ids, liveOmitted := selectGroups(groups, limit, c.n.Env().Now())
	e.gauge("ottla_live_groups_without_lag_metrics", "Groups with members or recent commits that do not fit into the lag metrics.", float64(liveOmitted))
	positions, readings, reported := c.readGroups(ctx, ids, queues)
	e.gauge("ottla_groups_without_lag_metrics", "Groups left out of the lag metrics, as by ottla.metrics.max.group.offsets.", float64(len(groups)-reported))
	report := func(p inspect.Position, offset int64) {
		partition := strconv.Itoa(int(p.Partition))
		current(float64(offset), p.Group, p.Topic, partition)
		if p.Lag >= 0 {
			lag(float64(p.Lag), p.Group, p.Topic, partition)
		}
	}
	for _, p := range positions {
		report(p, p.Offset)
	}
	for _, r := range readings {
		report(r.Position, r.Finished) // one long job holds the start offset, but does not stall the queue
		positions = append(positions, r.Position)
	}
	c.queues(e, readings)
	for _, p := range c.inspector.CaughtUp(ctx, positions) {
		caughtUp(1, p.Group, p.Topic, strconv.Itoa(int(p.Partition)))
	}
}

// readGroups reads the share groups among ids while it reads the others, and counts the groups that it could read.
func (c *collector) readGroups(ctx context.Context, ids []string, queues map[string]group.Queue) (_ []inspect.Position, readings []inspect.QueueReading, count int) {
	var committing []string
	var shared []group.Queue
	for _, id := range ids {
		if q, ok := queues[id]; ok {
			shared = append(shared, q)
		} else {
			committing = append(committing, id)
		}
	}
	var missing map[string]int
	var reading sync.WaitGroup
	reading.Go(func() { readings, missing = c.inspector.ReadQueues(ctx, shared, nil) })
	positions, err := c.inspector.Positions(ctx, committing)
	reading.Wait()
	if err != nil {
		committing = nil
	}
	return positions, readings, len(committing) + len(shared) - len(missing)
}

// liveAfterCommit is how long a commit shows that a group without members is in use.
const liveAfterCommit = 5 * time.Minute

// selectGroups takes whole groups while their offsets fit into limit. It also counts the live groups
// that it leaves out, unless a limit of 0 has turned the lag metrics off.
func selectGroups(groups []group.Summary, limit int, now time.Time) (ids []string, liveOmitted int) {
	if limit == 0 {
		return nil, 0
	}
	liveSinceMs := now.Add(-liveAfterCommit).UnixMilli()
	isLive := func(g *group.Summary) bool { return g.HasMembers || g.LastCommitMs >= liveSinceMs }
	queue, smallest := make(lagQueue, len(groups)), math.MaxInt
	for i := range groups {
		queue[i] = &groups[i]
		smallest = min(smallest, groups[i].Offsets)
		if isLive(&groups[i]) {
			liveOmitted++
		}
	}
	heap.Init(&queue)
	for len(queue) > 0 && limit >= smallest {
		g := heap.Pop(&queue).(*group.Summary)
		if g.Offsets > limit || len(g.ID) > maxGroupLabel {
			continue
		}
		ids = append(ids, g.ID)
		limit -= g.Offsets
		if isLive(g) {
			liveOmitted--
		}
	}
	return ids, liveOmitted
}

// lagQueue is a heap, which saves sorting the many groups that do not fit.
type lagQueue []*group.Summary

// Less puts the groups with members first, by id, so that each scrape has the same series. The others
// follow from the latest commit on: their consumers may assign partitions themselves, or have just crashed.
func (q *lagQueue) Less(i, k int) bool {
	a, b := (*q)[i], (*q)[k]
	switch {
	case a.HasMembers != b.HasMembers:
		return a.HasMembers
	case !a.HasMembers && a.LastCommitMs != b.LastCommitMs:
		return a.LastCommitMs > b.LastCommitMs
	}
	return a.ID < b.ID
}

func (q *lagQueue) Len() int      { return len(*q) }
func (q *lagQueue) Swap(i, k int) { (*q)[i], (*q)[k] = (*q)[k], (*q)[i] }
func (q *lagQueue) Push(g any)    { *q = append(*q, g.(*group.Summary)) }

func (q *lagQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
