package console

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// This file compares the figures that a page, or two pages, show of one thing.

func latestIs(want amount.Of[float64]) func([]amount.Of[float64]) bool {
	return func(values []amount.Of[float64]) bool { return values[len(values)-1] == want }
}

func TestWithAHungDiskAllFiguresAgree(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 3, Controllers: 1}, "replica.lag.time.max.ms=4000")
	tool(t, c, "topics", "--create", "--topic", "solo", "--replica-assignment", "3,3")
	tool(t, c, "topics", "--create", "--topic", "triple", "--replica-assignment", strings.Repeat("3:1:2,", 4)+"3:1:2")
	keepWriting(t, c.BootstrapServers(), "solo", "triple")
	v := openConsole(t, c, "127.0.0.1:0")
	v.await("/", "Healthy")
	v.lab("hang disk", 3)
	const counts = "2 of 3 brokers serving; 7 partitions (2 unwritable, 5 under-replicated)"
	v.await("/", counts, "2 <small>of 3</small>", "Unwritable <b>2</b>", "Under-replicated <b>5</b>")
	v.awaitSeries("/overview.json", "unhealthy Under-replicated", latestIs(amount.Exactly(5.0)))
	v.awaitSeries("/overview.json", "unhealthy Unwritable", latestIs(amount.Exactly(2.0)))
	v.awaitSeries("/brokers/3.json", "unhealthy Out of sync", latestIs(amount.Exactly(5.0)))
	v.await("/brokers/3", "Out of sync <b>5</b>", "<b>5</b>out of sync")
	if health := printed(c.BootstrapServers(), "health"); !strings.Contains(health, counts+".\n\nOUTAGE: Node 3: Writes") || strings.Contains(health, "security.protocol") {
		t.Error(health)
	}
	v.lab("heal disk", 3)
	v.await("/", "3 of 3 brokers serving")
}

func TestWithoutAQuorumNoChartCountsPartitions(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Controllers: 3})
	v := openConsole(t, c, "127.0.0.1:0")
	for _, step := range []struct {
		killed []int32
		want   amount.Of[float64]
		figure string
	}{{nil, amount.Exactly(0.0), "0"}, {[]int32{101, 102}, amount.Of[float64]{}, "no data"}} {
		for _, id := range step.killed {
			v.lab("kill", id)
		}
		v.await("/", "Offline <b>"+step.figure+"</b>")
		for _, name := range []string{"Offline", "Unwritable"} {
			v.awaitSeries("/overview.json", "unhealthy "+name, latestIs(step.want))
		}
	}
	if cards := strings.Count(v.await("/quorum", "No new leader"), "No new leader"); cards != 1 {
		t.Errorf("one time without a quorum has %d cards", cards)
	}
}

func TestRatesLackAFencedBrokersShare(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1})
	tool(t, c, "topics", "--create", "--topic", "orders", "--replica-assignment", "1,2")
	keepWriting(t, c.BootstrapServers(), "orders")
	v := openConsole(t, c, "127.0.0.1:0")
	isExact := func() error {
		if rate := data[struct {
			Topics []struct{ BytesIn amount.Of[float64] }
		}](v, "/topics.json").Topics[0].BytesIn; !rate.IsExact() || rate.Value() == 0 {
			return fmt.Errorf("the rate is %v", rate)
		}
		return nil
	}
	shop.Eventually(t, isExact)
	v.lab("stop", 2)
	v.await("/topics.json", `"Offline":1`, `"BytesIn":{"AtLeast":`)
	v.await("/brokers/2.json", `"Kind":"fencing"`)
	v.lacks("/brokers/1.json", `"Kind":"fencing"`)
	shop.Eventually(t, isExact)
}

func TestTheWorstGroupsComeFirst(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1}, "group.initial.rebalance.delay.ms=0", "offsets.topic.replication.factor=2")
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	for topic, broker := range map[string]string{"orders": "1", "quiet": "1", "lost": "2"} {
		tool(t, c, "topics", "--create", "--topic", topic, "--replica-assignment", broker)
		shop.Commit(t, client, "stuck", topic, 0)
	}
	produceTo(t, client, "orders", 0, 400)
	shop.Commit(t, client, "done", "orders", 400)
	shop.Commit(t, client, "unknown", "lost", 0)
	v.lab("stop", 2)
	shop.Client(t, c.BootstrapServers(), kgo.ConsumerGroup("stuck"), kgo.ConsumeTopics("orders", "quiet", "lost"), kgo.DisableAutoCommit())
	v.await("/groups.json?sort=-lag", `"Entries":[{"ID":"unknown"`)
	poll.Until(t, 3*time.Minute, "a stuck group", func() bool { return strings.Contains(v.await("/group.json?id=stuck"), `"Trouble":"stuck"`) })
	v.await("/groups.json?sort=state", `"Entries":[{"ID":"stuck"`, `"Trouble":"stuck"`)
	v.await("/group?id=stuck", "a lag of at least 400", "at least </small>400", "cannot read lost-0")
	v.lacks("/group?id=stuck", "/127.0.0.1<")
	v.await("/topics/orders", `bad">stuck<`)
	v.lacks("/topics/quiet", `bad">stuck<`)
	if health := printed(c.BootstrapServers(), "health"); !strings.Contains(health, "a lag of at least 400") {
		t.Error(health)
	}
}

func TestCountsLeaveOutHiddenTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, Security: cluster.Security{SASL: true, ACLs: true, Users: map[string]string{"admin": "secret", "ops": "secret"}}})
	client := manualClient(t, c, kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()), kgo.TransactionalID("checkout"))
	shop.Check(t, client.BeginTransaction())
	for topic, partitions := range map[string]int32{"orders": 2, "payroll": 5} {
		shop.CreateTopic(t, client, topic, partitions)
		for partition := range partitions {
			produceTo(t, client, topic, partition, 1)
		}
	}
	tool(t, c, "acls", "--add", "--allow-principal", "User:ops", "--operation", "Describe", "--cluster", "--topic", "orders",
		"--transactional-id", "checkout", "--command-config", c.ClientFile())
	v := openConsole(t, c, "127.0.0.1:0")
	admin, ops := v.logIn("admin", "secret"), v.logIn("ops", "secret")
	admin.await("/transactions.json", `"PartitionCount":7`)
	admin.lacks("/", "may not describe")
	for _, path := range []string{"/transactions.json", "/transactions.json?sort=partitions"} {
		ops.await(path, `"PartitionCount":2`)
	}
	ops.await("/", "serving; 2 partitions.", "<span>Topics</span><b>1</b>", "<span>Partitions</span><b>2</b>", "leave out those that you may not describe")
}

func TestNamesAndValuesAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1})
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c, kgo.TransactionalID("Order-Taker"), kgo.TransactionTimeout(15*time.Minute))
	shop.CreateTopic(t, client, "Orders", 1, "retention.ms=259200000")
	shop.Commit(t, client, "ORDER-billing", "Orders", 0)
	shop.Check(t, client.BeginTransaction())
	produceTo(t, client, "Orders", 0, 1)
	v.await("/search?q=oRder+", ">Orders<", ">ORDER-billing<")
	v.await("/transactions?q=+order", "Order-Taker", ">15 min<")
	v.await("/metadata-log?topic=orders", "topic Orders was created")
	v.await("/metadata-log?topic=orders&type=RegisterBroker", `aria-current="true">RegisterBroker <span class="muted">0<`)
	v.await("/topics/Orders", ">3 days<", ">set on the topic<")
	v.lacks("/topics", "--command-config")
}

func TestBalanceShowsTheRestOfARebalance(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1}, "replica.fetch.max.bytes=10000", "replica.fetch.wait.max.ms=50")
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	tool(t, c, "topics", "--create", "--topic", "orders", "--replica-assignment", "1,1,1")
	for partition := range int32(3) {
		for range 10 {
			produceTo(t, client, "orders", partition, 1000)
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		printed(c.BootstrapServers(), "rebalance", "--topic", "orders", "--replication-factor", "2", "--throttle", "1024", "--max-disk-use", "100", "--execute")
	})
	v.await("/balance", "Its plan has 2 more moves", ">1 partition<")
	v.lacks("/", "ottla-rebalance", "journal")
	v.await("/metadata-log", "ottla rebalance updated its journal")
	tool(t, c, "rebalance", "--cancel")
	running.Wait()
	v.lacks("/balance", "is unfinished")
}
