package inspect

import (
	"cmp"
	"context"
	"time"

	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/order"
)

// Producers lists the idempotent producers of those partitions in Filter.Of that a broker leads.
var Producers = defineOnBroker("producers", (*Inspector).producersOf)

// Producer is the state of one producer in one partition.
type Producer struct {
	Partition    int32
	ID           int64
	Epoch        int16
	LastSequence amount.Count
	Idle         amount.Of[time.Duration] // since its last record here, by the leader's clock
	OpenFrom     *int64                   // the first offset of its open transaction, or nil
}

// ProducerColumns are those of Producers.
var ProducerColumns = order.Columns[Producer]{
	order.Name("partition", func(p *Producer) int32 { return p.Partition }),
	order.Quantity("id", func(p *Producer) int64 { return p.ID }),
	order.Quantity("epoch", func(p *Producer) int16 { return p.Epoch }),
	order.Amount("sequence", func(p *Producer) amount.Count { return p.LastSequence }),
	order.Amount("idle", func(p *Producer) amount.Of[time.Duration] { return p.Idle }),
	order.Func("transaction", func(a, b *Producer) int { return cmp.Compare(a.transactionRank(), b.transactionRank()) }),
}

// transactionRank puts the open transactions first.
func (p *Producer) transactionRank() uint64 {
	if p.OpenFrom == nil {
		return 1 << 63
	}
	return uint64(*p.OpenFrom)
}

// producersOf holds the producers of only one partition at a time, and looks up how long all are idle only if that is the order.
func (i *Inspector) producersOf(ctx context.Context, f Filter) (l Listing[Producer], _ error) {
	logs := i.ledLogs(f.Of)
	addIdle := func(rows []Producer) {
		for k, p := range rows {
			rows[k].Idle = amount.AtLeast(logs[p.Partition].ProducerIdleFor(p.ID))
		}
	}
	limit, isByIdle := min(max(f.Number, 1), MaxPage)*PageSize, f.By.Key() == "idle"
	for index, log := range logs {
		if ctx.Err() != nil {
			return l, errBusy
		}
		from := len(l.Entries)
		for _, p := range log.Producers() {
			row := Producer{Partition: index, ID: p.ID, Epoch: p.Epoch, LastSequence: amount.Exactly(int64(p.LastSequence))}
			if p.TxnStart >= 0 {
				row.OpenFrom = new(p.TxnStart)
			}
			l.Entries = append(l.Entries, row)
		}
		l.Total += len(l.Entries) - from
		if isByIdle {
			addIdle(l.Entries[from:])
		}
		if len(l.Entries) > 4*limit {
			l.Entries = ProducerColumns.First(l.Entries, f.By, limit)
		}
	}
	l.Entries = ProducerColumns.First(l.Entries, f.By, limit)
	if !isByIdle {
		addIdle(l.Entries)
	}
	return l, nil
}
