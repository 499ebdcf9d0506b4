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
					plan = nil
					plan = Plan(c, Defaults())
				}
				var memory runtime.MemStats
				runtime.ReadMemStats(&memory)
				b.ReportMetric(float64(memory.Sys)/1e6, "process-MB")
				b.ReportMetric(float64(len(plan.Moves)), "moves")
			})
		}
	}
}
