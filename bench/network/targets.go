package main

import (
	"fmt"
	"math"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

type result struct{ system, figure string }

// results holds the values of all systems. They take turns, so it needs no lock.
type results map[result][]float64

// median is NaN for a figure that was not measured.
func (r results) median(system, figure string) float64 {
	if values := r[result{system, figure}]; len(values) > 0 {
		return beside.Median(values)
	}
	return math.NaN()
}

// best is the highest median of the systems that are set up for the link.
func (r results) best(figure string) float64 {
	best := math.NaN()
	for _, system := range []string{pinned, tuned} {
		if value := r.median(system, figure); math.IsNaN(best) || value > best {
			best = value
		}
	}
	return best
}

// printTargets judges those of Ottla's targets whose figures were measured.
func (r results) printTargets(o *options) {
	ottla := func(figure string) float64 { return r.median("Ottla", figure) }
	judge := func(figure, relation string, bound float64, basis string) {
		value, verdict := ottla(figure), "MISSED"
		if relation == "<=" && value <= bound || relation == ">=" && value >= bound {
			verdict = "reached"
		}
		if !math.IsNaN(value + bound) {
			fmt.Printf("%-8s %-52s %8.2f %s %8.2f  %s\n", verdict, figure, value, relation, bound, basis)
		}
	}
	fmt.Println()
	for _, rtt := range o.roundTrips {
		if rtt == 0 {
			continue
		}
		for _, rate := range latencyRates {
			single := ottla(at(rtt, fmt.Sprintf(unreplicatedName, rate, "median")))
			judge(at(rtt, fmt.Sprintf(replicatedName, rate, "median")), "<=", 1.2*single+1, "1.2 x unreplicated + 1 ms")
		}
		for _, figure := range []string{throughputRate, catchUpRate} {
			switch rtt {
			case 2 * time.Millisecond:
				judge(at(rtt, figure), ">=", 0.8*ottla(at(0, figure)), "80% of the rate without delay")
			case 20 * time.Millisecond:
				judge(at(rtt, figure), ">=", ottla(at(rtt, plainTCPRate))/2, "half of plain TCP")
			default:
			}
		}
		for _, figure := range []string{producerRate, consumerRate} {
			judge(at(rtt, figure), ">=", 0.8*r.best(at(rtt, figure)), "80% of the better of Pinned and Tuned")
		}
		judge(at(rtt, journalFlushed), "<=", ottla(at(rtt, journalBaseline))+2*milliseconds(slowFsync), "no fsync + two fsyncs")
	}
	for _, figure := range []string{loopbackCPU, loopbackP99, loopbackBulkCPU} {
		judge(figure, "<=", 1.1*r.median("Other1", figure), "1.1 x Other1")
	}
	judge(stalledMemory, "<=", 64, "")
	for _, figure := range []string{demotions, fencings, quorumElections, leaderElections, lostRecords} {
		judge(figure, "<=", 0, "")
	}
}
