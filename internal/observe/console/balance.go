package console

import (
	"fmt"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/controller/balancer"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/replica"
)

type balancePage struct {
	// Summary says what continuous balancing is doing.
	Summary string
	// Rebalance describes an unfinished run of ottla rebalance, whose later batches are not among the Moves.
	Rebalance string           `json:",omitempty"`
	Tone      string           `json:"-"`
	Balancer  *balancer.Status // nil if the active controller has not responded
	Brokers   table[loadRow]
	Moves     table[moveRow]
	// Relocations are the moves between the directories of one broker.
	Relocations table[relocationRow]
	Gaps        []string
}

// loadRow is a broker. Sizes are bytes.
type loadRow struct {
	ID                int32
	Rack, State       string
	Size, Used, Total amount.Count
	Replicas, Leaders int
	// The differences from the mean of the brokers without a State, such as "+12%".
	SizeSkew, ReplicaSkew, LeaderSkew string
	Bar, MeanBar                      string `json:"-"`
}

// Fill is the percentage of the fullest disk that is used.
func (b *loadRow) Fill() (percent amount.Of[float64]) {
	if b.Total.Value() > 0 {
		percent = amount.Exactly(math.Round(100 * float64(b.Used.Value()) / float64(b.Total.Value())))
	}
	return percent
}

type relocationRow struct {
	inspect.Relocation
	Broker int32
}

var (
	loadList = list[loadRow]{name: "load", by: "broker", columns: order.Columns[loadRow]{
		order.Name("broker", func(b *loadRow) int32 { return b.ID }),
		order.Name("rack", func(b *loadRow) string { return b.Rack }),
		order.Amount("size", func(b *loadRow) amount.Count { return b.Size }),
		order.Quantity("replicas", func(b *loadRow) int { return b.Replicas }),
		order.Quantity("leaders", func(b *loadRow) int { return b.Leaders }),
		order.Amount("disk", (*loadRow).Fill),
	}}
	relocationList = list[relocationRow]{name: "relocations", by: "partition", columns: order.Columns[relocationRow]{
		order.Func("partition", func(a, b *relocationRow) int { return inspect.ComparePartitions(a.TopicPartition, b.TopicPartition) }),
		order.Name("broker", func(m *relocationRow) int32 { return m.Broker }),
		order.Name("from", func(m *relocationRow) string { return m.From }),
		order.Name("to", func(m *relocationRow) string { return m.To }),
		order.Quantity("copied", func(m *relocationRow) int64 { return m.Copied }),
	}}
)

func (r *request) balance() page {
	// The listing leaves out the topics that the viewer may not describe.
	moving := slices.DeleteFunc(slices.Clone(r.census().Reassigning), func(tp replica.TopicPartition) bool {
		return !r.mayTopic(acl.Describe, tp.Topic)
	})
	replies := inspect.Load.AskAll(r.ctx, r.node, r.unfencedBrokers(), moving[:min(len(moving), inspect.MaxSized)])
	p := balancePage{Gaps: gaps(replies)}
	loads := map[int32]*inspect.BrokerLoad{}
	var relocations []relocationRow
	for i, reply := range replies {
		if reply.Err != nil {
			continue
		}
		loads[reply.Node] = &replies[i].Value
		for _, m := range reply.Value.Relocations {
			if r.mayTopic(acl.Describe, m.Topic) {
				relocations = append(relocations, relocationRow{m, reply.Node})
			}
		}
		if more := reply.Value.MoreRelocations; more > 0 {
			p.Gaps = append(p.Gaps, fmt.Sprintf("Broker %d has %s between its directories.", reply.Node, plural(more, "further move")))
		}
	}
	p.Balancer, p.Summary, p.Tone = r.balancerStatus(len(moving))
	p.Rebalance = r.unfinishedRebalance()
	stored := ledger.Read(r.img)
	p.Brokers, p.Relocations = loadList.show(r, r.loadRows(loads, stored.Emptied)), relocationList.show(r, relocations)
	p.Moves = moveList.show(r, r.moveRows(moving, stored, loads))
	command := r.command("rebalance")
	if len(r.census().Reassigning) > 0 {
		command = r.command("reassign-partitions", "--list")
	}
	return page{Title: "Balance", template: "balance", data: p, Command: command}
}

func (r *request) unfinishedRebalance() string {
	type journal struct {
		Request *struct{}
		Later   *balance.Remainder
	}
	j, err := balance.DecodeJournal[journal](r.img.Configs.Get(image.ResourceClientMetrics, balance.JournalName)[balance.JournalStateKey])
	const unfinished = "A run of ottla rebalance is unfinished. It moves one batch at a time, and the table has the running one."
	switch {
	case err != nil:
		return fmt.Sprintf("The journal of ottla rebalance cannot be read: %v.", err)
	case j.Request == nil:
		return ""
	case j.Later == nil:
		return unfinished
	}
	return fmt.Sprintf("%s Its plan has %s (%s) after that.", unfinished, plural(j.Later.Moves, "more move"), byteSize(j.Later.Bytes))
}

// balancerStatus takes the number of moving partitions that the viewer may describe.
func (r *request) balancerStatus(moving int) (status *balancer.Status, summary, tone string) {
	if r.cluster.Leader < 0 {
		return nil, "The state of continuous balancing is unknown: there is no active controller.", "warn"
	}
	s, err := inspect.Balancer.Ask(r.ctx, r.node, r.cluster.Leader, struct{}{})
	if err != nil {
		return nil, fmt.Sprintf("The state of continuous balancing is unknown. Controller %d: %v.", r.cluster.Leader, err), "warn"
	}
	progress := fmt.Sprintf("%s running, %s planned (%s)", plural(s.Running, "move"), number(s.Planned), byteSize(s.PlannedBytes))
	switch {
	case !s.Enabled && moving > 0:
		return &s, "An operator is moving " + plural(moving, "partition") + ". Continuous balancing is off.", "accent"
	case !s.Enabled && len(r.census().Reassigning) > 0:
		return &s, "An operator is moving partitions that you may not describe. Continuous balancing is off.", "accent"
	case !s.Enabled:
		return &s, "Continuous balancing is off. Set ottla.balancer.enable=true, or run ottla rebalance.", "plain"
	case !s.Active:
		return &s, "Continuous balancing is starting.", "plain"
	case s.Paused != "":
		return &s, "Continuous balancing is paused: " + s.Paused + ".", "warn"
	case s.Blocked != "":
		return &s, "Continuous balancing is blocked: " + s.Blocked + ".", "warn"
	case s.Restricted != "":
		return &s, "Continuous balancing makes only urgent moves while " + s.Restricted + ": " + progress + ".", "plain"
	case s.Running+s.Planned > 0:
		return &s, "Continuous balancing has " + progress + ".", "accent"
	}
	return &s, "Continuous balancing is on, and has nothing to move.", "good"
}

func (r *request) loadRows(loads map[int32]*inspect.BrokerLoad, emptied []int32) (rows []loadRow) {
	var largest, sizes, sized, replicas, leaders, members int64
	for b := range r.img.Cluster.Brokers() {
		counts := valueOr(r.census().Brokers[b.ID])
		row := loadRow{ID: b.ID, Rack: valueOr(b.Rack), Replicas: counts.Replicas, Leaders: counts.Leaders}
		l := loads[b.ID]
		if l != nil {
			row.Size = amount.Exactly(l.Size)
		}
		if l != nil && l.Total > 0 {
			row.Used, row.Total = amount.Exactly(l.Used), amount.Exactly(l.Total)
		}
		switch {
		case b.Fenced:
			row.State = "fenced"
		case valueOr(l).Cordoned:
			row.State = "cordoned"
		case slices.Contains(emptied, b.ID):
			row.State = "emptied"
		default:
			replicas, leaders, members = replicas+int64(row.Replicas), leaders+int64(row.Leaders), members+1
			if l != nil {
				sizes, sized = sizes+l.Size, sized+1
			}
		}
		rows, largest = append(rows, row), max(largest, row.Size.Value())
	}
	largest += largest / 10 // the mark of the mean stays visible when all are equal
	for i := range rows {
		row := &rows[i]
		row.Bar, row.MeanBar = percent(row.Size.Value(), largest), percent(sizes/max(sized, 1), largest)
		if row.State == "" && row.Size.IsKnown() {
			row.SizeSkew = skew(row.Size.Value(), sizes, sized)
		}
		if row.State == "" {
			row.ReplicaSkew, row.LeaderSkew = skew(int64(row.Replicas), replicas, members), skew(int64(row.Leaders), leaders, members)
		}
	}
	return rows
}

// skew formats the difference of a value from the mean of count values.
func skew(value, sum, count int64) string {
	if sum == 0 {
		return ""
	}
	if text := fmt.Sprintf("%+.0f%%", 100*(float64(value)*float64(count)/float64(sum)-1)); text[1:] != "0%" {
		return text
	}
	return "±0%"
}
