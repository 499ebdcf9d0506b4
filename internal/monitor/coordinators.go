package monitor

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/inspect"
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
	all, err := inspect.Await(ctx, c.n.Broker().Coordinators().Transactions().Summaries)
	if err != nil {
		return
	}
	open, oldest, now := 0, int64(0), c.n.Env().Now().UnixMilli()
	for _, t := range all {
		if !t.Open() {
			continue
		}
		if open++; t.StartMs > 0 {
			oldest = max(oldest, now-t.StartMs)
		}
	}
	e.gauge("ottla_transactional_ids", "Transactional ids that this broker coordinates.", float64(len(all)))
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
	e.gauge("kafka_coordinator_group_groupmetadatamanager_numoffsets", "Committed offsets that this broker coordinates.", float64(offsets))
}

// maxGroupLabel bounds a group id in a label, which every partition of the group repeats.
const maxGroupLabel = 1024

// lag reports consumer lag under the names of kafka_exporter. It takes whole groups in the order of
// their ids while they fit, so that the same series appear in each scrape.
func (c *collector) lag(ctx context.Context, e *exposition, groups []group.Summary) {
	labels := []string{"consumergroup", "topic", "partition"}
	current := e.family(gauge, "kafka_consumergroup_current_offset", "The committed offset of a group.", labels...)
	lag := e.family(gauge, "kafka_consumergroup_lag", "Offsets between a group's committed offset and the high watermark.", labels...)
	caughtUp := e.family(gauge, "ottla_consumergroup_caught_up", "1 if a group's lag holds no record to read, only deleted or aborted ones and transaction markers.", labels...)
	groups = slices.DeleteFunc(groups, func(g group.Summary) bool { return g.Offsets == 0 })
	slices.SortFunc(groups, func(a, b group.Summary) int { return strings.Compare(a.ID, b.ID) })
	var ids []string
	left := c.n.Config().Int("ottla.metrics.max.group.offsets")
	for _, g := range groups {
		if g.Offsets <= left && len(g.ID) <= maxGroupLabel {
			ids, left = append(ids, g.ID), left-g.Offsets
		}
	}
	positions, err := c.inspector.Positions(ctx, ids)
	if err != nil {
		ids = nil
	}
	e.gauge("ottla_groups_without_lag_metrics", "Groups left out of the lag metrics, as by ottla.metrics.max.group.offsets.", float64(len(groups)-len(ids)))
	for _, p := range positions {
		partition := strconv.Itoa(int(p.Partition))
		current(float64(p.Offset), p.Group, p.Topic, partition)
		if p.Lag >= 0 {
			lag(float64(p.Lag), p.Group, p.Topic, partition)
		}
	}
	for _, p := range c.inspector.CaughtUp(ctx, positions) {
		caughtUp(1, p.Group, p.Topic, strconv.Itoa(int(p.Partition)))
	}
}
