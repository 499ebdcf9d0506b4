// Package shop loads a cluster with a small application, so that every page of the console and
// every panel of the dashboard has something to show.
package shop

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/support/poll"
)

// Markup is a name that runs a script wherever it is not escaped.
const Markup = `"'><img src=x onerror=alert(1)><script>alert(2)</script>`

// Check fails a test on an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Client returns a client that is closed with the test.
func Client(t testing.TB, bootstrap string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(bootstrap, ",")...), kgo.WithContext(t.Context()), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.RequestRetries(1000),
	}, options...)...)
	Check(t, err)
	t.Cleanup(client.Close)
	return client
}

// CreateTopic takes settings as key=value.
func CreateTopic(t testing.TB, client *kgo.Client, name string, partitions int32, settings ...string) {
	t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, -1, configs, name)
	Check(t, err)
}

// Eventually waits until a condition returns nil.
func Eventually(t testing.TB, condition func() error) {
	t.Helper()
	poll.UntilSuccess(t, time.Minute, "the condition", condition)
}

// Commit stores a group's offset of partition 0.
func Commit(t testing.TB, client *kgo.Client, group, topic string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	Eventually(t, func() error { return kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets) })
}

// Run keeps producing to orders and to the compacted topic stock until the test ends. The group
// billing consumes orders. The transaction checkout stays open with five records in payments, where
// the group audit has a lag of three. Markup is a group, a client id, and a record in reviews.
func Run(t testing.TB, bootstrap string) {
	t.Helper()
	client := Client(t, bootstrap, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	CreateTopic(t, client, "orders", 3, "min.insync.replicas=2")
	CreateTopic(t, client, "stock", 1, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0.01")
	CreateTopic(t, client, "payments", 1)
	CreateTopic(t, client, "reviews", 1)
	markup := []byte(Markup)
	Check(t, Client(t, bootstrap).ProduceSync(t.Context(),
		&kgo.Record{Topic: "reviews", Key: markup, Value: markup, Headers: []kgo.RecordHeader{{Key: Markup, Value: markup}}},
		&kgo.Record{Topic: "reviews", Key: []byte("\u202eright to left"), Value: []byte(strings.Repeat("\x00\xff", 500))},
		&kgo.Record{Topic: "reviews", Value: []byte(strings.Repeat("€", 300_000))},
	).FirstErr())
	checkout := Client(t, bootstrap, kgo.TransactionalID("checkout"), kgo.TransactionTimeout(10*time.Minute))
	Check(t, checkout.BeginTransaction())
	for range 5 {
		Check(t, checkout.ProduceSync(t.Context(), &kgo.Record{Topic: "payments", Value: []byte("paid")}).FirstErr())
	}
	Commit(t, client, "audit", "payments", 2)

	var running sync.WaitGroup
	for group, topic := range map[string]string{"billing": "orders", Markup: "reviews"} {
		consumer := Client(t, bootstrap, kgo.ConsumerGroup(group), kgo.ClientID(group), kgo.ConsumeTopics(topic), kgo.AutoCommitInterval(time.Second))
		running.Go(func() {
			for t.Context().Err() == nil {
				consumer.PollFetches(t.Context())
			}
		})
	}
	running.Go(func() { produce(t.Context(), client) })
	t.Cleanup(running.Wait)
}

func produce(ctx context.Context, client *kgo.Client) {
	for n := 0; ctx.Err() == nil; n++ {
		key, value := fmt.Appendf(nil, "item-%d", n%50), fmt.Appendf(nil, `{"order":%d,"quantity":%d}`, n, n%7+1)
		client.TryProduce(ctx, &kgo.Record{Topic: "orders", Key: key, Value: value}, nil)
		client.TryProduce(ctx, &kgo.Record{Topic: "stock", Key: key, Value: value}, nil)
		if n%20 == 0 {
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// Pages has a path for each page of the console, by name.
var Pages = map[string]string{
	"overview": "/", "problems": "/problems", "quorum": "/quorum", "metadata-log": "/metadata-log", "brokers": "/brokers", "broker": "/brokers/2",
	"topics": "/topics", "topic": "/topics/orders", "partition": "/topics/orders/0", "records": "/topics/reviews/0/records",
	"groups": "/groups", "group": "/group?id=billing", "transactions": "/transactions", "lab": "/lab", "balance": "/balance",
	"mirrors": "/mirrors", "record-list": "/topics/orders/records", "search": "/search?q=i",
}
