package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/observe/samples"
)

type topicsPage struct {
	Search string
	Topics []topicRow
	Pager  pager
	Gaps   []string
}

// topicRow sums up a topic. Size is that of all replicas, and the rates are those of the brokers' latest samples.
type topicRow struct {
	Name              string
	Replicas          int
	Health            diagnosis.Counts
	Size              amount.Count
	BytesIn, BytesOut amount.Of[float64]

	topic *image.Topic
}

var topicList = list[topicRow]{by: "name", columns: order.Columns[topicRow]{
	order.Name("name", func(t *topicRow) string { return t.Name }),
	order.Func("state", func(a, b *topicRow) int { // the worst first
		return cmp.Or(b.Health.Offline-a.Health.Offline, b.Health.Unwritable-a.Health.Unwritable,
			b.Health.UnderMinISR-a.Health.UnderMinISR, b.Health.UnderReplicated-a.Health.UnderReplicated)
	}),
	order.Amount("size", func(t *topicRow) amount.Count { return t.Size }),
	order.Amount("produce", func(t *topicRow) amount.Of[float64] { return t.BytesIn }),
	order.Amount("fetch", func(t *topicRow) amount.Of[float64] { return t.BytesOut }),
	order.Quantity("partitions", func(t *topicRow) int { return t.Health.Partitions }),
	order.Quantity("replicas", func(t *topicRow) int { return t.Replicas }),
}}

func (r *request) topics() page {
	return page{Title: "Topics", template: "topics", data: r.listTopics(topicList), Command: r.command("topics", "--describe")}
}

// listTopics asks for the sizes of all topics only if they decide the order.
func (r *request) listTopics(l list[topicRow]) topicsPage {
	p, census := topicsPage{Search: strings.TrimSpace(r.query.Get("q"))}, r.census()
	var rows []topicRow
	for t := range r.img.Topics.All() {
		if inspect.NameMatches(t.Name, p.Search) && r.mayTopic(acl.Describe, t.Name) {
			rows = append(rows, newTopicRow(t, census))
		}
	}
	p.Gaps = r.addRates(rows)
	isBySize := l.isSortedBy(r, "size")
	if isBySize {
		p.Gaps = distinct(p.Gaps, r.addSizes(rows))
	}
	shown := l.show(r, rows)
	if !isBySize {
		p.Gaps = distinct(p.Gaps, r.addSizes(shown.Entries))
	}
	p.Topics, p.Pager = shown.Entries, shown.Pager
	return p
}

func newTopicRow(t *image.Topic, census *diagnosis.Census) topicRow {
	row := topicRow{Name: t.Name, Health: valueOr(census.Topics[t.Name]), topic: t}
	row.Health.Partitions = len(t.Partitions)
	if len(t.Partitions) > 0 {
		row.Replicas = len(t.Partitions[0].Replicas) - len(t.Partitions[0].AddingReplicas)
	}
	return row
}

// addSizes gives a topic an exact size only if each of its replicas is counted.
func (r *request) addSizes(rows []topicRow) (missing []string) {
	if len(rows) == 0 {
		return nil
	}
	var names []string // none stands for all
	if len(rows) <= inspect.PageSize {
		for _, row := range rows {
			names = append(names, row.Name)
		}
	}
	replies := inspect.Topics.AskAll(r.ctx, r.node, r.unfencedBrokers(), names)
	for i := range rows {
		size, uncounted := int64(0), 0
		for _, p := range rows[i].topic.Partitions {
			uncounted += len(p.Replicas)
		}
		for _, reply := range replies {
			u := reply.Value[rows[i].Name]
			size += u.Size
			uncounted -= u.Logs
		}
		rows[i].Size = amount.Exactly(size).PartialIf(uncounted > 0)
	}
	return gaps(replies)
}

// addRates gives a topic exact rates only if each unfenced broker with one of its replicas has a sample. The samples
// also cover some seconds in which a broker that is fenced now has served.
func (r *request) addRates(rows []topicRow) (missing []string) {
	replies := inspect.TopicRates.AskAll(r.ctx, r.node, r.unfencedBrokers(), struct{}{})
	var latest samples.Joined
	for _, reply := range replies {
		latest = append(latest, &samples.Sample{Serving: reply.Value.Serving, IsServing: reply.Value.IsServing})
	}
	var lacking []int32
	for b := range r.img.Cluster.Brokers() {
		if b.Fenced && latest.LacksBroker() {
			lacking = append(lacking, b.ID)
		}
	}
	for i := range rows {
		var sum inspect.ByteRates
		isPartial := slices.ContainsFunc(lacking, func(id int32) bool { return hasReplicaOn(rows[i].topic, id) })
		for _, reply := range replies {
			rates := reply.Value.Topics[rows[i].Name]
			sum.In += rates.In
			sum.Out += rates.Out
			isPartial = isPartial || (!reply.Value.IsKnown && hasReplicaOn(rows[i].topic, reply.Node))
		}
		rows[i].BytesIn, rows[i].BytesOut = amount.Exactly(sum.In).PartialIf(isPartial), amount.Exactly(sum.Out).PartialIf(isPartial)
	}
	return gaps(replies)
}

func hasReplicaOn(t *image.Topic, broker int32) bool {
	return slices.ContainsFunc(t.Partitions, func(p *image.Partition) bool { return p.HasReplica(broker) })
}
