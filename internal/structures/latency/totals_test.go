package latency

import (
	"testing"
	"time"
)

func TestTotalsOutliveTheTurnsOfTheWindows(t *testing.T) {
	var h Histogram
	h.Observe(time.Second)
	before := h.Totals()
	h.Summarize(turn)
	h.Observe(time.Millisecond)
	h.Summarize(2 * turn)
	h.Summarize(3 * turn)
	after := h.Totals()
	if got := after.QuantileSince(&before, 1); got < time.Millisecond || got > 1250*time.Microsecond || after.QuantileSince(&after, 1) != -1 {
		t.Errorf("the longest time since the first reading is %v", got)
	}
}
