package replica

import (
	"testing"
	"time"
)

// scriptedWait is a request whose wait is over when the test says so.
type scriptedWait struct {
	over     bool
	finished int
	then     func() // runs in finish
}

func (r *scriptedWait) changed(int) bool { return r.over }

func (r *scriptedWait) finish(bool) {
	if r.finished++; r.then != nil {
		r.then()
	}
}

func (r *scriptedWait) park(w *world, at *waiter, list *watchList, deadline time.Duration) {
	at.watchAt(1, func(int) *watchList { return list })
	w.purgatory.wait(at, r, deadline)
}

// The brokers of one process share the pools of requests. A waiter that one broker is about to wake
// can therefore be waiting in another broker already.
func TestLateWakeUpIgnoresAnotherBrokersRequest(t *testing.T) {
	for name, wake := range map[string]func(*world, *watchList){
		"notification": func(w *world, list *watchList) { w.purgatory.notify(list) },
		"timeout":      func(w *world, _ *watchList) { w.sim.RunFor(2 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newWorld(t), newWorld(t)
			var listA, listB watchList
			var pooled waiter
			var first, second, bystander, next scriptedWait
			first.park(a, new(waiter), &listA, time.Second)
			second.park(a, &pooled, &listA, time.Second)
			bystander.park(a, new(waiter), nil, time.Minute)
			first.then = func() { // what other goroutines can do between two wake-ups
				a.purgatory.notify(&listA)
				next.park(b, &pooled, &listB, time.Second)
				next.over = true
			}
			first.over, second.over = true, true
			wake(a, &listA)
			if next.finished != 0 {
				t.Error("a broker finished the request of another")
			}
			b.purgatory.notify(&listB)
			a.sim.RunFor(2 * time.Minute)
			if bystander.finished != 1 || next.finished != 1 || a.Waiting()+b.Waiting() != 0 {
				t.Errorf("the bystander finished %d times and the next request %d times; %d and %d requests wait",
					bystander.finished, next.finished, a.Waiting(), b.Waiting())
			}
		})
	}
}
