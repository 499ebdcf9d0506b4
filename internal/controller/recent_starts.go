package controller

import (
	"maps"
	"slices"
	"time"
)

// recentStarts has the monotonic times at which this controller has registered new incarnations, by broker id. A restarted pod has
// a new address, and DNS gives out the old one for a while. If the pod became a leader then, its clients would wait.
type recentStarts map[int32]time.Duration

func (s *recentStarts) note(broker int32, now time.Duration) {
	if *s == nil {
		*s = recentStarts{}
	}
	(*s)[broker] = now
}

// within forgets the starts that are older than age, and returns the other brokers.
func (s *recentStarts) within(age, now time.Duration) []int32 {
	maps.DeleteFunc(*s, func(_ int32, at time.Duration) bool { return now-at >= age })
	return slices.Sorted(maps.Keys(*s))
}
