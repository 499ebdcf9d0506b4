package console

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
)

type partitionPage struct {
	Topic             string
	Partition         partitionRow
	MinISR            int
	LastStable        amount.Count
	PendingISR        []int32
	Replicas          []replicaBar
	Pager             pager           // of Replicas
	Epochs            []inspect.Epoch // oldest first
	Reasons, Remedies []string
	History           []logRow
	Producers         *listing[inspect.Producer] // nil without Read
	MayRead           bool
	Axis              axis `json:"-"`
}

// replicaBar is a replica as its leader sees it, and as it sees itself.
type replicaBar struct {
	Broker                            int32
	Role, Move, Trouble               string
	LogEnd, Lag                       amount.Count // LogEnd is the replica's own if the leader does not know it
	SinceFetch, SinceCaughtUp         amount.Of[time.Duration]
	OwnLogEnd, OwnHighWatermark, Size amount.Count
	Fill                              string `json:"-"`
}

var replicaList = list[replicaBar]{name: "replicas", by: "broker", columns: order.Columns[replicaBar]{
	order.Name("broker", func(b *replicaBar) int32 { return b.Broker }),
	order.Amount("fetch", func(b *replicaBar) amount.Of[time.Duration] { return b.SinceFetch }),
	order.Amount("caught-up", func(b *replicaBar) amount.Of[time.Duration] { return b.SinceCaughtUp }),
	order.Amount("end", func(b *replicaBar) amount.Count { return b.OwnLogEnd }),
	order.Amount("watermark", func(b *replicaBar) amount.Count { return b.OwnHighWatermark }),
	order.Amount("size", func(b *replicaBar) amount.Count { return b.Size }),
}}

// axis is the range of offsets that the bars show. It zooms in on the end of the log, where the
// replicas differ.
type axis struct{ From, To, HighWatermark int64 }

// At is the position of an offset.
func (a axis) At(offset int64) string {
	if offset >= a.To { // also in an empty log
		return "100%"
	}
	return percent(offset-a.From, a.To-a.From)
}

// LabelRight reports whether the high watermark is in the left half.
func (a axis) LabelRight() bool { return a.HighWatermark-a.From < a.To-a.HighWatermark }

// Committed is the length of a bar up to the high watermark.
func (a axis) Committed(logEnd int64) string {
	if a.HighWatermark < 0 {
		return a.At(logEnd)
	}
	return a.At(min(logEnd, a.HighWatermark))
}

func newAxis(p partitionRow, bars []replicaBar) axis {
	var offsets []int64
	highWatermark := int64(-1)
	if p.HighWatermark.IsKnown() {
		highWatermark = p.HighWatermark.Value()
		offsets = append(offsets, highWatermark)
	}
	for _, b := range bars {
		if b.LogEnd.IsKnown() {
			offsets = append(offsets, b.LogEnd.Value())
		}
	}
	if len(offsets) == 0 {
		return axis{HighWatermark: -1}
	}
	low, high := slices.Min(offsets), slices.Max(offsets)
	span := int64(100) // doubles, so that the scale rarely changes between refreshes
	for span/3*2 < high-low && span < 1<<61 {
		span *= 2
	}
	return axis{max(high-span, min(p.LogStart.Value(), low), 0), high, highWatermark}
}

const maxHistory = 15

func (r *request) partition(t *image.Topic, index int32) page {
	state, need := t.Partition(index), r.minISR(t.Name)
	replies := inspect.Replicas.AskAll(r.ctx, r.node, state.Replicas, inspect.Range{Topic: t.Name, First: index, Count: 1})
	leader := leaderAmong(replies, index, state)
	p := partitionPage{
		Topic: t.Name, Partition: r.partitionRow(t.Name, index, state, need), MinISR: need,
		Producers: r.producers(t, index), MayRead: r.mayTopic(acl.Read, t.Name),
	}
	if leader != nil {
		p.Partition.setExtent(inspect.Extent{LogStart: leader.LogStart, HighWatermark: leader.HighWatermark, Size: leader.Size})
		p.LastStable = amount.Exactly(leader.LastStable)
		p.PendingISR, p.Epochs = leader.PendingISR, leader.Epochs
		slices.Reverse(p.Epochs)
	}
	for _, reply := range replies {
		bar := newReplicaBar(reply.Node, state)
		bar.addOwnView(reply.Value[index], reply.Err)
		bar.addLeaderView(leader)
		p.Replicas = append(p.Replicas, bar)
	}
	shown := replicaList.showAll(r, p.Replicas)
	p.Replicas, p.Pager = shown.Entries, shown.Pager
	p.Axis = newAxis(p.Partition, p.Replicas)
	r.explainPartition(&p, partitionID{t.ID, index})
	name := fmt.Sprintf("%s-%d", t.Name, index)
	return page{
		Title: name, Parents: []link{{"Topics", "/topics"}, {t.Name, "/topics/" + t.Name}}, template: "partition", data: p,
		Command: r.command("explain partition " + name),
	}
}

// leaderAmong returns the replica of the broker that leads by the image and by its own account, or nil.
func leaderAmong(replies []inspect.Reply[map[int32]*inspect.Replica], index int32, p *image.Partition) *inspect.Replica {
	for _, reply := range replies {
		if r := reply.Value[index]; reply.Node == p.Leader && r != nil && r.Leads && !r.Offline {
			return r
		}
	}
	return nil
}

func (r *request) explainPartition(p *partitionPage, id partitionID) {
	x := r.ledger().Partition(p.Topic, id.index)
	for _, reason := range x.Reasons {
		p.Reasons = append(p.Reasons, sentence(reason))
	}
	for _, remedy := range x.Cures {
		p.Remedies = append(p.Remedies, sentence(remedy.String()))
	}
	for _, e := range slices.Backward(r.recent()) {
		if about, ok := e.partition(); ok && about == id && len(p.History) < maxHistory {
			p.History = appendRow(p.History, e)
		}
	}
}

func newReplicaBar(id int32, p *image.Partition) replicaBar {
	b := replicaBar{Broker: id, Role: "out of sync", Fill: "out"}
	switch {
	case id == p.Leader:
		b.Role, b.Fill = "leader", "isr"
	case slices.Contains(p.ISR, id):
		b.Role, b.Fill = diagnosis.InSync, "isr"
	case slices.Contains(p.ELR, id):
		b.Role, b.Fill = "ELR", "elr"
	}
	if slices.Contains(p.AddingReplicas, id) {
		b.Move = "adding"
	} else if slices.Contains(p.RemovingReplicas, id) {
		b.Move = "removing"
	}
	return b
}

func (b *replicaBar) addOwnView(own *inspect.Replica, err error) {
	switch {
	case err != nil:
		b.Trouble = err.Error()
	case own == nil:
		b.Trouble = "no log yet"
	case own.Offline:
		b.Trouble = "log directory offline"
	default:
		b.OwnLogEnd, b.OwnHighWatermark = amount.Exactly(own.LogEnd), amount.Exactly(own.HighWatermark)
		b.LogEnd, b.Size = b.OwnLogEnd, amount.Exactly(own.Size)
	}
}

func (b *replicaBar) addLeaderView(leader *inspect.Replica) {
	if leader == nil {
		return
	}
	for _, f := range leader.Followers {
		if f.ID == b.Broker && f.LogEnd >= 0 {
			b.LogEnd = amount.Exactly(f.LogEnd)
			b.SinceFetch, b.SinceCaughtUp = amount.Exactly(f.SinceFetch), amount.Exactly(f.SinceCaughtUp)
		}
	}
	if b.LogEnd.IsKnown() {
		b.Lag = amount.Exactly(max(leader.LogEnd-b.LogEnd.Value(), 0))
	}
}
