package inspect_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/test/console/shop"
)

// BenchmarkSample measures a broker with 50,000 partitions in 5,000 topics. It takes one sample in ten seconds.
func BenchmarkSample(b *testing.B) {
	const topics, partitions = 5000, 10
	c, err := cluster.New(cluster.Options{Dir: b.TempDir(), Brokers: 1, IsTemporary: true})
	shop.Check(b, err)
	b.Cleanup(c.Close)
	shop.Check(b, c.Start())
	var names []string
	for n := range topics {
		names = append(names, fmt.Sprint("topic-", n))
	}
	admin := kadm.NewClient(shop.Client(b, c.BootstrapServers()))
	for some := range slices.Chunk(names, 500) {
		created, err := admin.CreateTopics(b.Context(), partitions, 1, nil, some...)
		shop.Check(b, err)
		shop.Check(b, created.Error())
	}
	i := c.Nodes[0].Inspector()
	var firsts []*replica.Partition
	for _, name := range names {
		shop.Eventually(b, func() error {
			p, err := i.Node().Replicas().Partition(replica.TopicPartition{Topic: name})
			if err == nil {
				firsts = append(firsts, p)
			}
			return err
		})
	}
	for _, c := range []struct {
		name      string
		busy      int
		isChanged bool
	}{{"idle", 0, false}, {"after a change", 0, true}, {"100 busy topics", 100, false}, {"5000 busy topics", topics, false}} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				for _, p := range firsts[:c.busy] {
					p.CountRead(1, 100)
				}
				i.TakeSample(c.isChanged)
			}
		})
	}
	b.Run("counting a read", func(b *testing.B) {
		for b.Loop() {
			firsts[0].CountRead(1, 100)
		}
	})
}
