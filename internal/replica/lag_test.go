package replica

import (
	"testing"
	"time"
)

// The leader appends a record each second, and the follower fetches right after that.
func TestAFollowerThatIsSteadilyBehindStaysInTheISRUnlessThatIsLong(t *testing.T) {
	for behind, stays := range map[int64]bool{3: true, 12: true, 20: false} {
		w, asks := newISRWorld(t)
		createWithISR(w, 1, 2)
		w.replay(setting("t", "retention.ms", "-1"))
		for end := int64(1); end <= 120 && len(asks.requests) == 0; end++ {
			w.produce("t", AcksLeader, 0, 1)
			w.fetch(2, 0, 0, part("t", max(end-behind, 0)))
			w.sim.RunFor(time.Second)
		}
		if got := len(asks.requests) == 0; got != stays {
			t.Errorf("a follower that is %d s behind stays in the ISR: %t, want %t", behind, got, stays)
		}
	}
}

func TestTheHighWatermarkDoesNotWaitForACopyThatIsSecondsBehind(t *testing.T) {
	w, _ := newISRWorld(t)
	p := createWithISR(w, 1)
	w.replay(setting("t", "retention.ms", "-1"))
	for end := int64(1); end <= 60; end++ {
		w.produce("t", AcksLeader, 0, 1)
		if w.sim.RunFor(time.Second); end > 5 {
			w.fetch(2, 0, 0, part("t", end-5))
		}
		p.expectHigh(t, end)
	}
}
