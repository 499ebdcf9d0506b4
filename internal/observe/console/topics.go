package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/replica"
)

type topicsPage struct {
	Search string
	Topics []topicRow
	Pager  pager
	Gaps   []string
}

// topicRow sums up a topic. Size is that of all replicas; unknown numbers are -1.
type topicRow struct {
	Name                    string
	Replicas                int
	Health                  diagnosis.Counts
	Size, BytesIn, BytesOut int64
}

func (r *request) topics() page {
	p := topicsPage{Search: strings.TrimSpace(r.query.Get("q"))}
	var shown []*image.Topic
	total, skip := 0, r.skip()
	for t := range r.img.Topics.All() {
		if !strings.Contains(t.Name, p.Search) || !r.mayTopic(acl.Describe, t.Name) {
			continue
		}
		if total++; total > skip && len(shown) < inspect.PageSize {
			shown = append(shown, t)
		}
	}
	p.Pager = r.pager(total)
	p.Topics, p.Gaps = r.topicRows(shown)
	return page{Title: "Topics", template: "topics", data: p, Command: r.command("topics", "--describe")}
}

func (r *request) topicRows(topics []*image.Topic) (rows []topicRow, missing []string) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	replies := inspect.Topics.AskAll(r.ctx, r.node, r.unfencedBrokers(), names)
	for _, t := range topics {
		row := topicRow{Name: t.Name, Health: valueOr(r.census().Topics[t.Name]), Size: -1, BytesIn: -1, BytesOut: -1}
		if row.Health.Partitions = len(t.Partitions); len(t.Partitions) > 0 {
			row.Replicas = len(t.Partitions[0].Replicas) - len(t.Partitions[0].AddingReplicas)
		}
		for _, reply := range replies {
			if u, ok := reply.Value[t.Name]; ok {
				addKnown(&row.Size, u.Size)
				addKnown(&row.BytesIn, r.c.rates.of(meterKey{reply.Node, "in", t.Name}, u.BytesIn))
				addKnown(&row.BytesOut, r.c.rates.of(meterKey{reply.Node, "out", t.Name}, u.BytesOut))
			}
		}
		rows = append(rows, row)
	}
	return rows, gaps(replies)
}

func addKnown(sum *int64, n int64) {
	if n >= 0 {
		*sum = max(*sum, 0) + n
	}
}

type topicPage struct {
	Topic      topicRow
	ID         string
	MinISR     int
	MayRead    bool
	Partitions []partitionRow
	Producers  []producerRow
	Settings   *settingsTable
	Pager      pager
	Gaps       []string
}

type partitionRow struct {
	Index, Leader, LeaderEpoch    int32
	State                         string
	Replicas, ISR, ELR            []int32
	LogStart, HighWatermark, Size int64
}

type producerRow struct {
	Partition int32
	replica.Producer
}

func (r *request) partitionRow(topic string, index int32, p *image.Partition, minISR int, leader *inspect.Replica) partitionRow {
	state := r.census().StateOf(diagnosis.Partition{Topic: topic, Partition: index}, p, minISR)
	row := partitionRow{index, p.Leader, p.LeaderEpoch, state, p.Replicas, p.ISR, p.ELR, -1, -1, -1}
	if leader != nil {
		row.LogStart, row.HighWatermark, row.Size = leader.LogStart, leader.HighWatermark, leader.Size
	}
	return row
}

type replicaReplies []inspect.Reply[map[int32]*inspect.Replica]

// leader returns the replica of the broker that leads by the image and by its own account, or nil.
func (all replicaReplies) leader(index int32, p *image.Partition) *inspect.Replica {
	for _, reply := range all {
		if r := reply.Value[index]; reply.Node == p.Leader && r != nil && r.Leads {
			return r
		}
	}
	return nil
}

func (r *request) topic(t *image.Topic) page {
	rows, missing := r.topicRows([]*image.Topic{t})
	p := topicPage{
		Topic: rows[0], ID: t.ID.String(), MinISR: r.minISR(t.Name),
		MayRead: r.mayTopic(acl.Read, t.Name), Pager: r.pager(len(t.Partitions)), Gaps: missing,
	}
	first := int32(r.skip())
	var replies replicaReplies = inspect.Replicas.AskAll(r.ctx, r.node, r.unfencedBrokers(), inspect.Range{Topic: t.Name, First: first, Count: inspect.PageSize})
	for index := first; index < first+inspect.PageSize && t.Partition(index) != nil; index++ {
		leader := replies.leader(index, t.Partition(index))
		p.Partitions = append(p.Partitions, r.partitionRow(t.Name, index, t.Partition(index), p.MinISR, leader))
		p.Producers = append(p.Producers, r.producers(t.Name, index, leader)...)
	}
	slices.SortStableFunc(p.Producers, func(a, b producerRow) int { return int(min(b.TxnStart, 0) - min(a.TxnStart, 0)) }) // open ones first
	p.Producers = p.Producers[:min(len(p.Producers), inspect.PageSize)]
	if r.mayTopic(acl.DescribeConfigs, t.Name) {
		p.Settings = r.settingsTable(r.node.Settings(r.ctx, image.ResourceTopic, t.Name))
	}
	return page{Title: t.Name, Parents: []link{{"Topics", "/topics"}}, template: "topic", data: p, Command: r.command("topics", "--describe", "--topic", t.Name)}
}

// producers needs Read, as DescribeProducers does.
func (r *request) producers(topic string, index int32, leader *inspect.Replica) (rows []producerRow) {
	if leader != nil && r.mayTopic(acl.Read, topic) {
		for _, p := range leader.Producers {
			rows = append(rows, producerRow{index, p})
		}
	}
	return rows
}

type recordsPage struct {
	inspect.RecordPage
	Older, Newer, Oldest, Newest string
	Gaps                         []string
}

func (r *request) records(t *image.Topic, index int32) page {
	at := inspect.Place{TopicPartition: replica.TopicPartition{Topic: t.Name, Partition: index}, Offset: -1}
	var err error
	if text := r.query.Get("offset"); text != "" {
		if at.Offset, err = parseOffset(text); err != nil {
			return failed(http.StatusBadRequest, "The offset must be a number that is not negative.")
		}
	}
	p := recordsPage{Oldest: r.with("offset", "0"), Newest: r.with("offset", "")}
	if leader := t.Partition(index).Leader; leader == image.NoLeader {
		p.Gaps = []string{"The partition has no leader."}
	} else if p.RecordPage, err = inspect.Records.Ask(r.ctx, r.node, leader, at); err != nil {
		p.Gaps = []string{gap(leader, err)}
	}
	if p.First > p.LogStart {
		p.Older = r.with("offset", fmt.Sprint(max(p.First-inspect.RecordsPerPage, 0)))
	}
	if p.Next < p.HighWatermark {
		p.Newer = r.with("offset", fmt.Sprint(p.Next))
	}
	from := p.First
	if p.Remote > 0 && p.First == p.LogStart { // a consumer also reads what the page cannot show
		from = min(max(at.Offset, p.LogStart-p.Remote), from)
	}
	return page{
		Title: "Records", Still: true, template: "records", data: p,
		Parents: []link{{"Topics", "/topics"}, {t.Name, "/topics/" + t.Name}, {fmt.Sprint("Partition ", index), fmt.Sprintf("/topics/%s/%d", t.Name, index)}},
		Command: r.consumeCommand(t.Name, index, from),
	}
}
