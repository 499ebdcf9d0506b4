package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
)

// large has 100 brokers in uneven racks. The first filled of them hold topics of 1 to 200 partitions
// with skewed sizes.
func large(partitions, filled int) *Cluster {
	r := rand.New(rand.NewPCG(1, 2))
	racks := make([]string, 100)
	for i := range racks {
		racks[i] = fmt.Sprint("r", []int{0, 1, 2, 3, 0, 1, 2, 0, 1, 4}[i%10])
	}
	c := &Cluster{Brokers: newBrokers(int64(partitions)*gb/2, racks...)}
	for partitions > 0 {
		scale, n := gb*math.Exp(r.NormFloat64()), min(partitions, 1+r.IntN(200))
		c.addTopic(striped(r, c.Brokers[:filled], n, 3), func() int64 { return int64(scale * math.Exp(r.NormFloat64())) })
		partitions -= n
	}
	return c.measure()
}

// spread returns by how many percent the furthest broker is off the mean.
func spread(loads []Load, of func(Load) int64) (percent float64) {
	var mean float64
	for _, l := range loads {
		mean += float64(of(l)) / float64(len(loads))
	}
	for _, l := range loads {
		percent = max(percent, 100*math.Abs(float64(of(l))/mean-1))
	}
	return percent
}

// BenchmarkPlan reports, beside the time, all memory that the process has taken from the system, with
// the input. That never falls, so run one case at a time, or read them from the smallest up.
func BenchmarkPlan(b *testing.B) {
	for _, partitions := range []int{200_000, 2_000_000} {
		for _, change := range []struct {
			name            string
			filled, drained int
		}{{"add-1", 99, 0}, {"add-10", 90, 0}, {"remove-10", 100, 10}, {"add-50", 50, 0}} {
			b.Run(fmt.Sprintf("%d/%s", partitions, change.name), func(b *testing.B) {
				c := large(partitions, change.filled)
				for i := range change.drained {
					c.Brokers[i].Drain = true
				}
				runtime.GC()
				var plan *Result
				for b.Loop() {
					plan = Plan(c, Defaults())
				}
				var memory runtime.MemStats
				runtime.ReadMemStats(&memory)
				b.ReportMetric(float64(memory.Sys)/1e6, "process-MB")
				b.ReportMetric(float64(len(plan.Moves)), "moves")
				staying := plan.After[change.drained:]
				b.ReportMetric(spread(staying, func(l Load) int64 { return l.Bytes }), "%-off-bytes")
				b.ReportMetric(spread(staying, func(l Load) int64 { return int64(l.Replicas) }), "%-off-replicas")
				b.ReportMetric(spread(staying, func(l Load) int64 { return int64(l.Leaders) }), "%-off-leaders")
			})
		}
	}
}
