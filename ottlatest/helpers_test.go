package ottlatest_test

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// fatalRecorder keeps the message of Fatalf instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func wantFatal(t *testing.T, want string, call func(testing.TB)) {
	t.Helper()
	r, done := &fatalRecorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		call(r)
	}()
	<-done
	if !strings.Contains(r.message, want) {
		t.Errorf("the call failed with %q, want %q", r.message, want)
	}
}

func TestBubbleRecordsRoundTrip(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		c.CreateTopicWith("small", 2, map[string]string{"max.message.bytes": "9000"})
		now := time.Now().Truncate(time.Millisecond)
		want := []ottlatest.Record{
			{Key: []byte{}, Timestamp: now.Add(-time.Hour)},
			{Value: []byte{}, Headers: []ottlatest.Header{{Key: "a", Value: []byte("b")}, {Key: "a"}}, Timestamp: now, Offset: 1},
		}
		for i := range int64(300) { // more than one Fetch returns
			want = append(want, ottlatest.Record{Value: fmt.Appendf(nil, "%4000d", i), Timestamp: now, Partition: 1, Offset: i})
		}
		c.Leader("small", 1).Freeze()
		c.Produce("small", want...)
		sameBytes := cmp.Comparer(func(a, b []byte) bool { return string(a) == string(b) && (a == nil) == (b == nil) })
		if diff := cmp.Diff(want, c.Records("small"), sameBytes); diff != "" {
			t.Error(diff)
		}
	}, ottlatest.Brokers(3))
}

func TestBubbleReadsFollowTransactions(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c, kgo.TransactionalID("till"))
		var want []string
		for i, value := range []string{"a", "b", "c", "d", "e"} {
			commits := i%2 == 1
			must(t, client.BeginTransaction())
			produce(t, client, value)
			must(t, client.EndTransaction(t.Context(), kgo.TransactionEndTry(commits)))
			if commits {
				want = append(want, value)
			}
			wantValues(t, c.Records("orders"), want...)
		}
		consumer := connect(t, c, kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		consume(t, consumer, want...)
		must(t, consumer.CommitUncommittedOffsets(t.Context()))
		c.AwaitConsumed("baristas", "orders")
	}, ottlatest.Brokers(3))
}

func TestBubbleReadsIgnoreTheMarkersOfOtherTopics(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		c.CreateTopicWith("refunds", 1, map[string]string{"min.insync.replicas": "3"})
		client := connect(t, c, kgo.TransactionalID("till"))
		must(t, client.BeginTransaction())
		produce(t, client, "a")
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "refunds"}).FirstErr())
		others(c, c.Leader("refunds", 0))[0].Stop()
		must(t, client.EndTransaction(t.Context(), kgo.TryCommit))
		wantValues(t, c.Records("orders"), "a")
		wantFatal(t, "their markers are not written", func(t testing.TB) { c.For(t).Records("refunds") })
	}, ottlatest.Brokers(3))
}

func TestBubbleReadsIgnoreAnIsolatedCoordinator(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c, kgo.TransactionalID("till"))
		must(t, client.BeginTransaction())
		produce(t, client, "a")
		must(t, client.EndTransaction(t.Context(), kgo.TryCommit))
		c.Node(1).CutOff(c.Node(2), c.Node(3), c.ActiveController())
		time.Sleep(time.Minute)
		wantValues(t, c.Records("orders"), "a")
	}, ottlatest.Brokers(3))
}

func TestBubbleReadsFollowLeaderAcks(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		produce(t, client, "a")
		leader := c.Leader("orders", 0)
		follower := others(c, leader)[0]
		follower.CutOff(leader)
		produce(t, client, "b")
		time.AfterFunc(100*time.Millisecond, follower.Reconnect)
		wantValues(t, c.Records("orders"), "a", "b")

		follower.CutOff(leader)
		produce(t, client, "c")
		wantValues(t, c.Records("orders"), "a", "b")
	}, ottlatest.Brokers(3))
}

func TestTCPClusterServesABubble(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("orders", 1))
	synctest.Test(t, func(*testing.T) { c.AwaitISR("orders", 0, c.Leader("orders", 0)) })
}

func TestBubbleGroupTypes(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		for group, opts := range map[string][]kgo.Opt{
			"classic":  {kgo.ConsumerGroup("classic")},
			"consumer": {kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer()},
			"share":    {kgo.ShareGroup("share")},
		} {
			opts = append(opts, kgo.ConsumeTopics("orders"))
			members := []*kgo.Client{connect(t, c, opts...), connect(t, c, opts...)}
			for i, member := range members {
				c.AwaitGroupStable(group, len(members)-i)
				member.Close()
			}
			c.AwaitGroupStable(group, 0)
		}
		c.Produce("orders", ottlatest.Record{})
		wantFatal(t, "share group", func(t testing.TB) { c.For(t).AwaitConsumed("share", "orders") })
	})
}

func TestFailedWaitsSayWhatTheySaw(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		connect(t, c, kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"), kgo.ClientID("ada"), kgo.ServerSideBalancer())
		c.Produce("orders", ottlatest.Record{}, ottlatest.Record{})
		wantFatal(t, `the consumer group is Stable with 1 members ["ada"]`, func(t testing.TB) { c.For(t).AwaitGroupStable("baristas", 2) })
		wantFatal(t, "orders-0 has 2 records and no committed offset; the group does not exist",
			func(t testing.TB) { c.For(t).AwaitConsumed("typo", "orders") })
		till := connect(t, c, kgo.TransactionalID("till"), kgo.TransactionTimeout(15*time.Minute))
		must(t, till.BeginTransaction())
		produce(t, till, "a")
		wantFatal(t, "the topic has 2 committed records; orders-0 has an open transaction at offset 2",
			func(t testing.TB) { c.For(t).AwaitRecords("orders", 3) })
	})
}

func TestBubbleMistakesFailQuickly(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		began := time.Now()
		for want, f := range map[string]ottlatest.Fault{
			"use Produce, Fetch, OffsetCommit or EndTxn": {API: "JoinGroup", LoseResponse: true},
			"leave Topic empty":                          {API: "EndTxn", Topic: "orders", LoseResponse: true},
			"Count -1":                                   {API: "Fetch", Count: -1, LoseResponse: true},
			"Delay -1s":                                  {API: "Fetch", Delay: -time.Second},
			"not a Kafka error":                          {API: "Fetch", Error: "NONE"},
			"either Error or LoseResponse":               {API: "Fetch", Error: "CORRUPT_MESSAGE", LoseResponse: true},
			"no effect":                                  {API: "Fetch"},
		} {
			wantFatal(t, want, func(t testing.TB) { c.For(t).Inject(f) })
		}
		wantFatal(t, "add the option ottlatest.InMemory()", func(t testing.TB) { ottlatest.Start(t) })
		wantFatal(t, "needs a port", func(t testing.TB) {
			ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Setting("ottla.http.listener", "127.0.0.1:0"))
		})
		wantFatal(t, "cleanup.polizy", func(t testing.TB) { c.For(t).CreateTopicWith("a", 1, map[string]string{"cleanup.polizy": "compact"}) })
		wantFatal(t, "UNKNOWN_TOPIC_OR_PARTITION", func(t testing.TB) { c.For(t).Records("typo") })
		wantFatal(t, "has 1 partitions", func(t testing.TB) { c.For(t).Produce("orders", ottlatest.Record{}, ottlatest.Record{Partition: 1}) })
		wantFatal(t, "MESSAGE_TOO_LARGE", func(t testing.TB) { c.For(t).Produce("orders", ottlatest.Record{Value: make([]byte, 2<<20)}) })
		wantValues(t, c.Records("orders"))
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the mistakes took %v to fail", took)
		}
	})
}

func TestSharedCluster(t *testing.T) {
	t.Parallel()
	if _, err := ottlatest.New(ottlatest.Topic("not a name", 1)); err == nil {
		t.Error("New accepted an invalid topic")
	}
	shared, err := ottlatest.New(ottlatest.InMemory(), ottlatest.Topic("orders", 1))
	must(t, err)
	defer shared.Close()
	t.Run("leaves faults", func(t *testing.T) {
		c := shared.For(t)
		c.Inject(ottlatest.Fault{API: "Produce", Error: "INVALID_RECORD"})
		c.Node(1).Stop()
	})
	t.Run("finds only the node's fault", func(t *testing.T) {
		wantFatal(t, "every broker is stopped", func(t testing.TB) { shared.For(t).Records("orders") })
		c := shared.For(t)
		c.Node(1).Start()
		produce(t, connect(t, c, kgo.MetadataMinAge(10*time.Millisecond)), "a")
	})
	synctest.Test(t, func(t *testing.T) {
		wantFatal(t, "inside the same bubble", func(t testing.TB) { shared.For(t) })
	})
	shared.Close()
	if _, err := os.Stat(shared.Node(1).Dir()); !os.IsNotExist(err) {
		t.Errorf("the data is still there after Close: %v", err)
	}
}
