package inspect

import (
	"cmp"
	"context"
	"maps"
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Transactions lists the transactional ids that a broker coordinates.
var Transactions = defineOnBroker("sorted-transactions", (*Inspector).transactions)

// Transaction is a transactional id.
type Transaction struct {
	txn.Summary
	Coordinator int32
	OpenFor     amount.Of[time.Duration] // unknown without an open transaction
	Partitions  []string
}

// HasTimeout is false for a transaction in a two-phase commit.
func (t Transaction) HasTimeout() bool { return t.TimeoutMs != math.MaxInt32 }

// TransactionColumns are those of Transactions.
var TransactionColumns = order.Columns[Transaction]{
	order.Name("id", func(t *Transaction) string { return t.ID }),
	order.Name("state", func(t *Transaction) string { return t.State }),
	order.Amount("open", func(t *Transaction) amount.Of[time.Duration] { return t.OpenFor }),
	order.Quantity("timeout", func(t *Transaction) int32 { return t.TimeoutMs }),
	order.Name("coordinator", func(t *Transaction) int32 { return t.Coordinator }),
	order.Quantity("producer", func(t *Transaction) int64 { return t.ProducerID }),
	order.Quantity("epoch", func(t *Transaction) int16 { return t.ProducerEpoch }),
	order.Name("partitions", func(t *Transaction) int { return t.PartitionCount }),
}

func (i *Inspector) transactions(ctx context.Context, f Filter) (l Listing[Transaction], _ error) {
	service, access := i.n.Broker().Coordinators().Transactions(), i.Context(f.Viewer)
	all, err := Await(ctx, service.Summaries)
	if err != nil {
		return l, err
	}
	var rows []Transaction
	nowMs := i.n.Env().Now().UnixMilli()
	for _, t := range all {
		if (f.Open && !t.Open()) || !f.matches(access, acl.ResourceTransactionalID, t.ID) {
			continue
		}
		row := Transaction{Summary: t, Coordinator: i.n.ID()}
		if t.Open() {
			row.OpenFor = amount.Exactly(duration.Millis(max(nowMs-t.StartMs, 0)))
		}
		rows = append(rows, row)
	}
	if f.By.Key() == "partitions" {
		err = addPartitions(ctx, service, access, rows)
		return listingOf(TransactionColumns, rows, f.Page, service.Stats()), err
	}
	l = listingOf(TransactionColumns, rows, f.Page, service.Stats())
	return l, addPartitions(ctx, service, access, l.Entries)
}

// addPartitions lists and counts the partitions of transactions, without those that the viewer may not describe.
func addPartitions(ctx context.Context, service *txn.Service, access *rpc.Context, rows []Transaction) error {
	req := protocol.NewDescribeTransactionsRequest()
	var described []*Transaction
	for k, t := range rows {
		if t.PartitionCount > 0 {
			req.TransactionalIds = append(req.TransactionalIds, t.ID)
			described = append(described, &rows[k])
		}
	}
	resp, err := handle(ctx, service.DescribeTransactions, 0, req)
	if err != nil {
		return err
	}
	for k, d := range resp.TransactionStates {
		list := partitionList{access: access}
		for _, t := range d.Topics {
			list.addTopic(t.Topic, t.Partitions)
		}
		described[k].Partitions = list.lines()
		described[k].PartitionCount = list.count
	}
	return nil
}

// Held lists the partitions led by a broker whose last stable offset an open transaction holds back.
var Held = defineOnBroker("sorted-held", (*Inspector).held)

// HeldPartition is a row of Held.
type HeldPartition struct {
	replica.TopicPartition
	LastStable, Behind int64
	// Producer is nil unless the viewer may read the topic, which DescribeProducers requires.
	Producer *replica.Producer
	Idle     amount.Of[time.Duration] // since the producer's last record here, by the leader's clock
	// Transaction is nil unless a coordinator has it, and the viewer may describe its id.
	Transaction *condition.Transaction
}

// HeldColumns are those of Held.
var HeldColumns = order.Columns[HeldPartition]{
	order.Func("partition", func(a, b *HeldPartition) int { return ComparePartitions(a.TopicPartition, b.TopicPartition) }),
	order.Quantity("behind", func(h *HeldPartition) int64 { return h.Behind }),
	order.Name("by", func(h *HeldPartition) string { return cmp.Or(h.Transaction, new(condition.Transaction)).ID }),
	order.Amount("open", (*HeldPartition).OpenFor),
	order.Amount("idle", func(h *HeldPartition) amount.Of[time.Duration] { return h.Idle }),
	order.Quantity("stable", func(h *HeldPartition) int64 { return h.LastStable }),
}

// OpenFor returns the age of the transaction.
func (h *HeldPartition) OpenFor() (age amount.Of[time.Duration]) {
	if h.Transaction != nil {
		age = amount.Exactly(h.Transaction.Age)
	}
	return age
}

func (i *Inspector) held(ctx context.Context, f Filter) (Listing[HeldPartition], error) {
	all, producers := i.heldPartitions(f.Viewer), map[int64]bool{}
	for _, h := range all {
		if h.Producer != nil {
			producers[h.Producer.ID] = true
		}
	}
	transactions := i.transactionsOn(ctx, i.leadersOf([]string{txn.StateTopic}), transactionsBy{f.Viewer, producers})
	for k, h := range all {
		if h.Producer != nil {
			all[k].Transaction = transactions[h.Producer.ID]
		}
	}
	return listingOf(HeldColumns, all, f.Page, coordinator.Stats{}), nil
}

func (i *Inspector) heldPartitions(v Viewer) (all []HeldPartition) {
	access := i.Context(v)
	var s replica.Status
	i.n.Replicas().Each(func(p *replica.Partition) {
		p.Describe(&s, 0)
		log := p.Log()
		if log == nil || !s.Leads || s.LastStable >= s.HighWatermark || !access.May(acl.Describe, acl.ResourceTopic, p.Topic) {
			return
		}
		open := log.OpenTransactions()
		if len(open) == 0 { // its marker is being replicated
			return
		}
		h := HeldPartition{TopicPartition: p.Name(), LastStable: s.LastStable, Behind: s.HighWatermark - s.LastStable}
		if access.May(acl.Read, acl.ResourceTopic, p.Topic) {
			h.Producer, h.Idle = new(open[0]), amount.AtLeast(log.ProducerIdleFor(open[0].ID))
		}
		all = append(all, h)
	})
	return all
}

// transactionsOn asks some coordinators for the open transactions of producers. It leaves out those that do not respond soon.
func (i *Inspector) transactionsOn(ctx context.Context, brokers []int32, by transactionsBy) map[int64]*condition.Transaction {
	if len(by.Producers) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout/4) // the caller's result is useful without them
	defer cancel()
	all := map[int64]*condition.Transaction{}
	for _, reply := range openTransactions.AskAll(ctx, i, brokers, by) {
		maps.Copy(all, reply.Value)
	}
	return all
}
