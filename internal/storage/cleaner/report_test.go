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

func TestFigures(t *testing.T) {
	for want, f := range map[string]float64{"0.0": 0, "999.9": 999.94, "1,000.0": 999.95, "1,234,567.9": 1234567.89, "-1,234.5": -1234.5, "NaN": math.NaN(), "Infinity": math.Inf(1)} {
		if got := figure(f); got != want {
			t.Errorf("%v: %s, not %s", f, got, want)
		}
	}
}
