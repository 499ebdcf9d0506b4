package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// listing is one page of what all coordinators of a kind hold.
type listing[T any] struct {
	Search  string
	Entries []T
	Pager   pager
	Gaps    []string
}

// list merges the pages of all brokers. topic is the coordinator's.
func list[T any](r *request, q inspect.Query[inspect.Filter, inspect.Listing[T]], topic string, id func(T) string) listing[T] {
	f := inspect.Filter{Viewer: r.viewer, Search: r.query.Get("q"), From: r.query.Get("from"), Open: r.query.Has("open")}
	return listFiltered(r, q, f, topic, id)
}

func listFiltered[T any](r *request, q inspect.Query[inspect.Filter, inspect.Listing[T]], f inspect.Filter, topic string, id func(T) string) listing[T] {
	replies := q.AskAll(r.ctx, r.node, r.unfencedBrokers(), f)
	l := listing[T]{Search: f.Search, Gaps: gaps(replies)}
	unavailable := valueOr(r.census().Topics[topic]).Offline
	for _, reply := range replies {
		l.Entries = append(l.Entries, reply.Value.Entries...)
		l.Pager.Total += reply.Value.Total
		unavailable += reply.Value.Loading
	}
	if unavailable > 0 {
		l.Gaps = append(l.Gaps, fmt.Sprintf("Offline or loading: %s of %s.", plural(unavailable, "partition"), topic))
	}
	slices.SortFunc(l.Entries, func(a, b T) int { return strings.Compare(id(a), id(b)) })
	if len(l.Entries) > inspect.PageSize {
		l.Pager.Next, l.Entries = r.with("from", id(l.Entries[inspect.PageSize])), l.Entries[:inspect.PageSize]
	}
	if f.From != "" {
		l.Pager.First = r.with("from", "")
	}
	return l
}

func (r *request) groups() page {
	l := list(r, inspect.Groups, group.OffsetsTopic, func(g inspect.ListedGroup) string { return g.ID })
	return page{Title: "Groups", template: "groups", data: l, Command: r.command("groups", "--list")}
}

type groupPage struct {
	Coordinator int32
	Group       *inspect.GroupDetail
	// Waiting has, for each of the group's offsets, a time at which the next record to consume had arrived, or -1.
	Waiting []int64
	Pager   pager
	Gaps    []string
}

// group takes the id from the query, because a path cannot hold every id.
func (r *request) group() page {
	id := r.query.Get("id")
	if p, denied := r.denied(acl.Describe, acl.ResourceGroup, id); denied {
		return p
	}
	offsets := r.img.Topics.ByName(group.OffsetsTopic)
	if offsets == nil || len(offsets.Partitions) == 0 {
		return notFound("There is no such group.")
	}
	p := groupPage{Coordinator: offsets.Partition(group.PartitionFor(id, int32(len(offsets.Partitions)))).Leader}
	out := page{Title: inspect.Clip(id), Parents: []link{{"Groups", "/groups"}}, template: "group", data: &p}
	if p.Coordinator < 0 {
		p.Gaps = []string{"The group's partition of " + group.OffsetsTopic + " has no leader."}
		return out
	}
	switch g, err := inspect.Group.Ask(r.ctx, r.node, p.Coordinator, inspect.GroupPage{Viewer: r.viewer, ID: id, Skip: r.skip()}); {
	case err != nil:
		p.Gaps = []string{gap(p.Coordinator, err)}
	case g == nil:
		return notFound("There is no such group.")
	default:
		p.Group, p.Waiting, p.Pager = g, r.waitingSince(g.Offsets), r.pager(max(g.MemberCount, g.OffsetCount))
		if g.MembersHidden {
			p.Gaps = []string{"The members are hidden: " + r.viewer.Principal + " needs Describe on all topics of the group."}
		}
		out.Command = r.command(strings.Replace(g.Type, "classic", "consumer", 1)+"-groups", "--describe", "--group", shellWord(id))
	}
	return out
}

// shellWord makes a name that a client chose safe to paste into a shell.
func shellWord(s string) string {
	if len(s) > 255 || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == '\'' || r == '\\' }) {
		return "GROUP"
	}
	return "'" + s + "'"
}

func (r *request) waitingSince(positions []inspect.Position) []int64 {
	var places []inspect.Place
	for _, p := range positions {
		places = append(places, inspect.Place{TopicPartition: p.TopicPartition, Offset: p.Offset})
	}
	times := slices.Repeat([]int64{-1}, len(places))
	ages, now := r.node.Ages(r.ctx, r.unfencedBrokers(), places), time.Now()
	for i, at := range places {
		if age, isKnown := ages[at]; isKnown && positions[i].Lag > 0 {
			times[i] = now.Add(-age).UnixMilli()
		}
	}
	return times
}

type transactionsPage struct {
	List listing[inspect.Transaction]
	Open bool
	Held []heldRow
}

type heldRow struct {
	inspect.HeldPartition
	TransactionalID string // if it is on this page
}

func (r *request) transactions() page {
	p := transactionsPage{List: list(r, inspect.Transactions, txn.StateTopic, func(t inspect.Transaction) string { return t.ID }), Open: r.query.Has("open")}
	owners := map[int64]string{}
	for _, t := range p.List.Entries {
		owners[t.ProducerID] = t.ID
	}
	for _, reply := range inspect.Held.AskAll(r.ctx, r.node, r.unfencedBrokers(), r.viewer) {
		for _, h := range reply.Value {
			p.Held = append(p.Held, heldRow{h, owners[h.Producer.ID]})
		}
	}
	slices.SortStableFunc(p.Held, func(a, b heldRow) int { return cmp.Compare(b.Behind, a.Behind) })
	p.Held = p.Held[:min(len(p.Held), inspect.PageSize)]
	return page{Title: "Transactions", template: "transactions", data: p, Command: r.command("transactions", "list")}
}
