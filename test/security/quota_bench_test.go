//go:build interop

package security

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const (
	quotaRate   = 2_000_000        // bytes per second, for each client id and direction
	quotaWindow = 11 * time.Second // Kafka's default; the initial burst is over after it
	probePause  = time.Millisecond // between two produces of the bystander
)

// BenchmarkQuota runs four clients that take all they can get under a default byte rate quota. It
// reports their rates as fractions of the quota, and the produce p99 of a fifth client: alone,
// beside them, and beside them without the quota.
func BenchmarkQuota(b *testing.B) {
	b.Run("Ottla", func(b *testing.B) { newQuotaBench(b, (*servertest.Cluster).Start).run(time.Second) })
	b.Run("Kafka", func(b *testing.B) { newQuotaBench(b, (*servertest.Cluster).StartKafka).run(45 * time.Second) })
}

type quotaBench struct {
	b         *testing.B
	addr      string
	bystander *kgo.Client
	batch     []byte // an encoded record batch of about 100 KB
}

func newQuotaBench(b *testing.B, start func(*servertest.Cluster, testing.TB) *servertest.Server) *quotaBench {
	b.Helper()
	c := servertest.New(b)
	c.Under, c.Heap = []string{"env", "_JAVA_OPTIONS=-XX:TieredStopAtLevel=4"}, "1g"
	c.Format(b)
	start(c, b)
	for _, topic := range []string{"backlog", "sink", "bystander"} {
		tool(b, "topics", "--bootstrap-server", c.Bootstrap, "--create", "--topic", topic)
	}
	q := &quotaBench{b: b, addr: c.Bootstrap, bystander: connect(b, c.Bootstrap, kgo.ProducerLinger(0))}
	filler := connect(b, q.addr, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	for range 2000 {
		check(b, filler.ProduceSync(b.Context(), &kgo.Record{Topic: "backlog", Value: make([]byte, 100_000)}).FirstErr())
	}
	check(b, q.pipeline(bounded(b), "setup", backlogFetch(1), func(r kmsg.Response) bool {
		q.batch = r.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
		return false
	}))
	return q
}

func (q *quotaBench) run(warmUp time.Duration) {
	alter := []string{"configs", "--bootstrap-server", q.addr, "--alter", "--entity-type", "clients", "--entity-default"}
	tool(q.b, append(alter, "--add-config", fmt.Sprintf("producer_byte_rate=%d,consumer_byte_rate=%[1]d", quotaRate))...)
	q.underLoad(func(transferred) { q.probe(warmUp, 0) })
	syscall.Sync()

	alone := q.probe(6*time.Second, probePause)
	var beside []time.Duration
	q.underLoad(func(bytes transferred) {
		q.probe(quotaWindow, probePause)
		for _, n := range bytes {
			n.Store(0)
		}
		beside = q.probe(3*quotaWindow, probePause)
		for name, n := range bytes {
			q.b.ReportMetric(float64(n.Load())/(3*quotaWindow).Seconds()/quotaRate, name+"/quota")
		}
	})
	alone = append(alone, q.probe(6*time.Second, probePause)...)
	q.b.ReportMetric(p99Millis(alone), "p99-alone-ms")
	q.b.ReportMetric(p99Millis(beside), "p99-beside-ms")
	q.b.ReportMetric(p99Millis(beside)/p99Millis(alone), "p99-ratio")

	tool(q.b, append(alter, "--delete-config", "producer_byte_rate,consumer_byte_rate")...)
	q.underLoad(func(transferred) {
		q.b.ReportMetric(p99Millis(q.probe(2*time.Second, probePause)), "p99-no-quota-ms")
	})
}

// probe returns the latencies of the bystander's one-record produces.
func (q *quotaBench) probe(duration, pause time.Duration) (latencies []time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(pause) {
		began := time.Now()
		check(q.b, q.bystander.ProduceSync(q.b.Context(), &kgo.Record{Topic: "bystander", Value: make([]byte, 100)}).FirstErr())
		latencies = append(latencies, time.Since(began))
	}
	return latencies
}

func p99Millis(latencies []time.Duration) float64 {
	slices.Sort(latencies)
	return 1000 * latencies[len(latencies)*99/100].Seconds()
}

// transferred counts the record bytes of each greedy client.
type transferred map[string]*atomic.Int64

// underLoad calls measure while the greedy clients run, each with a new client id.
func (q *quotaBench) underLoad(measure func(transferred)) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(q.b.Context())
	defer cancel()
	bytes := transferred{}
	for name, client := range map[string]func(context.Context, string, *atomic.Int64) error{
		"produce": q.produce, "fetch": q.fetch, "raw-produce": q.rawProduce, "raw-fetch": q.rawFetch,
	} {
		n := new(atomic.Int64)
		bytes[name] = n
		running.Go(func() {
			if err := client(ctx, rand.Text(), n); ctx.Err() == nil {
				q.b.Errorf("%s stopped: %v", name, err)
			}
		})
	}
	measure(bytes)
}

func (q *quotaBench) produce(ctx context.Context, id string, bytes *atomic.Int64) error {
	c, value := connect(q.b, q.addr, kgo.ClientID(id), kgo.ProducerBatchCompression(kgo.NoCompression())), make([]byte, 1000)
	defer c.Close()
	count := func(r *kgo.Record, err error) {
		if err == nil {
			bytes.Add(int64(len(r.Value)))
		}
	}
	for ctx.Err() == nil {
		c.Produce(ctx, &kgo.Record{Topic: "sink", Value: value}, count)
	}
	return ctx.Err()
}

func (q *quotaBench) fetch(ctx context.Context, id string, bytes *atomic.Int64) error {
	c := connect(q.b, q.addr, kgo.ClientID(id), kgo.ConsumeTopics("backlog"))
	defer c.Close()
	for {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { bytes.Add(int64(len(r.Value))) })
	}
}

func (q *quotaBench) rawProduce(ctx context.Context, id string, bytes *atomic.Int64) error {
	req := &kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "sink", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: q.batch}}},
	}}
	return q.pipeline(ctx, id, req, func(r kmsg.Response) bool {
		bytes.Add(int64(len(q.batch)))
		return kerr.ErrorForCode(r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode) == nil
	})
}

func (q *quotaBench) rawFetch(ctx context.Context, id string, bytes *atomic.Int64) error {
	return q.pipeline(ctx, id, backlogFetch(1<<20), func(r kmsg.Response) bool {
		for _, topic := range r.(*kmsg.FetchResponse).Topics {
			bytes.Add(int64(len(topic.Partitions[0].RecordBatches)))
		}
		return true
	})
}

func backlogFetch(maxBytes int32) *kmsg.FetchRequest {
	req, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, partition.PartitionMaxBytes = 11, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "backlog", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return req
}

// pipeline is a client that ignores throttle times. It keeps five copies of a request in flight
// until handle returns false.
func (q *quotaBench) pipeline(ctx context.Context, id string, req kmsg.Request, handle func(kmsg.Response) bool) error {
	c, err := net.Dial("tcp", q.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, req, 1)
	buffer := make([]byte, 2<<20)
	for next := slices.Repeat(frame, 5); ; next = frame {
		if _, err := c.Write(next); err != nil {
			return err
		}
		if _, err := io.ReadFull(c, buffer[:4]); err != nil {
			return err
		}
		body, resp := buffer[:binary.BigEndian.Uint32(buffer)], req.ResponseKind()
		if _, err := io.ReadFull(c, body); err != nil {
			return err
		}
		if err := resp.ReadFrom(body[4:]); err != nil || !handle(resp) {
			return err
		}
	}
}
