package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

func TestLagWithoutARecordToRead(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 1}, "ottla.http.listener=127.0.0.1:0")
	monitor := visitor{t: t, url: "http://" + c.Nodes[0].HTTP(), transport: http.DefaultTransport.(*http.Transport), header: http.Header{}}
	client, producer := shop.Client(t, c.BootstrapServers()), shop.Client(t, c.BootstrapServers(), kgo.TransactionalID("checkout"))
	write := func(topic string, end kgo.TransactionEndTry) { // a record and a marker
		shop.Check(t, producer.BeginTransaction())
		shop.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		shop.Check(t, producer.EndTransaction(t.Context(), end))
	}
	series := func(name, topic string, value int) string {
		return fmt.Sprintf("%s{consumergroup=\"billing\",topic=%q,partition=\"0\"} %d\n", name, topic, value)
	}
	var want []string
	for _, topic := range []struct {
		name     string
		later    []kgo.TransactionEndTry // the transactions after the one that the group has read
		deleteTo int64
		caughtUp bool
	}{
		{"marker", nil, 0, true},
		{"aborted", []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryAbort}, 0, true},
		{"deleted", []kgo.TransactionEndTry{kgo.TryCommit}, 4, true},
		{"unread", []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit}, 0, false},
		{"unread-after-deleted", []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryCommit}, 4, false},
	} {
		shop.CreateTopic(t, client, topic.name, 1)
		for _, end := range append([]kgo.TransactionEndTry{kgo.TryCommit}, topic.later...) {
			write(topic.name, end)
		}
		shop.Commit(t, client, "billing", topic.name, 1)
		lag := series("kafka_consumergroup_lag", topic.name, 1+2*len(topic.later))
		monitor.await("/metrics", lag)
		var start kadm.Offsets
		start.AddOffset(topic.name, 0, topic.deleteTo, -1)
		_, err := kadm.NewClient(client).DeleteRecords(t.Context(), start)
		shop.Check(t, err)
		if want = append(want, lag); topic.caughtUp {
			want = append(want, series("ottla_consumergroup_caught_up", topic.name, 1))
		}
	}
	monitor.await("/metrics", want...)
	if got := strings.Count(monitor.await("/metrics", want...), "\nottla_consumergroup_caught_up{"); got != 3 {
		t.Errorf("%d partitions count as caught up, want 3", got)
	}

	write("marker", kgo.TryCommit)
	monitor.await("/metrics", series("kafka_consumergroup_lag", "marker", 3))
	monitor.lacks("/metrics", series("ottla_consumergroup_caught_up", "marker", 1))
}

func TestAbandonedGroupsDoNotDisplaceALiveOne(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 1}, "ottla.http.listener=127.0.0.1:0",
		"ottla.metrics.max.group.offsets=2", "group.initial.rebalance.delay.ms=0")
	monitor := visitor{t: t, url: "http://" + c.Nodes[0].HTTP(), transport: http.DefaultTransport.(*http.Transport), header: http.Header{}}
	client := shop.Client(t, c.BootstrapServers())
	shop.CreateTopic(t, client, "orders", 1)
	for _, group := range []string{"payments", "anonymous.1", "anonymous.2", "anonymous.3"} {
		shop.Commit(t, client, group, "orders", 0)
	}
	shop.Client(t, c.BootstrapServers(), kgo.ConsumerGroup("payments"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	monitor.await("/metrics", `kafka_consumergroup_lag{consumergroup="payments"`, "\nottla_live_groups_without_lag_metrics 2\n")
}
