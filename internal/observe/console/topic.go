package console

import (
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
)

type topicPage struct {
	Topic      topicRow
	ID         string
	MinISR     int
	MayRead    bool
	Protection *protection // nil without DescribeConfigs on the cluster
	LastHour   *lastHour
	Partitions []partitionRow
	Pager      pager
	Clients    *topicClients
	Groups     groupListing
	Producers  *listing[inspect.Producer] // nil without Read
	Settings   *settingsTable
	Gaps       []string
}

// protection says whether the cluster refuses to delete a topic or its records.
type protection struct {
	IsProtected bool
	Pattern     string `json:",omitempty"`
}

type partitionRow struct {
	Index, Leader, LeaderEpoch    int32
	State                         string
	Replicas, ISR, ELR            []int32
	LogStart, HighWatermark, Size amount.Count
}

var partitionList = list[partitionRow]{by: "partition", columns: order.Columns[partitionRow]{
	order.Name("partition", func(p *partitionRow) int32 { return p.Index }),
	order.Name("state", func(p *partitionRow) int { return stateRank(p.State) }),
	order.Amount("size", func(p *partitionRow) amount.Count { return p.Size }),
	order.Name("leader", func(p *partitionRow) int32 { return p.Leader }),
	order.Func("replicas", func(a, b *partitionRow) int { return slices.Compare(a.Replicas, b.Replicas) }),
	order.Func("isr", func(a, b *partitionRow) int { return slices.Compare(a.ISR, b.ISR) }),
	order.Amount("start", func(p *partitionRow) amount.Count { return p.LogStart }),
	order.Amount("end", func(p *partitionRow) amount.Count { return p.HighWatermark }),
}}

// stateRank puts the worst state of a partition first.
func stateRank(state string) int {
	return slices.Index([]string{diagnosis.Offline, diagnosis.Unwritable, diagnosis.UnderMinISR, diagnosis.UnderReplicated, diagnosis.InSync}, state)
}

func (r *request) partitionRow(topic string, index int32, p *image.Partition, minISR int) partitionRow {
	state := r.census().StateOf(diagnosis.Partition{Topic: topic, Partition: index}, p, minISR)
	return partitionRow{
		Index: index, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, State: state, Replicas: p.Replicas, ISR: p.ISR, ELR: p.ELR,
	}
}

func (p *partitionRow) setExtent(e inspect.Extent) {
	p.LogStart, p.HighWatermark = amount.Exactly(e.LogStart), amount.Exactly(e.HighWatermark)
	p.Size = amount.Exactly(e.Size)
}

func (r *request) topic(t *image.Topic) page {
	rows := []topicRow{newTopicRow(t, r.census())}
	missing := distinct(r.addSizes(rows), r.addRates(rows))
	p := topicPage{
		Topic: rows[0], ID: t.ID.String(), MinISR: r.minISR(t.Name), MayRead: r.mayTopic(acl.Read, t.Name), Protection: r.protection(t.Name),
		LastHour: r.topicHour(t), Clients: r.clients(t), Producers: r.producers(t),
		Groups: r.listGroups(topicGroupList, inspect.Filter{Of: inspect.Partitions{Topic: t.Name}}),
	}
	p.Gaps = distinct(missing, r.listPartitions(&p, t))
	if r.mayTopic(acl.DescribeConfigs, t.Name) {
		p.Settings = r.settingsTable(r.node.Settings(r.ctx, image.ResourceTopic, t.Name))
	}
	return page{Title: t.Name, Parents: []link{{"Topics", "/topics"}}, template: "topic", data: p, Command: r.command("topics", "--describe", "--topic", t.Name)}
}

func (r *request) protection(topic string) *protection {
	if !r.access.MayCluster(acl.DescribeConfigs) {
		return nil
	}
	settings := r.img.Configs.Get(image.ResourceBroker, "")
	p := &protection{IsProtected: r.c.policies.Get(func(key string) string { return settings[key] }).Protects(topic)}
	if p.IsProtected {
		p.Pattern = inspect.Clip(settings[config.ProtectedTopicsKey])
	}
	return p
}

// listPartitions asks for the offsets and sizes of all partitions only if they decide the order.
func (r *request) listPartitions(p *topicPage, t *image.Topic) (missing []string) {
	rows := make([]partitionRow, len(t.Partitions))
	for index, state := range t.Partitions {
		rows[index] = r.partitionRow(t.Name, int32(index), state, p.MinISR)
	}
	isByExtent := partitionList.isSortedBy(r, "size", "start", "end")
	if isByExtent {
		missing = r.addExtents(t, rows)
	}
	shown := partitionList.show(r, rows)
	if !isByExtent {
		missing = r.addExtents(t, shown.Entries)
	}
	p.Partitions, p.Pager = shown.Entries, shown.Pager
	return missing
}

// addExtents believes only a broker that leads by the image and by its own account.
func (r *request) addExtents(t *image.Topic, rows []partitionRow) (missing []string) {
	of := inspect.Partitions{Topic: t.Name}
	if len(rows) <= inspect.PageSize {
		for _, row := range rows {
			of.Indexes = append(of.Indexes, row.Index)
		}
	}
	leaders, _ := leadersOf(t.Partitions...) // the row of an offline partition says so
	replies := inspect.Extents.AskAll(r.ctx, r.node, leaders, of)
	for _, reply := range replies {
		for i, row := range rows {
			if e, ok := reply.Value[row.Index]; ok && row.Leader == reply.Node {
				rows[i].setExtent(e)
			}
		}
	}
	return gaps(replies)
}

var producerList = list[inspect.Producer]{name: "producers", columns: inspect.ProducerColumns, by: "transaction"}

// producers lists those of some partitions, or without indexes those of all. It needs Read, as DescribeProducers does.
func (r *request) producers(t *image.Topic, indexes ...int32) *listing[inspect.Producer] {
	if !r.mayTopic(acl.Read, t.Name) {
		return nil
	}
	partitions := t.Partitions
	if len(indexes) > 0 {
		partitions = nil
		for _, index := range indexes {
			partitions = append(partitions, t.Partition(index))
		}
	}
	leaders, offline := leadersOf(partitions...)
	l := producerList.gather(r, inspect.Producers, inspect.Filter{Of: inspect.Partitions{Topic: t.Name, Indexes: indexes}}, leaders, "")
	l.addGap(offline)
	return &l
}
