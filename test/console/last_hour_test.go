package console

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/support/thorough"
)

type lastHour struct {
	Charts []struct {
		ID     string
		Series []struct {
			Name   string
			Values []amount.Of[float64]
		}
	}
}

// awaitSeries waits until a check accepts the values of a series, such as "records Produce".
func (v visitor) awaitSeries(path, name string, accepts func([]amount.Of[float64]) bool) {
	v.t.Helper()
	shop.Eventually(v.t, func() error {
		var values []amount.Of[float64]
		for _, c := range data[struct{ LastHour lastHour }](v, path).LastHour.Charts {
			for _, s := range c.Series {
				if c.ID+" "+s.Name == name {
					values = s.Values
				}
			}
		}
		if len(values) == 0 || !accepts(values) {
			return fmt.Errorf("%s has %s %v", path, name, values)
		}
		return nil
	})
}

// addsUpTo accepts rates that amount to a count. A late timer makes its sample a little longer than the others.
func addsUpTo(count float64) func([]amount.Of[float64]) bool {
	return func(rates []amount.Of[float64]) bool {
		sum := 0.0
		for _, rate := range rates {
			sum += 10 * rate.Value()
		}
		return rates[len(rates)-1].IsExact() && math.Abs(sum-count) <= count/5
	}
}

func TestTheLastHourIsThereOnArrival(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1})
	client := manualClient(t, c)
	tool(t, c, "topics", "--create", "--topic", "orders", "--replica-assignment", "1:2,2:1")
	tool(t, c, "topics", "--create", "--topic", "idle", "--replica-assignment", "2")
	tool(t, c, "share-groups", "--reset-offsets", "--group", "workers", "--topic", "orders", "--to-earliest", "--execute")
	produceTo(t, client, "orders", 0, 3000)
	produceTo(t, client, "orders", 1, 1000)
	for _, options := range [][]kgo.Opt{nil, {kgo.ShareGroup("workers")}} {
		consumer := shop.Client(t, c.BootstrapServers(), append(options, kgo.ConsumeTopics("orders"))...)
		for read := 0; read < 4000; {
			read += consumer.PollFetches(t.Context()).NumRecords()
		}
	}

	v := openConsole(t, c, "127.0.0.1:0")
	v.awaitSeries("/overview.json", "records Produce", addsUpTo(4000))
	v.awaitSeries("/topics/orders.json", "records Produce", addsUpTo(4000))
	v.awaitSeries("/topics/orders.json", "records Fetch", addsUpTo(8000))
	v.awaitSeries("/topics/idle.json", "bytes Produce", addsUpTo(0))
	v.awaitSeries("/brokers/2.json", "records Produce", addsUpTo(1000))
	v.awaitSeries("/brokers/1.json", "latency p99", func(times []amount.Of[float64]) bool {
		return !times[0].IsKnown() && slices.ContainsFunc(times, amount.Of[float64].IsKnown)
	})
	v.await("/topics.json?q=idle", `"BytesIn":0,"BytesOut":0`)

	v.awaitSeries("/overview.json", "unhealthy Unwritable", func(counts []amount.Of[float64]) bool { return counts[len(counts)-1] == amount.Exactly(0.0) })
	v.lab("fill disk", 2)
	client.Produce(t.Context(), &kgo.Record{Topic: "idle"}, nil)
	v.awaitSeries("/overview.json", "unhealthy Unwritable", func(counts []amount.Of[float64]) bool { return counts[len(counts)-1].Value() >= 1 })

	// The broker's samples die with it, so what the others have becomes a lower bound.
	v.lab("kill", 2)
	v.awaitSeries("/overview.json", "unhealthy Offline", func(counts []amount.Of[float64]) bool { return counts[len(counts)-1].Value() == 1 })
	v.await("/topics/orders.json", `{"AtLeast":`, `"Kind":"fencing","Text":"broker 2 was fenced"`, "The samples of broker 2 are missing")
	v.awaitSeries("/brokers/2.json", "records Produce", func(rates []amount.Of[float64]) bool { return !slices.ContainsFunc(rates, amount.Of[float64].IsKnown) })
}

func TestTheLastHourSurvivesARestart(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1})
	tool(t, c, "topics", "--create", "--topic", "orders", "--replica-assignment", "1")
	for range 2 {
		produceTo(t, manualClient(t, c), "orders", 0, 2500)
		c.Nodes[0].Stop()
		shop.Check(t, c.Nodes[0].Start())
	}
	v := openConsole(t, c, "127.0.0.1:0")
	v.awaitSeries("/overview.json", "records Produce", addsUpTo(5000))
	v.awaitSeries("/topics/orders.json", "records Produce", addsUpTo(5000))
}
