package console

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
)

type brokerPage struct {
	Card     brokerCard
	LastHour *lastHour
	Detail   *brokerDetail // nil if the broker does not respond
	Fetchers listing[fetcherRow]
	Settings *settingsTable
	Gaps     []string
}

type brokerDetail struct {
	Directories []inspect.Directory
	Requests    table[requestRow]
	Clients     table[inspect.Client]
	Waiting     int // requests in the purgatory
}

// requestRow is the latency of an API. The times are unknown if it has had no request in the last minutes.
type requestRow struct {
	API         string
	Count       int64
	Median, P99 amount.Of[time.Duration]
}

// fetcherRow is what a broker copies from one leader, as that leader sees it.
type fetcherRow struct {
	Leader     int32
	Partitions int
	Lag, Rate  amount.Count
}

var (
	requestList = list[requestRow]{name: "requests", by: "api", columns: order.Columns[requestRow]{
		order.Name("api", func(r *requestRow) string { return r.API }),
		order.Quantity("count", func(r *requestRow) int64 { return r.Count }),
		order.Amount("median", func(r *requestRow) amount.Of[time.Duration] { return r.Median }),
		order.Amount("p99", func(r *requestRow) amount.Of[time.Duration] { return r.P99 }),
	}}
	connectionList = list[inspect.Client]{name: "connections", by: "listener", columns: order.Columns[inspect.Client]{
		order.Name("listener", func(c *inspect.Client) string { return c.Listener }),
		order.Name("software", func(c *inspect.Client) string { return c.Software }),
		order.Func("version", func(a, b *inspect.Client) int { return inspect.CompareVersions(a.Version, b.Version) }),
		order.Quantity("open", func(c *inspect.Client) int { return c.Connections }),
	}}
	fetcherList = list[fetcherRow]{name: "fetchers", by: "leader", columns: order.Columns[fetcherRow]{
		order.Name("leader", func(f *fetcherRow) int32 { return f.Leader }),
		order.Quantity("partitions", func(f *fetcherRow) int { return f.Partitions }),
		order.Lag("lag", func(f *fetcherRow) amount.Count { return f.Lag }),
		order.Amount("rate", func(f *fetcherRow) amount.Count { return f.Rate }),
	}}
)

func (r *request) broker() page {
	id, err := strconv.ParseInt(r.http.PathValue("id"), 10, 32)
	b := r.img.Cluster.Broker(int32(id))
	if err != nil || b == nil {
		return notFound("No such broker is registered.")
	}
	p := brokerPage{Card: r.brokerCard(b), LastHour: r.brokerHour(b), Fetchers: r.fetchers(b.ID)}
	if detail, err := inspect.Broker.Ask(r.ctx, r.node, b.ID, struct{}{}); err != nil {
		p.Gaps = []string{gap(b.ID, err)}
	} else {
		if r.access.MayCluster(acl.DescribeConfigs) {
			p.Settings = r.settingsTable(detail.Settings)
		}
		p.Detail = &brokerDetail{detail.Directories, requestList.show(r, requestRows(detail.Requests)), connectionList.show(r, detail.Clients), detail.Waiting}
	}
	return page{
		Title: fmt.Sprintf("Broker %d", id), Parents: []link{{"Brokers", "/brokers"}}, template: "broker", data: p,
		Command: r.command(fmt.Sprintf("explain broker %d", id)),
	}
}

func requestRows(all []inspect.Request) (rows []requestRow) {
	for _, r := range all {
		row := requestRow{API: r.API, Count: r.Count}
		if r.P99 > 0 {
			row.Median, row.P99 = amount.Exactly(r.Median), amount.Exactly(r.P99)
		}
		rows = append(rows, row)
	}
	return rows
}

func (r *request) fetchers(follower int32) listing[fetcherRow] {
	leaders := slices.DeleteFunc(r.unfencedBrokers(), func(id int32) bool { return id == follower })
	replies := inspect.Follower.AskAll(r.ctx, r.node, leaders, follower)
	var rows []fetcherRow
	for _, reply := range replies {
		if c := reply.Value; c.Partitions > 0 {
			// The position jumps when a partition comes or goes, so their number is part of the key.
			rate := r.c.rates.of(meterKey{reply.Node, "copied", fmt.Sprint(follower, c.Partitions, c.Located)}, c.Position)
			rows = append(rows, fetcherRow{reply.Node, c.Partitions, amount.Exactly(c.Lag).PartialIf(c.Located < c.Partitions), amount.Exactly(rate)})
		}
	}
	l := listing[fetcherRow]{table: fetcherList.show(r, rows)}
	for _, text := range gaps(replies) {
		l.addGap(text)
	}
	return l
}
