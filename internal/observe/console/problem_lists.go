package console

import (
	"cmp"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/order"
)

// behindRow is a group that is behind. Its rank is its place among the findings, which are the worst first.
type behindRow struct {
	*diagnosis.GroupRow
	rank     int
	progress *condition.GroupProgress
}

var (
	behindList = list[behindRow]{by: "state", columns: order.Columns[behindRow]{
		order.Name("group", func(b *behindRow) string { return b.Group }),
		order.Name("state", func(b *behindRow) int { return b.rank }),
		order.Quantity("lag", func(b *behindRow) int64 { return b.progress.Lag }),
		order.Quantity("members", func(b *behindRow) int { return b.progress.Members }),
		order.Name("partition", func(b *behindRow) string { return b.Partition }),
		order.Quantity("still", func(b *behindRow) time.Duration { return b.progress.Backlogs[0].Still }),
		order.Quantity("waited", func(b *behindRow) time.Duration { return b.progress.Backlogs[0].Age }),
	}}
	affectedList = list[affectedRow]{by: "state", columns: order.Columns[affectedRow]{
		order.Func("partition", func(a, b *affectedRow) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		}),
		order.Name("state", func(a *affectedRow) int { return stateRank(a.State) }),
		order.Name("leader", func(a *affectedRow) int32 { return a.Leader }),
		order.Func("replicas", func(a, b *affectedRow) int { return slices.Compare(a.Replicas, b.Replicas) }),
		order.Func("isr", func(a, b *affectedRow) int { return slices.Compare(a.ISR, b.ISR) }),
	}}
)

func (r *request) groupsBehind() table[behindRow] {
	var rows []behindRow
	for rank, f := range r.judge(true /* withHistory */).Findings {
		if row := f.Row(); row != nil {
			rows = append(rows, behindRow{row, rank, f.Group})
		}
	}
	return behindList.show(r, rows)
}
