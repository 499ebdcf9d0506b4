package samples

import (
	"math"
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
func (h *Hour) Add(readAt time.Time, all []Sample) {
	for i := range all {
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

// Unwritable adds up the leaders' counts.
func (j Joined) Unwritable() amount.Of[float64] {
	var sum int64
	for _, s := range j {
		sum += s.Unwritable
	}
	return amount.Exactly(float64(sum)).PartialIf(len(j) == 0 || j.LacksBroker())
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

// Count returns one count of partitions, from the node that had the newest metadata.
func (j Joined) Count(of func(*Partitions) int64) (count amount.Of[float64]) {
	newest := int64(-1)
	for _, s := range j {
		if p := s.Partitions; p != nil && p.Offset > newest {
			newest = p.Offset
			count = amount.Exactly(float64(of(p)))
		}
	}
	return count
}
