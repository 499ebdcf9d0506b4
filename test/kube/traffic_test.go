//go:build interop

package kube

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

const (
	topic      = "shop.traffic"
	partitions = 6
	// longestWait is the most that a write may take during a planned change.
	longestWait = 3 * time.Second
)

// traffic is an application that writes ten numbered records a second with acks=all, and never restarts.
type traffic struct {
	*release
	producer *kgo.Client
	stop     func()

	mu      sync.Mutex
	sent    int
	pending map[int]time.Time
	longest time.Duration // since the last step
	errs    []error
}

func (r *release) client(options ...kgo.Opt) *kgo.Client {
	r.t.Helper()
	properties, err := admin.ReadProperties(filepath.Join(r.dir, "shop.properties"))
	check(r.t, err)
	login, err := admin.Options(strings.Split(properties["bootstrap.servers"], ","), properties)
	check(r.t, err)
	client, err := kgo.NewClient(append(login, options...)...)
	check(r.t, err)
	return client
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *release) startTraffic() *traffic {
	r.sh("ottla topics --create --topic " + topic + " --partitions " + strconv.Itoa(partitions))
	tr := &traffic{release: r, pending: map[int]time.Time{}}
	// Java's producer asks for metadata as often after an error.
	tr.producer = r.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.UnknownTopicRetries(-1))
	r.t.Cleanup(tr.producer.Close)
	for range partitions { // the connections and logins are no part of a step
		tr.write()
	}
	check(r.t, tr.producer.Flush(r.t.Context()))
	tr.longest = 0
	ctx, cancel := context.WithCancel(r.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ticks := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-ticks {
			tr.write()
		}
	})
	tr.stop = func() {
		cancel()
		writer.Wait()
	}
	return tr
}

func (tr *traffic) write() {
	tr.mu.Lock()
	n := tr.sent
	tr.sent++
	tr.pending[n] = time.Now()
	tr.mu.Unlock()
	record := &kgo.Record{Partition: int32(n % partitions), Value: []byte(strconv.Itoa(n))}
	tr.producer.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.longest = max(tr.longest, time.Since(tr.pending[n]))
		delete(tr.pending, n)
		if err != nil {
			tr.errs = append(tr.errs, err)
		}
	})
}

// planned runs a step in which no write may fail or wait long.
func (tr *traffic) planned(name string, step func()) {
	tr.t.Helper()
	if longest := tr.outage(name, step); longest >= longestWait {
		tr.t.Errorf("%s: a write has waited %v", name, longest)
	}
}

// outage runs a step in which writes may wait, and returns the longest wait.
func (tr *traffic) outage(name string, step func()) time.Duration {
	tr.t.Helper()
	began := time.Now()
	step()
	ctx, cancel := context.WithTimeout(tr.t.Context(), patience)
	defer cancel()
	check(tr.t, tr.producer.Flush(ctx))
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if len(tr.errs) > 0 {
		tr.t.Fatalf("%s: %d writes have failed: %v", name, len(tr.errs), tr.errs[0])
	}
	longest := tr.longest
	tr.longest = 0
	tr.t.Logf("| %s | %.1f s | after %v", name, longest.Seconds(), time.Since(began).Round(time.Second))
	return longest
}

// finish checks that the topic has each record once, in its order.
func (tr *traffic) finish() {
	tr.t.Helper()
	tr.outage("The end", tr.stop)
	consumer := tr.client(kgo.ConsumeTopics(topic))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(tr.t.Context(), patience)
	defer cancel()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, topic)
	check(tr.t, err)
	check(tr.t, ends.Error())
	stored := 0
	ends.Each(func(end kadm.ListedOffset) { stored += int(end.Offset) })
	if stored != tr.sent {
		tr.t.Fatalf("the topic has %d records, and %d were acknowledged", stored, tr.sent)
	}
	for read := 0; read < stored; {
		fetches := consumer.PollFetches(ctx)
		check(tr.t, fetches.Err())
		for record := range fetches.RecordsAll() {
			read++
			if want := int(record.Offset)*partitions + int(record.Partition); string(record.Value) != strconv.Itoa(want) {
				tr.t.Fatalf("offset %d of partition %d has record %s, and not %d", record.Offset, record.Partition, record.Value, want)
			}
		}
	}
	tr.t.Logf("The topic has each of the %d acknowledged records once.", stored)
}
