package usage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/traffic"
)

// listedTopic is a row of the list of all topics.
type listedTopic struct {
	Topic      string     `json:"topic"`
	Partitions int        `json:"partitions"`
	IsInternal bool       `json:"isInternal"`
	Size       size       `json:"size"`
	DiskSize   size       `json:"diskSize"`
	LastWrite  *time.Time `json:"lastWrite"`
	LastRead   *time.Time `json:"lastRead"`
	coverageJSON
}

func (r *run) listTopics(ctx context.Context) error {
	topics, err := r.Topics(ctx)
	if err != nil {
		return err
	}
	b, err := r.listBrokers(ctx)
	if err != nil {
		return err
	}
	var sizes replicaSizes
	var gathering sync.WaitGroup
	gathering.Go(func() { sizes = r.readSizes(ctx, b) })
	c := r.count(ctx, b, traffic.Query{})
	gathering.Wait()

	writes, reads := c.split()
	lastWrites, lastReads := writes.lastByTopic(), reads.lastByTopic()
	var list []listedTopic
	for _, t := range topics {
		row := listedTopic{Topic: *t.Topic, Partitions: len(t.Partitions), LastWrite: lastWrites[*t.Topic], LastRead: lastReads[*t.Topic], coverageJSON: c.coverage()}
		row.IsInternal = t.IsInternal
		row.Size, row.DiskSize = sizes.of(t)
		list = append(list, row)
	}
	slices.SortFunc(list, func(a, b listedTopic) int {
		return cmp.Or(cmp.Compare(b.Size.known(), a.Size.known()), cmp.Compare(a.Topic, b.Topic))
	})
	if r.JSON == nil {
		r.printList(list, c)
		return nil
	}
	for _, row := range list {
		r.JSON.Add(row)
	}
	return nil
}

func (d direction) lastByTopic() map[string]*time.Time {
	last := map[string]*time.Time{}
	for _, u := range d.uses {
		last[u.Topic] = knownTime(u.Last)
	}
	return last
}

func (r *run) printList(list []listedTopic, c counted) {
	lastText := func(t *time.Time, isInternal bool) string {
		switch {
		case t != nil:
			return timeText(*t)
		case isInternal: // the coordinators use it without a request
			return "internal"
		case c.isKnown:
			return "none seen"
		}
		return "unknown"
	}
	var rows [][]string
	for _, t := range list {
		rows = append(rows, []string{
			t.Topic, strconv.Itoa(t.Partitions), t.Size.String(), t.DiskSize.String(), lastText(t.LastWrite, t.IsInternal), lastText(t.LastRead, t.IsInternal),
		})
	}
	printTable(r.Out, "", "TOPIC PARTITIONS SIZE WITH-REPLICAS LAST-WRITE LAST-READ", rows)
	if c.isKnown {
		fmt.Fprintf(r.Out, "\nThe clients' writes and reads are known %s.\n", c.since(time.Time{}))
	}
}
