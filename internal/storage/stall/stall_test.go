package stall

import (
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
)

func newMonitor() (*envsim.World, *Monitor) {
	world := envsim.NewWorld(1, envsim.Options{})
	return world, NewMonitor(world.NewNode("broker"))
}

func TestHungAppendIsSeenAmongQuickOnes(t *testing.T) {
	world, monitor := newMonitor()
	healthy, sick := monitor.NewMeter("/a"), monitor.NewMeter("/b")
	hung := sick.Begin()
	for range 51 {
		a, b := healthy.Begin(), sick.Begin()
		world.RunFor(100 * time.Millisecond)
		healthy.End(a)
		sick.End(b)
	}
	const stuck = 5*time.Second - tick // the first tick only starts the count
	if got, want := monitor.Reading(), (Reading{Current: stuck, Worst: stuck, Directory: "/b"}); got != want {
		t.Fatalf("after 5 s: %+v, want %+v", got, want)
	}
	sick.End(hung)
	world.RunFor(time.Second)
	if got, want := monitor.Reading(), (Reading{Worst: stuck, Directory: "/b"}); got != want {
		t.Errorf("after the append has returned: %+v, want %+v", got, want)
	}
	world.RunFor(30 * time.Second)
	if got := monitor.Reading(); got != (Reading{}) || monitor.ticking.Load() {
		t.Errorf("30 s later: %+v, timer running: %v", got, monitor.ticking.Load())
	}
}

func TestSlowNeedsLongAppendsForMostOfTheWindow(t *testing.T) {
	for appendTime, want := range map[time.Duration]bool{200 * time.Millisecond: false, 900 * time.Millisecond: true} {
		world, monitor := newMonitor()
		meter := monitor.NewMeter("/a")
		for range 25 * time.Second / appendTime {
			generation := meter.Begin()
			world.RunFor(appendTime)
			meter.End(generation)
		}
		if got := monitor.Reading(); got.Slow != want {
			t.Errorf("appends of %v: %+v, want Slow = %v", appendTime, got, want)
		}
	}
}
