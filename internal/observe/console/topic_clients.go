package console

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/traffic"
)

// topicClients says who writes and reads a topic, as ottla explain topic does.
type topicClients struct {
	listing[clientRow]
	// SinceMs is the time from which on the brokers that have responded know all requests, or 0 if none has.
	SinceMs int64
}

// clientRow is one client's writes to a topic, or its reads.
type clientRow struct {
	traffic.Client
	Does               string // writes or reads
	Connections, Bytes amount.Count
	BytesPerSecond     amount.Of[float64]
	LastMs             int64
}

var clientList = list[clientRow]{name: "clients", by: "-rate", columns: order.Columns[clientRow]{
	order.Name("client", func(c *clientRow) string { return c.ID }),
	order.Name("does", func(c *clientRow) string { return c.Does }),
	order.Amount("rate", func(c *clientRow) amount.Of[float64] { return c.BytesPerSecond }),
	order.Name("user", func(c *clientRow) string { return c.User }),
	order.Name("address", func(c *clientRow) string { return c.Address }),
	order.Amount("bytes", func(c *clientRow) amount.Count { return c.Bytes }),
	order.Amount("connections", func(c *clientRow) amount.Count { return c.Connections }),
	order.Quantity("last", func(c *clientRow) int64 { return -c.LastMs }), // shown as an age
}}

// clients asks all brokers, since one that has no replica now may have had one. A fenced broker may have had requests too.
func (r *request) clients(t *image.Topic) *topicClients {
	if !r.access.MayCluster(acl.Describe) {
		return &topicClients{listing: listing[clientRow]{Gaps: []string{r.viewer.Principal + " needs Describe on the cluster."}}}
	}
	var brokers []int32
	for b := range r.img.Cluster.Brokers() {
		brokers = append(brokers, b.ID)
	}
	replies := inspect.Usage.AskAll(r.ctx, r.node, brokers, inspect.UsageQuery{Viewer: r.viewer, Query: traffic.Query{Topic: t.Name}})
	missing := gaps(replies)
	var reports []*traffic.Report
	for _, reply := range replies {
		switch {
		case reply.Err != nil:
		case reply.Value.Denied:
			missing = append(missing, fmt.Sprintf("Broker %d denies %s Describe on the cluster.", reply.Node, r.viewer.Principal))
		default:
			reply.Value.Rebase(time.Now())
			reports = append(reports, reply.Value)
		}
	}
	sum := traffic.Merge(reports)
	if sum.OmittedUses > 0 {
		missing = append(missing, "The brokers have left out "+plural(sum.OmittedUses, "row")+" with older requests.")
	}
	c := &topicClients{listing: listing[clientRow]{table: clientList.show(r, clientRows(sum.Uses, missing != nil))}}
	for _, text := range missing {
		c.addGap(text)
	}
	if reports != nil {
		c.SinceMs = slices.MaxFunc([]time.Time{sum.Since, sum.DroppedWrite, sum.DroppedRead}, time.Time.Compare).UnixMilli()
	}
	return c
}

func clientRows(uses []traffic.Use, isPartial bool) (rows []clientRow) {
	for _, u := range uses {
		row := clientRow{
			Client: u.Client, Does: "writes", LastMs: u.Last.UnixMilli(), BytesPerSecond: amount.Exactly(u.BytesPerSecond).PartialIf(isPartial),
			Connections: amount.Exactly(int64(u.Connections)).PartialIf(isPartial), Bytes: amount.Exactly(u.Bytes).PartialIf(isPartial),
		}
		if u.IsRead {
			row.Does = "reads"
		}
		rows = append(rows, row)
	}
	return rows
}
