package console

import (
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

var (
	transactionList = list[inspect.Transaction]{columns: inspect.TransactionColumns, by: "id"}
	heldList        = list[inspect.HeldPartition]{name: "held", columns: inspect.HeldColumns, by: "-behind"}
)

type transactionsPage struct {
	List listing[inspect.Transaction]
	Open bool
	Held listing[inspect.HeldPartition]
	// HasACLs is set if topics can be hidden from the viewer.
	HasACLs bool `json:",omitempty"`
}

func (r *request) transactions() page {
	f := inspect.Filter{Search: r.query.Get("q"), Open: r.query.Has("open")}
	p := transactionsPage{
		List: transactionList.gather(r, inspect.Transactions, f, r.unfencedBrokers(), txn.StateTopic), Open: f.Open,
		Held:    heldList.gather(r, inspect.Held, inspect.Filter{}, r.unfencedBrokers(), ""),
		HasACLs: r.node.Node().Authorizer() != nil,
	}
	var partitions []*image.Partition
	for name, counts := range r.census().Topics {
		if t := r.img.Topics.ByName(name); counts.Offline > 0 && r.mayTopic(acl.Describe, name) {
			partitions = append(partitions, t.Partitions...)
		}
	}
	_, offline := leadersOf(partitions...)
	p.Held.addGap(offline)
	return page{Title: "Transactions", template: "transactions", data: p, Command: r.command("transactions", "list")}
}
