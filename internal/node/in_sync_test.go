package node

import (
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
)

func TestOnlyANewLowIsProgress(t *testing.T) {
	var c catchUp
	for i, step := range []struct {
		lags     []int64
		progress bool
	}{
		{[]int64{-1, -1}, true}, // the first probe starts the clock
		{[]int64{-1, -1}, false},
		{[]int64{100, -1}, true},
		{[]int64{150, -1}, false},
		{[]int64{120, -1}, false},
		{[]int64{900, 50}, true},
		{[]int64{900, 49}, true},
		{[]int64{900}, true},
		{[]int64{101}, false},
	} {
		lags := map[storage.TopicPartition]int64{}
		for p, lag := range step.lags {
			lags[storage.TopicPartition{Partition: int32(p)}] = lag
		}
		if got := c.update(lags); got != step.progress {
			t.Errorf("step %d, lags %v: progress is %t", i, step.lags, got)
		}
	}
}
