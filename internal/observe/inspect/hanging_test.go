package inspect_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/test/console/shop"
)

// leaveOpen puts a transaction's record into a log behind the coordinators' back, which is how a lost marker looks.
func leaveOpen(t *testing.T, i *inspect.Inspector, partition int32, producer int64) {
	t.Helper()
	p, err := i.Node().Replicas().Partition(replica.TopicPartition{Topic: "orders", Partition: partition})
	shop.Check(t, err)
	log := p.Log()
	b := record.NewBuilder(log.EndOffset(), record.None)
	b.SetLeaderEpoch(0)
	b.SetProducer(producer, 0, 0)
	b.SetTransactional()
	b.Append(time.Now().UnixMilli(), nil, []byte("paid"))
	batch, err := b.Build()
	shop.Check(t, err)
	shop.Check(t, log.AppendAsFollower(batch))
	log.SetHighWatermark(log.EndOffset())
}

func TestOnlyATransactionThatAllCoordinatorsDenyHangs(t *testing.T) {
	c, err := cluster.New(cluster.Options{Dir: t.TempDir(), Brokers: 1, IsTemporary: true, Settings: []cluster.Setting{{Key: "transaction.state.log.num.partitions", Value: "3"}}})
	shop.Check(t, err)
	t.Cleanup(c.Close)
	shop.Check(t, c.Start())
	plain := shop.Client(t, c.BootstrapServers(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	shop.CreateTopic(t, plain, "orders", 3)
	for partition := range int32(3) {
		shop.Check(t, plain.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition}).FirstErr())
	}
	live := shop.Client(t, c.BootstrapServers(), kgo.TransactionalID("billing"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	shop.Check(t, live.BeginTransaction())
	shop.Check(t, live.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	liveID, _, err := live.ProducerID(t.Context())
	shop.Check(t, err)

	i := c.Nodes[0].Inspector()
	expect := func(want string, minIdle time.Duration, silent ...int32) {
		t.Helper()
		shop.Eventually(t, func() error {
			survey := i.SurveyHanging(t.Context(), minIdle, silent...)
			got := ""
			for _, h := range survey.Transactions {
				got += fmt.Sprintf("%s-%d@%d ", h.Topic, h.Partition, h.Start)
			}
			got += survey.Gap
			if got != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	expect("", 0)
	leaveOpen(t, i, 0, 777_000) // behind the live one
	leaveOpen(t, i, 1, liveID)  // whose present transaction does not have this partition
	leaveOpen(t, i, 2, replica.FirstMirroredProducerID)
	expect("orders-0@2 orders-1@1 ", 0)
	expect("", time.Minute)
	expect("3 open transactions without a recent record, because the coordinator on broker 1 has not responded", 0, 1)

	_, err = kadm.NewClient(plain).WriteTxnMarkers(t.Context(), kadm.TxnMarkers{ProducerID: 777_000, Topics: kadm.TopicsSet{"orders": {0: {}}}})
	shop.Check(t, err)
	expect("orders-1@1 ", 0)

	// The coordinator is too busy for any one survey.
	occupy := func() (isBusy chan struct{}, release func()) {
		isBusy, released := make(chan struct{}), make(chan struct{})
		i.Node().Broker().Coordinators().Transactions().ClaimsAmong(nil, func([]txn.ShardClaims) {
			close(isBusy)
			<-released
		})
		release = sync.OnceFunc(func() { close(released) })
		t.Cleanup(release)
		return isBusy, release
	}
	isBusy, release := occupy()
	<-isBusy
	leaveOpen(t, i, 2, 778_000) // in partition 0, it would lower the live transaction's least age
	for range 2 {               // together longer than any other query may take
		expect("orders-1@1 1 open transaction without a recent record, because the coordinators are slow to respond; look again in ten seconds", 0)
	}
	occupy()
	release()
	expect("orders-1@1 orders-2@2 ", 0)
}

func TestEachShardOfTheCoordinatorHasToReply(t *testing.T) {
	type reply = inspect.Reply[[]txn.ShardClaims]
	first := reply{Node: 1, Value: []txn.ShardClaims{{Shard: 0, LeaderEpoch: 4}}}
	for want, c := range map[string]struct {
		leader int32
		second reply
	}{
		"<nil>":                              {2, reply{Node: 2, Value: []txn.ShardClaims{{Shard: 1, LeaderEpoch: 7}}}},
		"broker 2 has not loaded":            {2, reply{Node: 2}},
		"has not loaded __transaction_state": {2, reply{Node: 2, Value: []txn.ShardClaims{{Shard: 1, LeaderEpoch: 5}}}},
		"broker 3 has not responded":         {3, reply{Node: 2, Value: []txn.ShardClaims{{Shard: 1, LeaderEpoch: 7}}}},
		"broker 2 cannot be asked":           {2, reply{Node: 2, Err: inspect.ErrUnsupported}},
		"has no leader":                      {image.NoLeader, reply{Node: 2}},
	} {
		state := &image.Topic{Partitions: []*image.Partition{{Leader: 1, LeaderEpoch: 4}, {Leader: c.leader, LeaderEpoch: 7}}}
		if err := inspect.CheckAllShards(state, []reply{first, c.second}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
