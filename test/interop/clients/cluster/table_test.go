//go:build interop

package cluster

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const tableTopic = "table"

// table is a load on a topic that is compacted all the time. Most of its batches are soon removed, so a broker that
// was away copies a log with gaps.
type table struct {
	c      *cluster
	stop   context.CancelFunc
	done   chan error
	writes atomic.Int64
	want   map[string]string // the acknowledged values; read it only after done
}

// table needs brokers with a short log.cleaner.backoff.ms.
func (c *cluster) table() *table {
	configs := map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("100"), "min.cleanable.dirty.ratio": new("0.001"), "delete.retention.ms": new("500"),
	}
	if _, err := c.admin.CreateTopic(c.within(), 3, 3, configs, tableTopic); err != nil {
		c.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	tb := &table{c: c, stop: stop, done: make(chan error, 1), want: map[string]string{}}
	client := c.newClient(kgo.ProducerLinger(0))
	go func() { tb.done <- tb.produce(ctx, client) }()
	return tb
}

// produce overwrites seven keys, adds a key with every tenth record, and later deletes every other added key.
func (tb *table) produce(ctx context.Context, client *kgo.Client) error {
	for n := 0; ctx.Err() == nil; n++ {
		r := &kgo.Record{Topic: tableTopic, Key: fmt.Append(nil, "hot", n%7), Value: []byte(strconv.Itoa(n))}
		switch {
		case n%10 == 0:
			r.Key = fmt.Append(nil, "added", n)
		case n%20 == 5 && n > 400:
			r.Key = fmt.Append(nil, "added", n-405)
			r.Value = nil
		}
		if err := client.ProduceSync(context.Background(), r).FirstErr(); err != nil {
			return err
		}
		apply(tb.want, r)
		tb.writes.Add(1)
		<-time.After(pause)
	}
	return nil
}

func apply(values map[string]string, r *kgo.Record) {
	values[string(r.Key)] = string(r.Value)
	if r.Value == nil {
		delete(values, string(r.Key))
	}
}

// flows waits for enough writes to fill several segments.
func (tb *table) flows() {
	tb.c.t.Helper()
	target := tb.writes.Load() + 200
	tb.c.waitFor("the compacted topic takes records", func() bool { return tb.writes.Load() >= target })
}

// end stops the producer, and expects the acknowledged values on all replicas.
func (tb *table) end() {
	t := tb.c.t
	t.Helper()
	tb.stop()
	if err := <-tb.done; err != nil {
		t.Fatal(err)
	}
	ends, err := tb.c.admin.ListEndOffsets(tb.c.within(), tableTopic)
	if err != nil {
		t.Fatal(err)
	}
	reader := tb.c.newClient(kgo.ConsumeTopics(tableTopic))
	got, read := map[string]string{}, int64(0)
	for open := len(ends[tableTopic]); open > 0; {
		fetches := reader.PollFetches(tb.c.within())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			apply(got, r)
			read++
			if r.Offset+1 == ends[tableTopic][r.Partition].Offset {
				open--
			}
		}
	}
	if !maps.Equal(got, tb.want) {
		t.Errorf("the compacted topic has %v, but %v was acknowledged", got, tb.want)
	}
	if read > tb.writes.Load()/2 {
		t.Errorf("inconclusive: compaction has left %d of %d records", read, tb.writes.Load())
	}
	if out, err := servertest.Ottla(t, "compare-replicas", "--bootstrap-server", tb.c.seeds(), "--topic", tableTopic); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	t.Logf("%d keys from %d writes, of which compaction has left %d", len(got), tb.writes.Load(), read)
}
