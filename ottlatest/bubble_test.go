package ottlatest_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/ottlatest"
)

// bubble runs a parallel test in virtual time, on a cluster with the topic "orders". synctest fails
// the test if a goroutine outlives it.
func bubble(t *testing.T, test func(*testing.T, *ottlatest.Cluster), opts ...ottlatest.Option) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		test(t, ottlatest.Start(t, append(opts, ottlatest.InMemory(), ottlatest.Topic("orders", 1))...))
	})
}

var nodeFaults = map[string]struct{ begin, end func(*ottlatest.Node) }{
	"Stop":     {(*ottlatest.Node).Stop, (*ottlatest.Node).Start},
	"Kill":     {(*ottlatest.Node).Kill, (*ottlatest.Node).Start},
	"Freeze":   {(*ottlatest.Node).Freeze, (*ottlatest.Node).Thaw},
	"CutOff":   {func(n *ottlatest.Node) { n.CutOff() }, (*ottlatest.Node).Reconnect},
	"HangDisk": {(*ottlatest.Node).HangDisk, (*ottlatest.Node).HealDisk},
	"FillDisk": {(*ottlatest.Node).FillDisk, (*ottlatest.Node).HealDisk},
}

// Each fault strikes while requests are in flight, and the cluster stops with a fault in effect.
func TestBubbleLeaderFaults(t *testing.T) {
	t.Parallel()
	for name, fault := range nodeFaults {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
				client := connect(t, c, kgo.Dialer(c.DialTLSContext), kgo.ProducerLinger(0), kgo.ConsumeTopics("orders"))
				produce(t, client, "first")
				leader := c.Leader("orders", 0)
				want := []string{"first"}
				for i := range 200 {
					if i == 100 {
						fault.begin(leader)
					}
					want = append(want, strconv.Itoa(i))
					client.Produce(t.Context(), kgo.StringRecord(strconv.Itoa(i)), nil)
				}
				wantValues(t, c.AwaitRecords("orders", len(want)), want...)
				if c.Leader("orders", 0) == leader {
					t.Error("the leader has not changed")
				}
				fault.end(leader)
				c.AwaitISR("orders", 0, c.Brokers()...)
				consume(t, client, want...)
				fault.begin(leader)
			}, ottlatest.Brokers(3), ottlatest.TLS())
		})
	}
}

func TestBubbleControllerFaults(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Stop", "Kill", "Freeze", "CutOff", "HangDisk"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
				active := c.ActiveController()
				nodeFaults[name].begin(active)
				if c.ActiveController() == active {
					t.Error("the active controller has not changed")
				}
				c.CreateTopic("refunds", 1)
				nodeFaults[name].end(active)
			}, ottlatest.Controllers(3))
		})
	}
}

func TestBubbleHungDiskBlocksOnlyWrites(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 1, -1)
		producer, committer, till := connect(t, c), kadm.NewClient(connect(t, c)), connect(t, c, kgo.TransactionalID("till"))
		produce(t, producer, "a")
		must(t, committer.CommitAllOffsets(t.Context(), "baristas", offsets))
		must(t, till.BeginTransaction())
		produce(t, till, "b")

		c.Node(1).HangDisk()
		done := make(chan error, 3)
		go func() { done <- producer.ProduceSync(t.Context(), kgo.StringRecord("c")).FirstErr() }()
		go func() { done <- committer.CommitAllOffsets(t.Context(), "baristas", offsets) }()
		go func() { done <- till.EndTransaction(t.Context(), kgo.TryCommit) }()
		time.Sleep(3 * time.Second)
		consume(t, connect(t, c, kgo.ConsumeTopics("orders")), "a", "b")
		if len(done) > 0 {
			t.Fatalf("%d writes completed on a hung disk", len(done))
		}
		c.Node(1).HealDisk()
		for range cap(done) {
			must(t, <-done)
		}
	})
}

func TestBubbleFollowerWithHungDiskAcknowledgesNothing(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c)
		produce(t, client, "a")
		others(c, c.Leader("orders", 0))[0].HangDisk()
		began := time.Now()
		produce(t, client, "b")
		if took := time.Since(began); took < 3*time.Second || took > 10*time.Second {
			t.Errorf("the write took %v; it should wait for the follower's demotion", took)
		}
	}, ottlatest.Brokers(3))
}

func TestBubbleRepairsCorruption(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		produce(t, connect(t, c), "a", "b", "c")
		n := c.Leader("orders", 0)
		segment := func() string {
			b, err := os.ReadFile(filepath.Join(n.Dir(), "data", "orders-0", "00000000000000000000.log"))
			must(t, err)
			return string(b)
		}
		n.Stop()
		intact := segment()
		n.Corrupt("orders", 0, 1)
		n.Start()
		time.Sleep(30 * time.Second)
		if segment() != intact {
			t.Error("the segment is still damaged")
		}
	}, ottlatest.Brokers(3))
}

// zstd codecs contain channels, which must not pass from one bubble to another.
func TestBubblesShareNoCodec(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("coffee", 1000)
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.TopicWith("orders", 1, map[string]string{"compression.type": "zstd"}))
			produce(t, connect(t, c, kgo.ProducerBatchCompression(kgo.ZstdCompression())), value)
			c.Produce("orders", ottlatest.Record{Value: []byte(value)})
			wantValues(t, c.Records("orders"), value, value)
		})
	}
}

func TestSecuredClusterInMemory(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(2), ottlatest.Topic("orders", 1), ottlatest.TLS(),
			ottlatest.User("alice", "password"), ottlatest.Allow("alice", "Write", ottlatest.OnTopic("orders")))
		c.Inject(ottlatest.Fault{API: "Produce", Count: 1, LoseResponse: true})
		login := kgo.SASL(plain.Auth{User: "alice", Pass: "password"}.AsMechanism())
		produce(t, connect(t, c, kgo.Dialer(c.DialTLSContext), login, kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(10*time.Millisecond)), "a")
		c.Leader("orders", 0).Stop()
		c.Produce("orders", ottlatest.Record{Value: []byte("b")})
		wantValues(t, c.Records("orders"), "a", "a", "b")
	}
	synctest.Test(t, test)
	test(t)
}

func TestBubbleStartsWithoutDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Topic("orders", 1), ottlatest.Setting("max.connection.creation.rate", "100"))
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the start took %v of virtual time", took)
		}
	})
}

func TestBubbleStartEndsTheFaultsOfAStoppedNode(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		for _, name := range []string{"Freeze", "HangDisk"} {
			c.Node(1).Kill()
			nodeFaults[name].begin(c.Node(1))
			c.Node(1).Start()
			c.Produce("orders", ottlatest.Record{Value: []byte(name)})
		}
		wantValues(t, c.Records("orders"), "Freeze", "HangDisk")
	})
}

// The controller has not fenced the broker yet, so it would place replicas there.
func TestBubbleNewTopicAvoidsUnresponsiveBrokers(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Kill", "Freeze", "CutOff", "HangDisk"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
				nodeFaults[name].begin(c.Node(2))
				c.CreateTopic("refunds", 4)
				for partition, leader := range []int32{1, 3, 1, 3} {
					c.AwaitISR("refunds", partition, c.Node(1), c.Node(3))
					if got := c.Leader("refunds", partition).ID(); got != leader {
						t.Errorf("broker %d leads partition %d, want %d", got, partition, leader)
					}
				}
			}, ottlatest.Brokers(3))
		})
	}
}

// The sick broker's metadata log hangs too, so it would neither hear of a leadership nor release it.
func TestBubbleDemotedBrokerLeadsNoNewPartition(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		sick := others(c, c.ActiveController())[0]
		sick.HangDisk()
		c.AwaitISR("orders", 0, others(c, sick)...)

		admin := kadm.NewClient(connect(t, c))
		_, err := admin.CreateTopic(t.Context(), 3, 3, nil, "refunds")
		must(t, err)
		added, err := admin.UpdatePartitions(t.Context(), 6, "refunds")
		must(t, err)
		must(t, added.Error())
		for partition := range 6 {
			c.AwaitISR("refunds", partition, others(c, sick)...)
		}

		sick.HealDisk()
		for partition := range 6 {
			c.AwaitISR("refunds", partition, c.Brokers()...)
		}
	}, ottlatest.Brokers(3))
}

// A broker that lags still has the deleted topic of that name. A franz-go client that learns its id
// fails every write with UNKNOWN_TOPIC_ID.
func TestBubbleRecreatedTopicIsKnownToAllBrokers(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		lagging := c.Brokers()[2]
		lagging.CutOff(c.ActiveController())
		client := connect(t, c)
		deleted, err := (&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("orders")}}, TimeoutMillis: 1000}).
			RequestWith(t.Context(), client.SeedBrokers()[0])
		must(t, err)
		defer time.AfterFunc(time.Second, lagging.Reconnect).Stop()
		c.CreateTopic("orders", 1)

		for i, broker := range client.SeedBrokers() {
			resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}).RequestWith(t.Context(), broker)
			must(t, err)
			if got := resp.Topics[0]; got.ErrorCode != 0 || got.TopicID == deleted.Topics[0].TopicID {
				t.Errorf("broker %d has the deleted topic or none: %+v", i+1, got)
			}
		}
	}, ottlatest.Brokers(3), ottlatest.Controllers(1))
}
