package ottlatest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/ottlatest"
)

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func wantHits(t *testing.T, i *ottlatest.Injection, want int) {
	t.Helper()
	if i.Hits() != want {
		t.Fatalf("the fault has %d hits, want %d", i.Hits(), want)
	}
}

// bothEncodings runs a test with topic ids and flexible versions, and with neither.
func bothEncodings(t *testing.T, test func(*testing.T, *ottlatest.Cluster, kgo.Opt)) {
	t.Parallel()
	for name, versions := range map[string]*kversion.Versions{"latest": kversion.Stable(), "2.1": kversion.V2_1_0()} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, c *ottlatest.Cluster) { test(t, c, kgo.MaxVersions(versions)) }, ottlatest.Topic("refunds", 1))
		})
	}
}

func TestBubbleProduceErrorSparesOtherTopics(t *testing.T) {
	bothEncodings(t, func(t *testing.T, c *ottlatest.Cluster, versions kgo.Opt) {
		client := connect(t, c, versions, kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()))
		fault := c.Inject(ottlatest.Fault{API: "Produce", Topic: "orders", Count: 2, Error: "INVALID_RECORD"})
		for i, want := range []error{kerr.InvalidRecord, kerr.InvalidRecord, nil} {
			value, result := []byte{'a' + byte(i)}, make(chan error, 1)
			client.Produce(t.Context(), &kgo.Record{Key: make([]byte, 200<<10), Value: value}, func(_ *kgo.Record, err error) { result <- err })
			client.Produce(t.Context(), &kgo.Record{Topic: "refunds", Value: value}, nil)
			must(t, client.Flush(t.Context()))
			wantError(t, <-result, want)
		}
		wantHits(t, fault, 2)
		wantValues(t, c.Records("orders"), "c")
		wantValues(t, c.Records("refunds"), "a", "b", "c")
	})
}

func TestBubbleProduceWithoutAcks(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
		lose := c.Inject(ottlatest.Fault{API: "Produce", LoseResponse: true})
		c.Inject(ottlatest.Fault{API: "Produce", Count: 1, Error: "NOT_LEADER_FOR_PARTITION"})
		produce(t, client, "a")
		time.Sleep(time.Second)
		produce(t, client, "b")
		wantValues(t, c.AwaitRecords("orders", 1), "b")
		wantHits(t, lose, 0)
	})
}

// The consumer is idle, so the requests of its fetch session name no topic.
func TestBubbleFetchErrorReachesAnIdleSession(t *testing.T) {
	bothEncodings(t, func(t *testing.T, c *ottlatest.Cluster, versions kgo.Opt) {
		client := connect(t, c, versions, kgo.ConsumeTopics("orders", "refunds"))
		time.Sleep(17 * time.Second)
		fault := c.Inject(ottlatest.Fault{API: "Fetch", Topic: "orders", Error: "TOPIC_AUTHORIZATION_FAILED"})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		wantError(t, client.PollFetches(ctx).Err(), kerr.TopicAuthorizationFailed)
		c.Produce("orders", ottlatest.Record{Value: []byte("order")})
		c.Produce("refunds", ottlatest.Record{Key: make([]byte, 500<<10), Value: []byte("refund")})
		consume(t, client, "refund")
		fault.Remove()
		consume(t, client, "order")
	})
}

func TestBubbleOffsetCommitErrorSparesOtherTopics(t *testing.T) {
	bothEncodings(t, func(t *testing.T, c *ottlatest.Cluster, versions kgo.Opt) {
		admin := kadm.NewClient(connect(t, c, versions))
		c.Inject(ottlatest.Fault{API: "OffsetCommit", Topic: "orders", Error: "UNKNOWN_SERVER_ERROR"})
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 1, -1)
		wantError(t, admin.CommitAllOffsets(t.Context(), "baristas", offsets), kerr.UnknownServerError)
		offsets.AddOffset("refunds", 0, 2, -1)
		wantError(t, admin.CommitAllOffsets(t.Context(), "baristas", offsets), kerr.UnknownServerError)
		stored, err := admin.FetchOffsets(t.Context(), "baristas")
		must(t, err)
		if len(stored) != 1 || stored["refunds"][0].At != 2 {
			t.Errorf("the group has the offsets %v", stored)
		}
	})
}

func TestBubbleEndTxnIsAppliedOnlyIfItsResponseIsLost(t *testing.T) {
	bothEncodings(t, func(t *testing.T, c *ottlatest.Cluster, versions kgo.Opt) {
		commit := func(value string, f ottlatest.Fault) error {
			defer c.Inject(f).Remove()
			client := connect(t, c, versions, kgo.TransactionalID(value))
			must(t, client.BeginTransaction())
			produce(t, client, value)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // the client retries until it has a response
			defer cancel()
			return client.EndTransaction(ctx, kgo.TryCommit)
		}
		if commit("lost", ottlatest.Fault{API: "EndTxn", LoseResponse: true}) == nil {
			t.Error("the client got a response")
		}
		wantError(t, commit("failed", ottlatest.Fault{API: "EndTxn", Error: "PRODUCER_FENCED"}), kerr.ProducerFenced)
		wantValues(t, c.Records("orders"), "lost")
	})
}

func TestBubbleClientsOutlastEveryRequestFault(t *testing.T) {
	t.Parallel()
	for api, retriable := range map[string]string{
		"Produce": "NOT_ENOUGH_REPLICAS", "Fetch": "FETCH_SESSION_ID_NOT_FOUND", "OffsetCommit": "NOT_COORDINATOR", "EndTxn": "NOT_COORDINATOR",
	} {
		t.Run(api, func(t *testing.T) {
			bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
				producer := connect(t, c, kgo.TransactionalID("till"))
				consumer := connect(t, c, kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
				for _, f := range []ottlatest.Fault{{Error: retriable}, {LoseResponse: true}, {Delay: 7 * time.Second}} {
					f.API = api
					f.Count = 1
					fault := c.Inject(f)
					began := time.Now()
					must(t, producer.BeginTransaction())
					produce(t, producer, "a")
					must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
					consume(t, consumer, "a")
					must(t, consumer.CommitUncommittedOffsets(t.Context()))
					wantHits(t, fault, 1)
					if took := time.Since(began); took < f.Delay {
						t.Errorf("%+v took only %v", f, took)
					}
				}
				wantValues(t, c.Records("orders"), "a", "a", "a")
			})
		})
	}
}

func TestBubbleDelayEndsWithRemoveOrKill(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c, kgo.ConsumeTopics("orders"))
		hold := ottlatest.Fault{API: "Produce", Delay: time.Hour}
		c.Inject(ottlatest.Fault{API: "Fetch", Delay: time.Hour})
		fault := c.Inject(hold)
		client.Produce(t.Context(), kgo.StringRecord("a"), nil)
		time.Sleep(time.Second)
		wantValues(t, c.Records("orders"))
		fault.Remove()
		time.Sleep(time.Second)
		wantValues(t, c.Records("orders"), "a")

		c.Inject(hold)
		client.Produce(t.Context(), kgo.StringRecord("b"), nil)
		time.Sleep(time.Second)
		began := time.Now()
		c.Node(1).Kill()
		if took := time.Since(began); took > 0 {
			t.Errorf("Kill waited %v", took)
		}
	})
}

func TestBubbleFaultsSpareReplicationAndHelpers(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		produces := c.Inject(ottlatest.Fault{API: "Produce", LoseResponse: true})
		fetches := c.Inject(ottlatest.Fault{API: "Fetch", Error: "KAFKA_STORAGE_ERROR"})
		c.CreateTopic("refunds", 3)
		c.Produce("refunds", ottlatest.Record{Value: []byte("a")})
		wantValues(t, c.Records("refunds"), "a")
		wantHits(t, produces, 0)
		wantHits(t, fetches, 0)
	}, ottlatest.Brokers(3))
}
