package throttle

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

func TestACopyWithSlowRoundsGetsItsRateAndAnIdleOneNoBurst(t *testing.T) {
	const rate = 1000
	for round, want := range map[time.Duration]int64{4 * time.Second: 4 * rate, 20 * time.Second: 10 * rate, time.Minute: rate} {
		w := sim.NewWorld(1, sim.Options{})
		throttle := New(w.NewNode("n"), time.Second, 11)
		throttle.SetRate(rate)
		w.RunFor(time.Second)
		throttle.Record(int(throttle.Allowance()))
		if w.RunFor(round); throttle.Allowance() != want {
			t.Errorf("%s after a step, the allowance is %d, want %d", round, throttle.Allowance(), want)
		}
	}
}
