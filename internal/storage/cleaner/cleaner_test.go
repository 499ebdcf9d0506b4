package cleaner

import (
	"math"
	"testing"
	"time"
)

func TestThrottle(t *testing.T) {
	var p throttle
	if got := p.pace(0, 500, 1000); got != 500*time.Millisecond {
		t.Errorf("half a second's bytes: %v", got)
	}
	if got := p.pace(500*time.Millisecond, 1, 1000); got != 0 {
		t.Errorf("a millisecond is no wait: %v", got)
	}
	if got := p.pace(500*time.Millisecond, 999, 1000); got != time.Second {
		t.Errorf("but it counts: %v", got)
	}
	if got := p.pace(time.Hour, 1<<40, math.MaxFloat64); got != 0 {
		t.Errorf("without a bound: %v", got)
	}
}
