package samples

import (
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/observe/amount"
)

// Hour has the samples of several nodes by interval. Its intervals end at multiples of Interval on the reader's clock.
type Hour struct {
	End       time.Time // of the last interval
	Intervals []Joined  // the oldest first
}

// Joined has a sample of each node that has one for an interval.
type Joined []*Sample

// NewHour returns the hour that ends with the last interval before a time.
func NewHour(before time.Time) *Hour {
	return &Hour{End: before.Truncate(Interval), Intervals: make([]Joined, Kept)}
}

// Add places the samples that a node has returned at a time.
func (h *Hour) Add(node int32, readAt time.Time, all []Sample) {
	for i := range all {
		all[i].Node = node
		end := readAt.Add(-all[i].Age).Round(Interval)
		if at := Kept - 1 - int(h.End.Sub(end)/Interval); at >= 0 && at < Kept {
			h.Intervals[at] = append(h.Intervals[at], &all[i])
		}
	}
}

// Covered returns the time from the start of the first interval with a sample to the end of the hour.
func (h *Hour) Covered() time.Duration {
	for i, j := range h.Intervals {
		if len(j) > 0 {
			return time.Duration(Kept-i) * Interval
		}
	}
	return 0
}

// Of returns the sample of one node, if that has one.
func (j Joined) Of(node int32) Joined {
	if at := slices.IndexFunc(j, func(s *Sample) bool { return s.Node == node }); at >= 0 {
		return j[at : at+1]
	}
	return nil
}

// LacksBroker reports whether a broker has served in the interval, and has no sample here. It may have restarted, or be down now.
func (j Joined) LacksBroker() bool {
	serving, present := 0, 0
	for _, s := range j {
		serving = max(serving, s.Serving)
		if s.IsServing {
			present++
		}
	}
	return present < serving
}

// Rate adds up one count of the samples, per second and to two decimals.
func (j Joined) Rate(count func(*Sample) int64) amount.Of[float64] {
	sum, isPartial := 0.0, len(j) == 0
	for _, s := range j {
		sum += s.PerSecond(count(s))
		isPartial = isPartial || s.IsTopicUnknown
	}
	return amount.Exactly(math.Round(100*sum) / 100).PartialIf(isPartial)
}

// Slowest returns the largest of one time of the samples, in milliseconds.
func (j Joined) Slowest(of func(*Sample) amount.Of[time.Duration]) (ms amount.Of[float64]) {
	for _, s := range j {
		if d := of(s); d.IsKnown() {
			ms = amount.Exactly(max(ms.Value(), float64(d.Value())/float64(time.Millisecond)))
		}
	}
	return ms
}

// Unhealthy counts each unhealthy partition once, under its worst state, as ottla health does.
type Unhealthy struct{ Offline, Unwritable, UnderMinISR, UnderReplicated amount.Of[float64] }

// Unhealthy takes the states from the node that had the newest metadata, and the unwritable partitions from their leaders.
// Without an active controller, all are unknown.
func (j Joined) Unhealthy() Unhealthy {
	p := j.newest()
	if p == nil {
		return Unhealthy{}
	}
	states, unwritable := p.States, int64(0)
	for _, s := range j {
		unwritable += s.Unwritable
		states.UnderReplicated -= s.Besides.UnderReplicated
		states.UnderMinISR -= s.Besides.UnderMinISR
	}
	exactly := func(n int64) amount.Of[float64] { return amount.Exactly(float64(max(n, 0))) }
	return Unhealthy{
		Offline: exactly(states.Offline), Unwritable: exactly(unwritable).PartialIf(j.LacksBroker()),
		UnderMinISR: exactly(states.UnderMinISR), UnderReplicated: exactly(states.UnderReplicated - states.UnderMinISR),
	}
}

// OutOfSync counts a broker's replicas by the newest metadata. The broker's own is outdated if its disk hangs.
func (j Joined) OutOfSync(broker int32) (count amount.Of[float64]) {
	counting := slices.DeleteFunc(slices.Clone(j), func(s *Sample) bool { return s.Partitions == nil || s.Partitions.OutOfSyncOn == nil })
	if p := counting.newest(); p != nil {
		count = amount.Exactly(float64(p.OutOfSyncOn[broker]))
	}
	return count
}

func (j Joined) newest() (newest *Partitions) {
	for _, s := range j {
		if p := s.Partitions; p != nil && (newest == nil || p.Offset > newest.Offset) {
			newest = p
		}
	}
	return newest
}
