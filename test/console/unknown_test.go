package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestLagWithoutASoundCommit(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2}, "group.initial.rebalance.delay.ms=0")
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	shop.CreateTopic(t, client, "orders", 80)
	produceTo(t, client, "orders", 0, 40)
	produceTo(t, client, "orders", 77, 1500)
	for group, options := range map[string][]kgo.Opt{"classic": nil, "modern": {kgo.ServerSideBalancer()}} {
		shop.Client(t, c.BootstrapServers(), append(options, kgo.ConsumerGroup(group), kgo.ClientID("reader-1"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
		v.await("/groups.json?q="+group, `"Lag":1540,"Partitions":80,"NoCommit":2`)
		v.await("/group.json?id="+group, `"Offsets":[{"Topic":"orders","Partition":77,"Mark":"no commit","Offset":null,"LogStart":0,"End":1500,"Lag":1500`,
			`"Owners":1,"Owner":{"Member":`, `"Client":"reader-1"`)
	}

	// Without members, nobody knows whether the group wants the partitions in which it has not committed.
	shop.Commit(t, client, "manual", "orders", 10)
	v.await("/groups.json?q=manual", `"Lag":{"AtLeast":30}`)
	shop.Commit(t, client, "ahead", "orders", 41)
	v.await("/group.json?id=ahead", `"Offsets":[{"Topic":"orders","Partition":0,"Mark":"beyond the end","Offset":41,"LogStart":0,"End":40,"Lag":null`)
	shop.Commit(t, client, "ahead", "orders", 40)
	v.lacks("/group?id=ahead", "beyond the end")
	var start kadm.Offsets
	start.AddOffset("orders", 0, 25, -1)
	_, err := kadm.NewClient(client).DeleteRecords(t.Context(), start)
	shop.Check(t, err)
	v.await("/group?id=manual", "15 deleted unread")
	v.await("/topics/orders", "4 groups", "1 below the start", "1,515")
}

func TestLagOfGroupsWithManyOffsets(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1, IsTemporary: true})
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	shop.CreateTopic(t, client, "wide", 2000)
	produceTo(t, client, "wide", 1999, 7)
	var offsets kadm.Offsets
	for partition := range int32(2000) {
		offsets.AddOffset("wide", partition, 0, -1)
	}
	for i := range 45 {
		shop.Eventually(t, func() error { return kadm.NewClient(client).CommitAllOffsets(t.Context(), fmt.Sprint("g", i), offsets) })
	}
	shop.Eventually(t, func() error {
		if known := strings.Count(v.await("/groups.json"), `"Lag":7,`); known != 45 {
			return fmt.Errorf("%d of 45 groups have their lag", known)
		}
		return nil
	})
}

func TestLagOfAShareGroupIsListed(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1})
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	shop.CreateTopic(t, client, "jobs", 1)
	produceTo(t, client, "jobs", 0, 30)
	tool(t, c, "share-groups", "--reset-offsets", "--group", "workers", "--topic", "jobs", "--to-earliest", "--execute")
	v.await("/groups.json", `"Type":"share"`, `"Lag":30`)
	v.await("/topics/jobs.json", `"ID":"workers","Type":"share"`, `"Lag":30`)
}

func TestADeadBrokerLeavesValuesUnknown(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1}, "transaction.state.log.min.isr=1", "offsets.topic.replication.factor=2")
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	tool(t, c, "topics", "--create", "--topic", "alone", "--replica-assignment", "2")
	tool(t, c, "topics", "--create", "--topic", "both", "--replica-assignment", "1:2")
	produceTo(t, client, "both", 0, 10)
	shop.Commit(t, client, "billing", "alone", 0)
	checkout := manualClient(t, c, kgo.TransactionalID("checkout"))
	shop.Check(t, checkout.BeginTransaction())
	produceTo(t, checkout, "alone", 0, 1)
	v.await("/transactions", "alone-0")
	v.lacks("/topics.json?sort=-size", "AtLeast", `"Size":null`)

	v.lab("kill", 2)
	v.await("/topics.json?q=alone", `"Offline":1`, `"Size":null`)
	v.await("/topics.json?q=both&sort=size", `"Size":{"AtLeast":`)
	v.await("/topics/both", "at least")
	v.await("/groups.json", `"ID":"billing"`, `"Lag":null`)
	v.await("/transactions", "Not checked: 1 offline partition")
	v.lacks("/transactions", "No open transaction")
	v.await("/topics/alone", "Not checked: 1 offline partition")
}

func TestManyProducersAndTransactions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2})
	v := openConsole(t, c, "127.0.0.1:0")
	shop.CreateTopic(t, manualClient(t, c), "orders", 2, "retention.ms=-1")
	for i := range 61 {
		producer := manualClient(t, c, kgo.TransactionalID(fmt.Sprintf("id-%02d", i)))
		shop.Check(t, producer.BeginTransaction())
		old := &kgo.Record{Topic: "orders", Partition: int32(i / 60), Timestamp: time.Now().AddDate(0, 0, -30)}
		shop.Check(t, producer.ProduceSync(t.Context(), old).FirstErr())
	}
	v.await("/topics/orders", "61 rows", "1 to 50 of 61")
	v.await("/topics/orders/0?producers.page=2&producers.sort=-idle", "51 to 60 of 60")
	v.await("/transactions", "1 to 50 of 61", "<bdi>id-60</bdi> <span class=\"muted\">producer")
	v.lacks("/transactions", " days")
	v.lacks("/topics/orders", " days")
}
