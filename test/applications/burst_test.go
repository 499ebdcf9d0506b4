package applications

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/ottlatest"
)

// The budgets are those of a node with 512 MiB. The requests that exceed them wait in their sockets.
func TestABurstBeyondTheRequestMemoryNeedsNoRetry(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Controllers(1), ottlatest.Topic("orders", 1),
		ottlatest.Setting("queued.max.request.bytes", "67108864"), ottlatest.Setting("ottla.parked.max.request.bytes", "67108864"),
		ottlatest.Setting("replica.lag.time.max.ms", "30000"), ottlatest.Setting("broker.session.timeout.ms", "30000"),
		ottlatest.Setting("ottla.demotion.enable", "false"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	value := make([]byte, 900_000)
	var producers errgroup.Group
	for range 100 {
		producer, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		producers.Go(func() error { return producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: value}).FirstErr() })
	}
	if err := producers.Wait(); err != nil {
		t.Error(err)
	}
}
