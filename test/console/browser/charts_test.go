package browser

import (
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// endOfLine reads the value at which a series' line ends against the chart's axis.
func (b tab) endOfLine(chart, series string) float64 {
	b.t.Helper()
	return b.number(fmt.Sprintf(`((plot) => {
		const path = plot.querySelector(%q), box = plot.getBoundingClientRect();
		if (!path.getTotalLength()) return NaN;
		const end = path.getPointAtLength(path.getTotalLength()).matrixTransform(path.getScreenCTM());
		return plot.querySelector(".value").textContent.replace(",", "") * (box.bottom - end.y) / box.height;
	})(document.querySelector(%q))`, series+" .exact", chart+" .plot"))
}

func (b tab) awaitLine(chart, series string, want, tolerance float64) {
	b.t.Helper()
	shop.Eventually(b.t, func() error {
		if got := b.endOfLine(chart, series); math.IsNaN(got) || math.Abs(got-want) > tolerance {
			return fmt.Errorf("the line %s of %s ends at %v, want %v", series, chart, got, want)
		}
		return nil
	})
}

func TestChartsAgreeWithTheirPage(t *testing.T) {
	console, bootstrap := startCluster(t, t.TempDir(), "--controllers", "1", "--override", "replica.lag.time.max.ms=4000")
	for topic, replicas := range map[string]string{"spread": "1,2,3,3", "triple": "3:1:2,3:2:1,3:1:2,3:2:1,3:1:2"} {
		servertest.Run(t, "", servertest.Binary(t), "topics", "--bootstrap-server", bootstrap, "--create", "--topic", topic, "--replica-assignment", replicas)
	}
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for partition := range int32(3) { // broker N gets N shares
		client := shop.Client(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		writers.Go(func() {
			for tick := time.Tick(100 * time.Millisecond); t.Context().Err() == nil; <-tick {
				for range 10 * (partition + 1) {
					client.TryProduce(t.Context(), &kgo.Record{Topic: "spread", Partition: partition, Value: shop.Order(1, 0)}, nil)
				}
			}
		})
	}
	lab, view := startBrowser(t, console)
	lab.open("/lab")
	view.open("/")
	view.click("#groupings a:last-child")
	view.await("#chart-records-in", "Broker 3")
	for i, series := range []string{".first", ".second", ".fourth"} {
		view.awaitLine("#chart-records-in", series, float64(100*(i+1)), 25)
	}
	if count := view.eval(`new Set([...document.querySelectorAll("#chart-records-in .exact")].map((p) => getComputedStyle(p).stroke)).size`); count != "3" {
		t.Errorf("three brokers have %s colours", count)
	}
	view.inspect("by-broker")
	view.resize(1280)

	lab.press("'hang disk'", "3", "hung")
	view.open("/")
	view.await("#verdict", "2 of 3 brokers serving", "(2 unwritable, 5 under-replicated)")
	view.awaitLine("#chart-unhealthy", ".warn", 5, 0.1)
	view.awaitLine("#chart-unhealthy", ".first", 2, 0.1)
	view.await("#chart-unhealthy", "Under-replicated 5", "Unwritable 2")
	view.inspect("hung-disk")
	view.open("/brokers/3")
	view.awaitLine("#chart-unhealthy", ".warn", 5, 0.1)
	view.await("#broker-3", "5out of sync")
	view.inspect("hung-broker")
	lab.press("'heal disk'", "3", "running")
}
