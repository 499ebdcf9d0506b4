package budget

import (
	"testing"
	"time"
)

func TestRecentCoversOneToTwoPeriods(t *testing.T) {
	r := Recent{Period: time.Second}
	for _, step := range []struct{ ms, add, want int64 }{{100, 1, 1}, {900, 2, 3}, {1000, 4, 7}, {1999, 0, 7}, {2000, 8, 12}, {9000, 0, 0}} {
		now := time.Duration(step.ms) * time.Millisecond
		if r.Add(now, step.add); r.Sum(now) != step.want {
			t.Errorf("at %s the sum is %d, want %d", now, r.Sum(now), step.want)
		}
	}
}
