package shop

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Codecs has the compression codecs by name.
var Codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// Order returns the JSON of order n, with so many items that it has at least minBytes.
func Order(n, minBytes int) []byte {
	random := rand.New(rand.NewPCG(uint64(n), 0))
	b := fmt.Appendf(nil, `{"id":"order-%07d","status":%q,"customer":%d,"items":[`, n, []string{"placed", "paid", "shipped", "refunded"}[random.IntN(4)], random.IntN(1e5))
	for separator := ""; len(b) < minBytes; separator = "," {
		b = fmt.Appendf(b, `%s{"product":"%08x","quantity":%d,"price":%d.90}`, separator, random.Uint32(), 1+random.IntN(9), random.IntN(200))
	}
	return append(b, "]}"...)
}

// Produce writes count records, and waits for them.
func Produce(t testing.TB, client *kgo.Client, count int, record func(n int) *kgo.Record) {
	t.Helper()
	result := kgo.AbortingFirstErrPromise(client)
	for n := range count {
		client.Produce(t.Context(), record(n), result.Promise())
	}
	Check(t, client.Flush(t.Context()))
	Check(t, result.Err())
}

// LedBy returns a partition of the topic that the broker leads.
func LedBy(t testing.TB, client *kgo.Client, topic string, broker int32) (partition int32) {
	t.Helper()
	Eventually(t, func() error {
		topics, err := kadm.NewClient(client).ListTopics(t.Context(), topic)
		if err != nil {
			return err
		}
		for _, p := range topics[topic].Partitions {
			if p.Leader == broker {
				partition = p.Partition
				return nil
			}
		}
		return fmt.Errorf("broker %d leads no partition of %s", broker, topic)
	})
	return partition
}
