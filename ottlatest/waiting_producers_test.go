package ottlatest_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
)

// Each request that waits for the frozen follower would use up the memory for requests, if it kept its
// records after the append.
func TestProducersThatWaitForAFollowerLeaveTheMemoryToOthers(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Controllers(1), ottlatest.Brokers(2), ottlatest.Setting("queued.max.request.bytes", "500000"),
		ottlatest.Setting("broker.session.timeout.ms", "600000"), ottlatest.Setting("replica.lag.time.max.ms", "600000"),
		ottlatest.Setting("ottla.demotion.enable", "false"))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	leader, follower := c.Brokers()[0], c.Brokers()[1]
	newClient := func() *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(leader.Addr()), kgo.DisableIdempotentWrite(), kgo.ProduceRequestTimeout(5*time.Minute),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	other := newClient()
	create := kmsg.NewPtrCreateTopicsRequest()
	for topic, replicas := range map[string][]int32{"replicated": {leader.ID(), follower.ID()}, "alone": {leader.ID()}} {
		create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		})
	}
	if _, err := create.RequestWith(ctx, other); err != nil {
		t.Fatal(err)
	}
	var bulk []*kgo.Client
	for range 6 {
		bulk = append(bulk, newClient())
		if err := bulk[len(bulk)-1].ProduceSync(ctx, &kgo.Record{Topic: "replicated"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	follower.Freeze()
	results := make(chan error, len(bulk))
	for i, client := range bulk {
		client.Produce(ctx, &kgo.Record{Topic: "replicated", Value: make([]byte, 900_000)}, func(_ *kgo.Record, err error) { results <- err })
		for range 3 {
			if err := other.ProduceSync(ctx, &kgo.Record{Topic: "alone", Value: make([]byte, 200_000)}).FirstErr(); err != nil {
				t.Fatalf("beside %d waiting producers: %v", i+1, err)
			}
		}
	}
	follower.Thaw()
	for range bulk {
		if err := <-results; err != nil {
			t.Fatal(err)
		}
	}
	ends, err := kadm.NewClient(other).ListEndOffsets(ctx, "replicated")
	if end, _ := ends.Lookup("replicated", 0); err != nil || end.Offset != int64(2*len(bulk)) {
		t.Errorf("the log ends at %d, error %v", end.Offset, err)
	}
}
