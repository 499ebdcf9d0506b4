package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

// moveRow is a running reassignment. Size and Copied count all new replicas.
type moveRow struct {
	replica.TopicPartition
	Adding, Removing []int32
	Reason           string // empty for an operator's move
	Size, Copied     amount.Count
	Rate             amount.Of[float64]
	// Throttle is the lowest limit on one of the move's brokers, in bytes per second, or 0. All moves of that broker share it.
	Throttle int64
}

var moveList = list[moveRow]{name: "moves", by: "partition", columns: order.Columns[moveRow]{
	order.Func("partition", func(a, b *moveRow) int { return inspect.ComparePartitions(a.TopicPartition, b.TopicPartition) }),
	order.Func("from", func(a, b *moveRow) int { return slices.Compare(a.Removing, b.Removing) }),
	order.Func("to", func(a, b *moveRow) int { return slices.Compare(a.Adding, b.Adding) }),
	order.Amount("copied", func(m *moveRow) amount.Count { return m.Copied }),
	order.Amount("rate", func(m *moveRow) amount.Of[float64] { return m.Rate }),
	order.Quantity("throttle", func(m *moveRow) int64 { return m.Throttle }),
	order.Name("by", func(m *moveRow) string { return m.Reason }),
}}

// moveRows describes reassignments. The Sizes of each load are parallel to them.
func (r *request) moveRows(moving []replica.TopicPartition, stored ledger.Ledger, loads map[int32]*inspect.BrokerLoad) (rows []moveRow) {
	throttles := throttleReader{img: r.img, lists: map[string]map[string]bool{}}
	balancerRate := ledger.Rate(r.node.Node().Config(), r.img)
	for i, tp := range moving {
		t := r.img.Topics.ByName(tp.Topic)
		p := t.Partition(tp.Partition)
		row := moveRow{TopicPartition: tp, Adding: p.AddingReplicas, Removing: p.RemovingReplicas, Throttle: throttles.of(tp, p)}
		if m := stored.Find(protocol.PartitionID{TopicID: t.ID, Partition: tp.Partition}); m.Matches(p) {
			row.Reason, row.Throttle = cmp.Or(m.Reason, "balance"), lowestLimit(row.Throttle, balancerRate)
		}
		r.addProgress(&row, p.Leader, func(broker int32) (size amount.Count) {
			if sizes := valueOr(loads[broker]).Sizes; i < len(sizes) {
				size = amount.Exactly(sizes[i])
			}
			return size
		})
		rows = append(rows, row)
	}
	return rows
}

func (r *request) addProgress(row *moveRow, leader int32, sizeOn func(broker int32) amount.Count) {
	if !sizeOn(leader).IsKnown() {
		return
	}
	size, copied := sizeOn(leader).Value(), int64(0)
	row.Size = amount.Exactly(size * int64(len(row.Adding)))
	isPartial := false
	for _, id := range row.Adding {
		copied += min(sizeOn(id).Value(), size)
		isPartial = isPartial || !sizeOn(id).IsKnown()
	}
	row.Copied = amount.Exactly(copied).PartialIf(isPartial)
	if !isPartial {
		row.Rate = amount.Exactly(float64(r.c.rates.of(meterKey{leader, "moved", fmt.Sprint(row.TopicPartition, row.Adding)}, copied)))
	}
}

// lowestLimit takes 0 for no limit.
func lowestLimit(a, b int64) int64 {
	if a <= 0 || b <= 0 {
		return max(a, b, 0)
	}
	return min(a, b)
}

// throttleReader reads Kafka's replication throttles from an image.
type throttleReader struct {
	img   *image.Image
	lists map[string]map[string]bool // the items of each list of replicas, by its text
}

func (t throttleReader) of(name replica.TopicPartition, p *image.Partition) int64 {
	limit := t.limit(name, p.Leader, balance.LeaderReplicas, balance.LeaderRate)
	for _, id := range p.AddingReplicas {
		limit = lowestLimit(limit, t.limit(name, id, balance.FollowerReplicas, balance.FollowerRate))
	}
	return limit
}

func (t throttleReader) limit(name replica.TopicPartition, broker int32, listKey, rateKey string) int64 {
	text := t.img.Configs.Get(image.ResourceTopic, name.Topic)[listKey]
	if t.lists[text] == nil {
		t.lists[text] = map[string]bool{}
		for item := range strings.SplitSeq(text, ",") {
			t.lists[text][strings.TrimSpace(item)] = true
		}
	}
	if !t.lists[text]["*"] && !t.lists[text][fmt.Sprint(name.Partition, ":", broker)] {
		return 0
	}
	own, defaults := t.img.Configs.Get(image.ResourceBroker, fmt.Sprint(broker)), t.img.Configs.Get(image.ResourceBroker, "")
	rate, _ := strconv.ParseInt(cmp.Or(own[rateKey], defaults[rateKey]), 10, 64) // without one, there is no limit
	return rate
}
