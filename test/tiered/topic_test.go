package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

const (
	name       = "events"
	valueBytes = 8 << 10
	perMiB     = (1 << 20) / valueBytes
	quickWait  = 100 * time.Millisecond
	patience   = 90 * time.Second
)

// ListOffsets positions.
const (
	earliest      = -2
	earliestLocal = -4
)

var nodeSettings = []string{
	"remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=200",
	"log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0", "log.segment.delete.delay.ms=0",
	"rlmm.config.remote.log.metadata.topic.num.partitions=7", "transaction.state.log.num.partitions=1",
}

func TestMain(m *testing.M) { servertest.Main(m) }

// topic is a tiered topic of one partition whose n-th committed record holds value(n).
type topic struct {
	testing.TB
	options []kgo.Opt
	admin   *kadm.Client
	written int
	stamps  map[int]time.Time // of the records that do not get the current time
}

func newTopic(t testing.TB, replicas int16, settings map[string]*string, options ...kgo.Opt) *topic {
	t.Helper()
	x := &topic{TB: t, options: append(options, kgo.DefaultProduceTopic(name), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(100_000), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.UnknownTopicRetries(-1))}
	x.admin = kadm.NewClient(x.client())
	all := map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "local.retention.bytes": new("1")}
	maps.Copy(all, settings)
	_, err := x.admin.CreateTopic(x.deadline(), 1, replicas, all, name)
	x.must(err)
	return x
}

func (x *topic) must(err error) {
	if x.Helper(); err != nil {
		x.Fatal(err)
	}
}

func (x *topic) deadline() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	x.Cleanup(cancel)
	return ctx
}

func (x *topic) client(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(slices.Concat(x.options, options)...)
	x.must(err)
	x.Cleanup(c.Close)
	return c
}

func loginAs(user string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: user + "-secret"}.AsSha256Mechanism())
}

func (x *topic) configureGroup(group string, configs ...kmsg.IncrementalAlterConfigsRequestResourceConfig) {
	x.Helper()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: configs,
	}}}
	resp, err := req.RequestWith(x.deadline(), x.client())
	x.must(err)
	x.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func await(t testing.TB, what string, cond func() bool) {
	t.Helper()
	poll.Until(t, patience, what, cond)
}

func value(n int) []byte {
	b := make([]byte, valueBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8), byte(n >> 16)}).Read(b)
	return b
}

func (x *topic) send(c *kgo.Client, n int) {
	x.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Value: value(x.written + i), Timestamp: x.stamps[x.written+i]}
	}
	x.must(c.ProduceSync(x.deadline(), records...).FirstErr())
	x.written += n
}

// transact commits, aborts and commits a transaction, each larger than a segment.
func (x *topic) transact() {
	x.Helper()
	const n = perMiB * 3 / 2
	c := x.client(kgo.TransactionalID(fmt.Sprint("writer", x.written)))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		x.must(c.BeginTransaction())
		if x.send(c, n); !commit {
			x.written -= n
		}
		x.must(c.EndTransaction(x.deadline(), commit))
	}
}

// offset returns the result of ListOffsets; the offset is -1 after an error.
func (x *topic) offset(timestamp int64) kadm.ListedOffset {
	listed, _ := x.admin.ListOffsetsAfterMilli(x.deadline(), timestamp, name)
	if o, ok := listed.Lookup(name, 0); ok && o.Err == nil {
		return o
	}
	return kadm.ListedOffset{Offset: -1}
}

// awaitTiered waits until the leader keeps at most so many records.
func (x *topic) awaitTiered(local int64) {
	x.Helper()
	await(x, "the local segments are deleted", func() bool {
		end := x.offset(-1).Offset
		return end > local && x.offset(earliestLocal).Offset >= end-local
	})
}

// verify reads the topic with read_committed, and returns the timestamps.
func (x *topic) verify() []int64 {
	x.Helper()
	if o := x.offset(earliest).Offset; o > 0 {
		x.Fatalf("the log starts at offset %d", o)
	}
	return x.consume(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().At(0)}}), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func (x *topic) consume(options ...kgo.Opt) (timestamps []int64) {
	x.Helper()
	c, ctx := x.client(options...), x.deadline()
	defer c.Close()
	for len(timestamps) < x.written {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil && !errors.Is(err, kerr.UnknownServerError) { // Kafka's, while it loads the metadata
			x.Fatalf("after %d of %d records: %v", len(timestamps), x.written, err)
		}
		for r := range fetches.RecordsAll() {
			if !bytes.Equal(r.Value, value(len(timestamps))) {
				x.Fatalf("offset %d does not hold record %d", r.Offset, len(timestamps))
			}
			timestamps = append(timestamps, r.Timestamp.UnixMilli())
		}
	}
	return timestamps
}
