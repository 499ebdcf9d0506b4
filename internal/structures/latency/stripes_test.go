package latency

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/structures/striped"
)

func TestStripesAreSummedAndTurned(t *testing.T) {
	var h Histogram
	h.Observe(time.Microsecond)
	h.stripes.Store(new(make([]tally, striped.Count()))) // as after a collision
	h.Observe(3 * time.Microsecond)
	if s := h.Summarize(turn, 0, 1); s.Count != 2 || s.SumMs != 0.004 || s.Quantiles[0] != time.Microsecond || s.Quantiles[1] != 3*time.Microsecond {
		t.Errorf("the summary is %+v", s)
	}
	if s := h.Summarize(2*turn, 1); s.Count != 2 || s.Quantiles[0] != 0 {
		t.Errorf("two turns later the summary is %+v", s)
	}
}
