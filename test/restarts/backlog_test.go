package restarts

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/console/shop"
)

// The followers are still in the ISR, but a shutdown of the leader would lose the record.
func TestSafeToStopSeesRecordsThatOnlyTheLeaderHas(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Controllers(1), ottlatest.Topic("orders", 1),
		ottlatest.Setting("replica.lag.time.max.ms", "600000"), ottlatest.Setting("ottla.demotion.enable", "false"))
	leader := c.Leader("orders", 0)
	for _, follower := range c.Brokers() {
		if follower != leader {
			leader.CutOff(follower)
		}
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(leader.Addr()), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	check := fmt.Sprint("cluster safe-to-stop --bootstrap-server ", leader.Addr(), " --id ", leader.ID())
	expect(t, 1, check, "", "orders-0: the followers have not fetched")
	for _, n := range c.Brokers() {
		n.Reconnect()
	}
	expect(t, 0, check+" --wait", "")
}

// Below min.insync.replicas the follower joins at once. It then gets one batch every 50 ms, for longer than the timeout.
func TestInSyncWaitsForRecordsAboveTheHighWatermark(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "2000",
		cluster.Setting{Key: "replica.fetch.max.bytes", Value: "1"}, cluster.Setting{Key: "replica.fetch.min.bytes", Value: "1000000"})
	leader, follower := c.Nodes[0], c.Nodes[1]
	at := " --bootstrap-server " + leader.Addr
	expect(t, 0, "topics --create --topic orders --replica-assignment 1:2 --config min.insync.replicas=2"+at, "")
	follower.Stop()
	producer, err := kgo.NewClient(kgo.SeedBrokers(leader.Addr), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
	shop.Check(t, err)
	defer producer.Close()
	for range 60 {
		shop.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	}
	shop.Check(t, follower.Start())
	await(t, follower, "/insyncz", "ready")
	size := func(n *cluster.Node) int64 {
		info, err := os.Stat(filepath.Join(n.Config().LogDirs[0], "orders-0", "00000000000000000000.log"))
		shop.Check(t, err)
		return info.Size()
	}
	if got, want := size(follower), size(leader); got != want {
		t.Errorf("the follower is ready with %d of %d bytes", got, want)
	}
}

// A kubelet probes every few seconds, and a busy cluster has a new topic or leader each time.
func TestInSyncPassesDespiteANewTopic(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "600000")
	follower := c.Nodes[1]
	at := restartBehind(t, c)
	await(t, follower, "/insyncz", "orders-0")
	expect(t, 0, "topics --delete --topic orders"+at, "")
	topics := 0
	shop.Eventually(t, func() error {
		topics++
		topic := fmt.Sprint(" --topic new", topics)
		expect(t, 0, "topics --create --replica-assignment 1:2"+topic+at, "")
		shop.Eventually(t, func() error {
			_, err := os.Stat(filepath.Join(follower.Config().LogDirs[0], fmt.Sprintf("new%d-0", topics)))
			return err
		})
		return probe(t, follower, "/insyncz", "ready")
	})
}

// One replica is stuck. A new topic before each probe is no progress, so the wait still ends.
func TestInSyncGivesUpDespiteNewTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "2000")
	follower := c.Nodes[1]
	at := restartBehind(t, c)
	topics := 0
	shop.Eventually(t, func() error {
		topics++
		expect(t, 0, fmt.Sprint("topics --create --replica-assignment 1:2 --topic new", topics, at), "")
		return probe(t, follower, "/insyncz", "ready")
	})
}
