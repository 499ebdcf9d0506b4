package ottlatest_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// connect returns a franz-go client that is closed before the cluster stops.
func connect(t *testing.T, c *ottlatest.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	common := []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.DialContext), kgo.DefaultProduceTopic("orders")}
	client, err := kgo.NewClient(append(common, opts...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantValues(t *testing.T, records []ottlatest.Record, want ...string) {
	t.Helper()
	var got []string
	for _, r := range records {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got the records %q, want %q", got, want)
	}
}

// This is the test in docs/test-tools.md.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(3), ottlatest.Topic("orders", 1))
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.DialContext))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		c.Leader("orders", 0).Freeze()
		client.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("coffee")}, nil)
		c.AwaitRecords("orders", 1)
	})
}

// A producer retries after a lost response. Only idempotence keeps that from writing a duplicate.
func TestExampleDuplicateAfterLostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Topic("orders", 1))
		loseOne := ottlatest.Fault{API: "Produce", Topic: "orders", Count: 1, LoseResponse: true}

		c.Inject(loseOne)
		plain := connect(t, c, kgo.DisableIdempotentWrite())
		must(t, plain.ProduceSync(t.Context(), kgo.StringRecord("coffee")).FirstErr())

		c.Inject(loseOne)
		idempotent := connect(t, c)
		must(t, idempotent.ProduceSync(t.Context(), kgo.StringRecord("tea")).FirstErr())

		wantValues(t, c.Records("orders"), "coffee", "coffee", "tea")
	})
}

// A consumer loses its network. After the session timeout of 45 s, the other one takes over.
func TestExampleRebalanceAfterSessionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Topic("orders", 2))
		plugged, unplug := context.WithCancel(t.Context())
		dial := func(_ context.Context, network, addr string) (net.Conn, error) {
			conn, err := c.DialContext(plugged, network, addr)
			if err == nil {
				context.AfterFunc(plugged, func() { conn.Close() })
			}
			return conn, err
		}
		connect(t, c, kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"), kgo.Dialer(dial))
		survivor := connect(t, c, kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"))
		c.AwaitGroupStable("baristas", 2)

		unplug()
		unplugged := time.Now()
		c.AwaitGroupStable("baristas", 1)
		if waited := time.Since(unplugged); waited < 40*time.Second {
			t.Errorf("the group rebalanced after only %v", waited)
		}

		c.Produce("orders", ottlatest.Record{Partition: 0}, ottlatest.Record{Partition: 1})
		for read := 0; read < 2; {
			read += survivor.PollFetches(t.Context()).NumRecords()
		}
		must(t, survivor.CommitUncommittedOffsets(t.Context()))
		c.AwaitConsumed("baristas", "orders")
	})
}

// The coordinator aborts a transaction that stays open for too long, which unblocks its readers.
func TestExampleExpiredTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Topic("orders", 1))
		client := connect(t, c, kgo.TransactionalID("till"), kgo.TransactionTimeout(time.Minute))
		must(t, client.BeginTransaction())
		must(t, client.ProduceSync(t.Context(), kgo.StringRecord("coffee")).FirstErr())
		c.Produce("orders", ottlatest.Record{Value: []byte("tea")})
		wantValues(t, c.Records("orders")) // the open transaction hides both

		time.Sleep(90 * time.Second)

		wantValues(t, c.Records("orders"), "tea")
		err := client.EndTransaction(t.Context(), kgo.TryCommit)
		if !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("the late commit returned %v", err)
		}
	})
}
