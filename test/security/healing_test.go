package security

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A secured cluster repairs and demotes with the credentials that its nodes already have. A client
// that poses as a repairing broker still needs Read.
func TestSecuredClusterHealsItself(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.TLS(), ottlatest.User("alice", secret), ottlatest.Topic("orders", 1),
		ottlatest.Allow("alice", "Write", ottlatest.OnTopic("orders")),
		ottlatest.Setting("min.insync.replicas", "2"), ottlatest.Setting("replica.lag.time.max.ms", "600000"))
	producer := connect(t, c.Addrs()[0], kgo.DialTLSConfig(c.TLSConfig()), kgo.SASL(alice.AsSha256Mechanism()))
	produce := func() { check(t, producer.ProduceSync(bounded(t), &kgo.Record{Topic: "orders"}).FirstErr()) }
	produce()

	sick := c.Leader("orders", 0)
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(bounded(t), producer)
	check(t, err)
	fetch, partitions := kmsg.NewPtrFetchRequest(), []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
	fetch.ReplicaID, fetch.ReplicaState.ID = -2, -2
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: metadata.Topics[0].TopicID, Partitions: partitions}}
	fetched, err := fetch.RequestWith(bounded(t), producer.Broker(int(sick.ID())))
	check(t, err)
	if p := fetched.Topics[0].Partitions[0]; p.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(p.RecordBatches) > 0 {
		t.Errorf("a client without Read got %+v", p)
	}

	path := filepath.Join(sick.Dir(), "data", "orders-0", "00000000000000000000.log")
	sick.Stop()
	intact, err := os.ReadFile(path)
	check(t, err)
	sick.Corrupt("orders", 0, 0)
	sick.Start()
	shop.Eventually(t, func() error {
		if segment, err := os.ReadFile(path); err != nil || !bytes.Equal(segment, intact) {
			return errors.Join(err, errors.New("the segment is still damaged"))
		}
		return nil
	})

	c.AwaitISR("orders", 0, c.Brokers()...)
	sick = c.Leader("orders", 0)
	sick.HangDisk()
	defer sick.HealDisk()
	produce()
}
