package objectstore

import (
	"testing"
	"time"
)

func TestSaturatedCPUsDoNotStarveAnUpload(t *testing.T) {
	const piece, timeSlice = 32_000, 10 * time.Millisecond
	var lost time.Duration
	y := yielder{yield: func() time.Duration { lost += timeSlice; return timeSlice }}
	for range 1_000_000_000 / piece {
		y.maybeYield(piece)
	}
	if lost.Round(time.Second) != 16*time.Second {
		t.Errorf("an upload of 1 GB yields for %v", lost)
	}
}
