package ottlatest_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// The sick broker leads one partition and follows two. The lag time is too long to end the outage, so
// only its demotion can.
func TestWritesOutliveAHungDisk(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Topic("orders", 3), ottlatest.Setting("min.insync.replicas", "2"),
		ottlatest.Setting("replica.lag.time.max.ms", "600000"))
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	produceToAll := func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var records []*kgo.Record
		for p := range int32(3) {
			records = append(records, &kgo.Record{Topic: "orders", Partition: p})
		}
		if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produceToAll()

	sick, began := c.Leader("orders", 0), time.Now()
	sick.HangDisk()
	produceToAll()
	t.Logf("writes resumed after %s", time.Since(began).Round(100*time.Millisecond))
	sick.HealDisk()
}
