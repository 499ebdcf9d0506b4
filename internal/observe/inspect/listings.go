package inspect

import (
	"context"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Filter selects one page of the ids that a viewer may describe.
type Filter struct {
	Viewer
	Search string // a part of the id
	From   string // the smallest id
	Open   bool   // only open transactions
	Record Place  // whose Readers are listed
}

// Listing is one page in the order of the ids, and the first entry of the next page.
type Listing[T any] struct {
	Entries []T
	Total   int // matches on all pages
	Loading int // shards whose entries are missing
}

// pageOf selects a page without sorting everything.
func pageOf[T any](i *Inspector, f Filter, resourceType int8, all []T, id func(T) string) (page []T, total int) {
	access := i.Context(f.Viewer)
	for _, entry := range all {
		name := id(entry)
		if !strings.Contains(name, f.Search) || !access.May(acl.Describe, resourceType, name) {
			continue
		}
		if total++; name < f.From || len(page) > PageSize && name > id(page[PageSize]) {
			continue
		}
		at, _ := slices.BinarySearchFunc(page, name, func(e T, name string) int { return strings.Compare(id(e), name) })
		page = slices.Insert(page[:min(len(page), PageSize)], at, entry)
	}
	return page, total
}

// Groups lists the groups that a broker coordinates.
var Groups = defineOnBroker("groups", (*Inspector).groups)

// ListedGroup is a group with its lag, which is -1 if any part of it is unknown.
type ListedGroup struct {
	ID, Type, State string
	Coordinator     int32
	Lag             int64
}

// maxListedOffsets bounds the committed offsets whose lag one listing adds up.
const maxListedOffsets = 20_000

func (i *Inspector) groups(ctx context.Context, f Filter) (l Listing[ListedGroup], _ error) {
	all, err := Await(ctx, i.n.Groups().Summaries)
	if err != nil {
		return l, err
	}
	all, l.Total = pageOf(i, f, acl.ResourceGroup, all, func(g group.Summary) string { return g.ID })
	l.Loading = i.n.Groups().Stats().Loading
	lags := i.totalLags(ctx, f.Viewer, all)
	for _, g := range all {
		lag, known := lags[g.ID]
		if !known {
			lag = -1
		}
		l.Entries = append(l.Entries, ListedGroup{g.ID, g.Type, g.State, i.n.ID(), lag})
	}
	return l, nil
}

func (i *Inspector) totalLags(ctx context.Context, v Viewer, groups []group.Summary) map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, Timeout*2/3)
	defer cancel()
	var ids []string
	left := maxListedOffsets
	for _, g := range groups {
		if g.Offsets > 0 && g.Offsets <= left {
			ids, left = append(ids, g.ID), left-g.Offsets
		}
	}
	positions, _ := i.Positions(ctx, ids) // the listing is useful without lags
	lags := map[string]int64{}
	for _, p := range i.visible(v, positions) {
		lags[p.Group] = addLag(lags[p.Group], p.Lag)
	}
	return lags
}

func addLag(sum, lag int64) int64 {
	if sum < 0 || lag < 0 {
		return -1
	}
	return sum + lag
}

func (i *Inspector) visible(v Viewer, all []Position) []Position {
	access := i.Context(v)
	return slices.DeleteFunc(all, func(p Position) bool { return !access.May(acl.Describe, acl.ResourceTopic, p.Topic) })
}

// Transactions lists the transactional ids that a broker coordinates.
var Transactions = defineOnBroker("transactions", (*Inspector).transactions)

// Transaction is a transactional id.
type Transaction struct {
	txn.Summary
	Coordinator, TimeoutMs int32
	ProducerEpoch          int16
	Partitions             []string
}

func (i *Inspector) transactions(ctx context.Context, f Filter) (l Listing[Transaction], _ error) {
	service := i.n.Broker().Coordinators().Transactions()
	all, err := Await(ctx, service.Summaries)
	if err != nil {
		return l, err
	}
	all = slices.DeleteFunc(all, func(t txn.Summary) bool { return f.Open && !t.Open() })
	all, l.Total = pageOf(i, f, acl.ResourceTransactionalID, all, func(t txn.Summary) string { return t.ID })
	l.Loading = service.Stats().Loading
	req := protocol.NewDescribeTransactionsRequest()
	for _, t := range all {
		req.TransactionalIds = append(req.TransactionalIds, t.ID)
	}
	resp, err := handle(ctx, service.DescribeTransactions, 0, req)
	if err != nil {
		return l, err
	}
	for k, d := range resp.TransactionStates {
		list := partitionList{access: i.Context(f.Viewer)}
		for _, t := range d.Topics {
			list.addTopic(t.Topic, t.Partitions)
		}
		l.Entries = append(l.Entries, Transaction{all[k], i.n.ID(), d.TransactionTimeoutMs, d.ProducerEpoch, list.items})
	}
	return l, nil
}
