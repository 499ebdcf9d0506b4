package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
)

// list says how a table is sorted and paged. The URL has its order and its page.
type list[T any] struct {
	// name is empty for the main list of a page, whose parameters are sort and page. Otherwise they are NAME.sort and NAME.page,
	// and NAME is the id of the list's card.
	name    string
	columns order.Columns[T]
	by      order.By // unless the URL has another order
}

func (l list[T]) named(name string) list[T] {
	l.name = name
	return l
}

func parameterOf(list, key string) string {
	if list == "" {
		return key
	}
	return list + "." + key
}

// page reads the URL. A mistake in it becomes the request's refusal.
func (l list[T]) page(r *request) inspect.Page {
	key := parameterOf(l.name, "sort")
	p := inspect.Page{By: cmp.Or(order.By(r.query.Get(key)), l.by), Number: r.pageNumber(l.name)}
	var keys []string
	for _, c := range l.columns {
		keys = append(keys, c.Key)
	}
	if !slices.Contains(keys, p.By.Key()) {
		r.refusal = fmt.Sprintf("%s=%.50q is no column. Use one of %s, with a minus in front for the descending order.", key, p.By, strings.Join(keys, ", "))
	}
	return p
}

func (r *request) pageNumber(list string) int {
	key := parameterOf(list, "page")
	text := cmp.Or(r.query.Get(key), "1")
	number, err := strconv.Atoi(text)
	if err != nil || number < 1 || number > inspect.MaxPage {
		r.refusal = fmt.Sprintf("%s=%.50q is no page. Use a number from 1 to %d.", key, text, inspect.MaxPage)
		return 1
	}
	return number
}

// isSortedBy reports whether one of some columns decides which rows are on the page.
func (l list[T]) isSortedBy(r *request, keys ...string) bool {
	return slices.Contains(keys, l.page(r).By.Key())
}

// table is one page of a list.
type table[T any] struct {
	Entries []T
	Pager   pager
}

// show returns the URL's page of a whole list.
func (l list[T]) show(r *request, rows []T) table[T] {
	return table[T]{inspect.PageOf(l.columns, rows, l.page(r)), l.pager(r, len(rows))}
}

// showAll sorts a list that readers search with the browser, and so has only one page.
func (l list[T]) showAll(r *request, rows []T) table[T] {
	p := l.pager(r, 0)
	p.Total = amount.Exactly(int64(len(rows)))
	return table[T]{l.columns.First(rows, p.Sort, len(rows)), p}
}

// listing is one page of a list that several brokers hold.
type listing[T any] struct {
	table[T]
	Search string
	Gaps   []string
}

// gather merges the parts that some brokers have of a list. shardsOf is the topic of the coordinator that holds it, or empty.
func (l list[T]) gather(r *request, q inspect.Query[inspect.Filter, inspect.Listing[T]], f inspect.Filter, brokers []int32, shardsOf string) listing[T] {
	f.Viewer, f.Page = r.viewer, l.page(r)
	replies := q.AskAll(r.ctx, r.node, brokers, f)
	out := listing[T]{Search: f.Search, Gaps: gaps(replies)}
	var rows []T
	total, unavailable := 0, valueOr(r.census().Topics[shardsOf]).Offline
	for _, reply := range replies {
		rows = append(rows, reply.Value.Entries...)
		total += reply.Value.Total
		unavailable += reply.Value.Unavailable
	}
	if unavailable > 0 {
		out.Gaps = append(out.Gaps, fmt.Sprintf("Offline or loading: %s of %s.", plural(unavailable, "partition"), shardsOf))
	}
	out.Entries, out.Pager = inspect.PageOf(l.columns, rows, f.Page), l.pager(r, total)
	out.Pager.Total = out.Pager.Total.PartialIf(out.Gaps != nil)
	return out
}

// addGap notes a part of the list that is missing, unless the text is empty.
func (l *listing[T]) addGap(text string) {
	if text != "" {
		l.Gaps = append(l.Gaps, text)
		l.Pager.Total = l.Pager.Total.PartialIf(true)
	}
}

// pager links the other pages and orders of a list.
type pager struct {
	Total          amount.Count
	Sort           order.By `json:",omitempty"`
	Page, Pages    int
	Previous, Next string `json:",omitempty"`

	name       string
	url        *url.URL
	quantities map[string]bool // by the key of each column; see order.Column
}

func (l list[T]) pager(r *request, total int) pager {
	page := l.page(r)
	p := pager{
		Total: amount.Exactly(int64(total)), Sort: page.By, Page: page.Within(total), Pages: max(inspect.Pages(total), 1),
		name: l.name, url: r.http.URL, quantities: map[string]bool{},
	}
	for _, c := range l.columns {
		p.quantities[c.Key] = c.IsQuantity
	}
	if p.Page > 1 {
		p.Previous = p.link("page", strconv.Itoa(p.Page-1))
	}
	if p.Page < p.Pages {
		p.Next = p.link("page", strconv.Itoa(p.Page+1))
	}
	return p
}

// link changes one of the list's parameters. Another order starts on the first page.
func (p pager) link(key, value string) string {
	q := p.url.Query()
	q.Del(parameterOf(p.name, "page"))
	q.Set(parameterOf(p.name, key), value)
	u := url.URL{Path: p.url.Path, RawQuery: q.Encode()}
	if !q.Has("format") {
		u.Fragment = p.name
	}
	return u.String()
}

// heading is the head of a column. Direction is a value of aria-sort, or empty.
type heading struct {
	Title, URL, Direction string
	IsQuantity            bool
}

// Column returns a heading that links to the column's usual order, or to the reverse of the present one.
func (p pager) Column(key, title string) (heading, error) {
	isQuantity, exists := p.quantities[key]
	if !exists {
		return heading{}, fmt.Errorf("the column %s is none of %v", key, slices.Sorted(maps.Keys(p.quantities)))
	}
	h, descends := heading{Title: title, IsQuantity: isQuantity}, isQuantity
	if p.Sort.Key() == key {
		h.Direction, descends = "ascending", !p.Sort.IsDescending()
		if p.Sort.IsDescending() {
			h.Direction = "descending"
		}
	}
	if descends {
		key = "-" + key
	}
	h.URL = p.link("sort", key)
	return h, nil
}

// Numbers links the first page, the last, and those around the present one. An item without a URL stands for the others.
func (p pager) Numbers() (all []menuItem) {
	numbers := []int{1, p.Pages}
	for n := max(p.Page-2, 1); n <= min(p.Page+2, p.Pages); n++ {
		numbers = append(numbers, n)
	}
	slices.Sort(numbers)
	previous := 0
	for _, n := range slices.Compact(numbers) {
		if n > previous+1 {
			all = append(all, menuItem{Text: "…"})
		}
		all = append(all, menuItem{Text: number(n), URL: p.link("page", strconv.Itoa(n)), Current: n == p.Page})
		previous = n
	}
	return all
}

// Rows says which rows the page has, such as "51 to 100 of 2,000".
func (p pager) Rows() string {
	first := (p.Page-1)*inspect.PageSize + 1
	return fmt.Sprintf("%s to %s of %s", number(first), number(min(int64(p.Page*inspect.PageSize), p.Total.Value())), amountText(p.Total, number))
}

// Count says how many rows the list has, such as "at least 3 groups".
func (p pager) Count(noun string) string {
	if !p.Total.IsKnown() {
		return "an unknown number of " + noun + "s"
	}
	return amountText(p.Total, func(n int64) string { return plural(int(n), noun) })
}

// leadersOf returns the brokers that lead one of some partitions, and a note if others have no leader.
func leadersOf(partitions ...*image.Partition) (leaders []int32, gap string) {
	offline := 0
	for _, p := range partitions {
		if !p.HasLeader() {
			offline++
		} else if !slices.Contains(leaders, p.Leader) {
			leaders = append(leaders, p.Leader)
		}
	}
	slices.Sort(leaders)
	if offline > 0 {
		gap = "Not checked: " + plural(offline, "offline partition") + "."
	}
	return leaders, gap
}

// distinct joins the gaps of several parts of a page.
func distinct(gaps ...[]string) (all []string) {
	for _, text := range slices.Concat(gaps...) {
		if text != "" && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}
