package inspect

import (
	"cmp"
	"context"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/order"
)

// Groups lists the groups that a broker coordinates.
var Groups = defineOnBroker("sorted-groups", (*Inspector).groups).onOwnConnection()

// ListedGroup is a row of Groups.
type ListedGroup struct {
	ID, Type, State string
	// Trouble is the group's state on the page of problems, which Filter.Troubles supplies.
	Trouble     string `json:",omitempty"`
	Coordinator int32
	Members     int
	GroupLag
}

// urgency is lowest for a group that is stuck. A group without members is often meant to be so.
func (g *ListedGroup) urgency() int {
	isStuck := g.Trouble == string(Stuck) || g.Trouble == string(Stopped)
	return slices.Index([]bool{isStuck, g.Trouble != "" && g.Members > 0, g.Trouble != "", true}, true)
}

// GroupColumns are those of Groups.
var GroupColumns = order.Columns[ListedGroup]{
	order.Name("id", func(g *ListedGroup) string { return g.ID }),
	order.Func("state", func(a, b *ListedGroup) int { // the worst first
		return cmp.Or(cmp.Compare(a.urgency(), b.urgency()), cmp.Compare(a.Trouble, b.Trouble), cmp.Compare(a.State, b.State))
	}),
	order.Lag("lag", func(g *ListedGroup) amount.Count {
		if g.Partitions == 0 { // no failure hides the lag of a group that reads nothing
			return amount.Exactly[int64](0)
		}
		return g.Lag
	}),
	order.Quantity("members", func(g *ListedGroup) int { return g.Members }),
	order.Name("type", func(g *ListedGroup) string { return g.Type }),
	order.Name("coordinator", func(g *ListedGroup) int32 { return g.Coordinator }),
}

// groups finds the lag of all groups only if it decides which are listed.
func (i *Inspector) groups(ctx context.Context, f Filter) (l Listing[ListedGroup], _ error) {
	all, err := i.matchingGroups(ctx, f)
	if err != nil {
		return l, err
	}
	rows := make([]ListedGroup, len(all))
	for k, g := range all {
		rows[k] = ListedGroup{ID: g.ID, Type: g.Type, State: g.State, Trouble: f.Troubles[Clip(g.ID)], Coordinator: i.n.ID(), Members: g.Members}
	}
	if f.By.Key() == "lag" || f.Of.Topic != "" {
		rows, err = i.withLags(ctx, f, rows)
		return listingOf(GroupColumns, rows, f.Page, i.n.Groups().Stats()), err
	}
	l = listingOf(GroupColumns, rows, f.Page, i.n.Groups().Stats())
	l.Entries, err = i.withLags(ctx, f, l.Entries)
	return l, err
}

func (i *Inspector) matchingGroups(ctx context.Context, f Filter) ([]group.Summary, error) {
	all, err := Await(ctx, i.n.Groups().Summaries)
	access := i.Context(f.Viewer)
	return slices.DeleteFunc(all, func(g group.Summary) bool { return !f.matches(access, acl.ResourceGroup, g.ID) }), err
}

// withLags leaves out the groups that do not read the filter's topic.
func (i *Inspector) withLags(ctx context.Context, f Filter, rows []ListedGroup) ([]ListedGroup, error) {
	ids := make(map[string]bool, len(rows))
	for _, g := range rows {
		ids[g.ID] = true
	}
	lags, err := i.readLags(ctx, f.Viewer, ids, f.Of.Topic)
	if err != nil {
		return nil, err
	}
	if f.Of.Topic != "" {
		rows = slices.DeleteFunc(rows, func(g ListedGroup) bool { return lags.readings[g.ID] == nil })
	}
	for k := range rows {
		rows[k].GroupLag = lags.sum(rows[k].ID, func(*GroupOffset) {})
	}
	return rows, nil
}
