package ottlatest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// Examples have no *testing.T, so they use New. A test calls Start instead.

func ExampleCluster_Produce() {
	c, err := ottlatest.New(ottlatest.TopicWith("prices", 2, map[string]string{"cleanup.policy": "compact"}))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	c.Produce("prices",
		ottlatest.Record{Key: []byte("coffee"), Value: []byte("3")},
		ottlatest.Record{Key: []byte("tea"), Value: []byte("2"), Partition: 1})
	for _, r := range c.Records("prices") {
		fmt.Printf("partition %d: %s=%s\n", r.Partition, r.Key, r.Value)
	}
	// Output:
	// partition 0: coffee=3
	// partition 1: tea=2
}

func ExampleCluster_Inject() {
	c, err := ottlatest.New(ottlatest.Topic("orders", 1))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	c.Inject(ottlatest.Fault{API: "Produce", Topic: "orders", Count: 1, Error: "INVALID_RECORD"})
	for _, order := range []string{"coffee", "tea"} {
		err := client.ProduceSync(context.Background(), kgo.StringRecord(order)).FirstErr()
		fmt.Println(order, "written:", err == nil)
	}
	// Output:
	// coffee written: false
	// tea written: true
}

func ExampleCluster_AwaitConsumed() {
	c, err := ottlatest.New(ottlatest.Topic("orders", 1))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Without a committed offset, a consumer that starts at the end would race with Produce.
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		log.Fatal(err)
	}
	defer admin.Close()
	var start kadm.Offsets
	start.AddOffset("orders", 0, 0, -1)
	if err := admin.CommitAllOffsets(context.Background(), "baristas", start); err != nil {
		log.Fatal(err)
	}
	c.Produce("orders", ottlatest.Record{Value: []byte("coffee")})

	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	served := make(chan string, 1)
	go func() { // the code under test
		client.PollFetches(context.Background()).EachRecord(func(r *kgo.Record) { served <- string(r.Value) })
		_ = client.CommitUncommittedOffsets(context.Background())
	}()

	c.AwaitConsumed("baristas", "orders")
	fmt.Println(len(served), "served")
	// Output: 1 served
}

func ExampleCluster_DialTLSContext() {
	c, err := ottlatest.New(ottlatest.InMemory(), ottlatest.TLS())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.DialTLSContext))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fmt.Println(client.Ping(context.Background()))
	// Output: <nil>
}
