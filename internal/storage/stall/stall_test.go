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

func TestALoneWaitCountsIfItHangsOrTheDisksHaveBeenCompared(t *testing.T) {
	world, monitor := newMonitor()
	meter := monitor.NewMeter("/a")
	waitFor := func(each, all time.Duration, hasSlowCheckpoints bool) Reading {
		for range all / each {
			if hasSlowCheckpoints {
				meter.NoteCheckpoint(2 * each)
			}
			_ = meter.CountLoneWait(func() error {
				world.RunFor(each)
				return nil
			})
		}
		return monitor.Reading()
	}
	if got := waitFor(time.Second, comparedAfter, true); got != (Reading{}) || monitor.SlowCheckpoint() != 2*time.Second {
		t.Errorf("before the other brokers have measured their disks: %+v, checkpoints of %v", got, monitor.SlowCheckpoint())
	}
	if got := waitFor(time.Second, 20*time.Second, true); !got.Slow {
		t.Errorf("afterwards: %+v", got)
	}
	meter.NoteCheckpoint(time.Millisecond)
	if got := waitFor(time.Second, time.Minute, false); got != (Reading{}) || monitor.SlowCheckpoint() != 0 {
		t.Errorf("after a quick checkpoint: %+v, checkpoints of %v", got, monitor.SlowCheckpoint())
	}
	if got := waitFor(3*Hung, 3*Hung, false); got.Current < Hung {
		t.Errorf("a wait that hangs: %+v", got)
	}
	world.RunFor(time.Second)
	if got := monitor.Reading(); got.Current != 0 {
		t.Errorf("after its end: %+v", got)
	}
}
