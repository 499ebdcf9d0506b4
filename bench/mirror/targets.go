package main

import (
	"fmt"
	"math"

	"github.com/ottla-io/ottla/bench/beside"
)

// The names of the figures that targets refer to.
const (
	mirrorCPU    = "loopback: CPU time of the mirror's node"
	makerCPU     = "loopback: CPU time of MirrorMaker 2 alone"
	makerBothCPU = "loopback: CPU time of MirrorMaker 2 and its destination"
	mirrorRate   = "loopback: mirror"
	consumerRate = "loopback: consumer"
	farMirror    = "80 ms: mirror"
	farConsumer  = "80 ms: consumer"
	farLag       = "80 ms, 1,000 records/s: p99 lag"
	offsetsAge   = "80 ms, many groups: highest age of the offsets"
	planTime     = "80 ms, many groups: plan"
	rateRatio    = "other: rate, this binary / the other"
	cpuRatio     = "other: CPU time, this binary / the other"
	idleMemory   = "%d idle partitions: added memory"
	idleCPU      = "%d idle partitions: added CPU time"
)

// results holds the values of each figure.
type results map[string][]float64

// median is NaN for a figure that was not measured.
func (r results) median(figure string) float64 {
	if len(r[figure]) == 0 {
		return math.NaN()
	}
	return beside.Median(r[figure])
}

// printTargets judges the targets whose figures were measured.
func (r results) printTargets(idle int) {
	judge := func(figure, relation string, bound float64, basis string) {
		value, verdict := r.median(figure), "MISSED"
		if relation == "<=" && value <= bound || relation == ">=" && value >= bound {
			verdict = "reached"
		}
		if !math.IsNaN(value + bound) {
			fmt.Printf("%-8s %-44s %8.2f %s %8.2f  %s\n", verdict, figure, value, relation, bound, basis)
		}
	}
	fmt.Println()
	judge(mirrorCPU, "<=", r.median(makerBothCPU)/4, "a quarter of MirrorMaker 2 and its destination")
	judge(mirrorCPU, "<=", r.median(makerCPU)/4, "a quarter of MirrorMaker 2 alone")
	judge(mirrorRate, ">=", 0.7*r.median(consumerRate), "70% of the consumer")
	judge(farMirror, ">=", 5*r.median(farConsumer), "5 x the consumer")
	judge(farLag, "<=", 200, "ms")
	judge(offsetsAge, "<=", 15, "s")
	judge(planTime, "<=", 30, "s")
	judge(rateRatio, ">=", 0.9, "of the other binary")
	judge(cpuRatio, "<=", 1.1, "of the other binary")
	judge(fmt.Sprintf(idleMemory, 10_000), "<=", 100, "MB")
	judge(fmt.Sprintf(idleCPU, 10_000), "<=", 3, "% of a core")
	for _, figure := range []string{idleMemory, idleCPU} {
		judge(fmt.Sprintf(figure, idle), "<=", 12*r.median(fmt.Sprintf(figure, idle/10)), "12 x a tenth of the partitions")
	}
}
