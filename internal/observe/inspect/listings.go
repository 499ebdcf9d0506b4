package inspect

import (
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/rpc"
)

// MaxPage bounds the number of a page.
const MaxPage = 1_000_000

// Page is one page of a sorted list. The first has the number 1.
type Page struct {
	By     order.By
	Number int
}

// Within returns the page's number in a list of some length. A page beyond the end stands for the last, because lists shrink.
func (p Page) Within(rows int) int { return max(min(p.Number, Pages(rows)), 1) }

// Pages returns the number of pages of a list.
func Pages(rows int) int { return (rows + PageSize - 1) / PageSize }

// PageOf returns one page of a list.
func PageOf[T any](columns order.Columns[T], rows []T, p Page) []T {
	number := p.Within(len(rows))
	return columns.First(rows, p.By, number*PageSize)[(number-1)*PageSize:]
}

// Filter selects the rows of a listing that a viewer may describe.
type Filter struct {
	Viewer
	Page
	Search string     // a part of the id
	Open   bool       // only open transactions
	Of     Partitions // whose Producers are listed; for Groups, only those that read the topic, with their lag in it
	Record Place      // whose Readers are listed
	// Troubles has the Trouble of groups by their clipped ids, so that a broker can sort by it.
	Troubles map[string]string `json:",omitempty"`
}

// NameMatches reports whether a name has a searched text, whatever their letter case and the spaces around that text.
func NameMatches(name, text string) bool {
	return text == "" || strings.Contains(strings.ToLower(name), strings.ToLower(strings.TrimSpace(text)))
}

func (f Filter) matches(access *rpc.Context, resourceType int8, id string) bool {
	return NameMatches(id, f.Search) && access.May(acl.Describe, resourceType, id)
}

// Listing is one broker's part of a list. It has all rows up to the end of a page, since any of them can be on that page of
// the whole list.
type Listing[T any] struct {
	Entries     []T
	Total       int // matches on all pages
	Unavailable int // shards of the coordinator whose entries are missing
}

func listingOf[T any](columns order.Columns[T], rows []T, p Page, shards coordinator.Stats) Listing[T] {
	return Listing[T]{columns.First(rows, p.By, p.Within(len(rows))*PageSize), len(rows), shards.Loading + shards.Failed}
}
