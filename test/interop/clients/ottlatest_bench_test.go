package clients

import (
	"context"
	"flag"
	"fmt"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// testCluster is a cluster on an in-memory network, with the topic "orders" of three partitions.
type testCluster struct {
	addrs []string
	dial  func(ctx context.Context, network, addr string) (net.Conn, error)
	close func()
}

func startOttlatest(b *testing.B, brokers int) testCluster {
	c, err := ottlatest.New(ottlatest.InMemory(), ottlatest.Brokers(brokers), ottlatest.Topic("orders", 3))
	if err != nil {
		b.Fatal(err)
	}
	return testCluster{c.Addrs(), c.DialContext, c.Close}
}

func startKfake(b *testing.B, brokers int) testCluster {
	var network kfake.VirtualNetwork
	ports := []int{9092, 9093, 9094}[:brokers]
	c, err := kfake.NewCluster(kfake.Ports(ports...), kfake.ListenFn(network.Listen), kfake.SeedTopics(3, "orders"))
	if err != nil {
		b.Fatal(err)
	}
	return testCluster{c.ListenAddrs(), network.DialContext, c.Close}
}

// BenchmarkBesideKfake measures, for each new cluster: its start; a new client that writes 1,000
// records of 100 bytes and reads them; and the heap and stacks that the cluster holds afterwards.
func BenchmarkBesideKfake(b *testing.B) {
	for _, brokers := range []int{1, 3} {
		b.Run(fmt.Sprintf("kfake/brokers=%d", brokers), func(b *testing.B) { measureCluster(b, startKfake, brokers) })
		b.Run(fmt.Sprintf("ottlatest/brokers=%d", brokers), func(b *testing.B) { measureCluster(b, startOttlatest, brokers) })
	}
}

func measureCluster(b *testing.B, start func(*testing.B, int) testCluster, brokers int) {
	var starting, transferring time.Duration
	var memoryBytes int64
	for b.Loop() {
		before := liveBytes()
		began := time.Now()
		c := start(b, brokers)
		starting += time.Since(began)
		transferring += writeAndRead(b, c, 1000)
		memoryBytes += liveBytes() - before
		c.close()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(starting.Seconds()*1e3/float64(b.N), "start-ms")
	b.ReportMetric(transferring.Seconds()*1e3/float64(b.N), "records-ms")
	b.ReportMetric(float64(memoryBytes)/1e6/float64(b.N), "MB")
}

func liveBytes() int64 {
	runtime.GC()
	runtime.GC() // the second cycle empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

func writeAndRead(b *testing.B, c testCluster, count int) time.Duration {
	began := time.Now()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addrs...), kgo.Dialer(c.dial), kgo.ConsumeTopics("orders"), kgo.ProducerLinger(0))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: "orders", Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "%100d", i)}
	}
	if err := client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	for read := 0; read < count; {
		fetches := client.PollFetches(b.Context())
		if err := fetches.Err(); err != nil {
			b.Fatal(err)
		}
		read += fetches.NumRecords()
	}
	return time.Since(began)
}

// TestVirtualTimeSpeed is a benchmark, but synctest needs a *testing.T. The real time includes the
// cluster's start and shutdown.
func TestVirtualTimeSpeed(t *testing.T) {
	if flag.Lookup("test.bench").Value.String() == "" {
		t.Skip("runs only with -bench")
	}
	measure := func(name string, brokers, runs int, scenario func(*testing.T, *ottlatest.Cluster)) {
		var virtual time.Duration
		began := time.Now()
		for range runs {
			synctest.Test(t, func(t *testing.T) {
				c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(brokers), ottlatest.Topic("orders", 1))
				started := time.Now()
				scenario(t, c)
				virtual += time.Since(started)
			})
		}
		elapsed := time.Since(began)
		fmt.Printf("%s: %v of virtual time in %v, %d times faster\n", name, virtual/time.Duration(runs), elapsed/time.Duration(runs), virtual/elapsed)
	}
	measure("failover", 3, 20, func(t *testing.T, c *ottlatest.Cluster) {
		app := connectFranzGo(t, c)
		app.roundTrip(t, "before")
		c.Leader("orders", 0).Freeze()
		app.roundTrip(t, "after")
	})
	idle := func(*testing.T, *ottlatest.Cluster) { time.Sleep(10 * time.Minute) }
	measure("one idle node", 1, 5, idle)
	measure("three idle brokers", 3, 2, idle)
}
