package purgatory

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

// world is the purgatory of one simulated broker.
type world struct {
	sim       *sim.World
	purgatory Purgatory
}

func newWorld() *world {
	w := &world{sim: sim.NewWorld(1, sim.Options{})}
	w.purgatory.Init(w.sim.NewNode("n1"))
	return w
}

// scriptedWait is an Operation that completes when the test says so.
type scriptedWait struct {
	over     bool
	finished int
	then     func() // runs in OnComplete
}

func (r *scriptedWait) TryComplete(int) bool { return r.over }

func (r *scriptedWait) OnComplete(bool) {
	r.finished++
	if r.then != nil {
		r.then()
	}
}

func (r *scriptedWait) park(w *world, at *Waiter, list *WatchList, deadline time.Duration) {
	at.Watch(1, func(int) *WatchList { return list })
	w.purgatory.Wait(at, r, deadline)
}

// The brokers of one process share the pools of requests. A waiter that one broker is about to wake
// can therefore be waiting in another broker already.
func TestLateWakeUpIgnoresAnotherBrokersRequest(t *testing.T) {
	for name, wake := range map[string]func(*world, *WatchList){
		"notification": func(w *world, list *WatchList) { w.purgatory.Notify(list) },
		"timeout":      func(w *world, _ *WatchList) { w.sim.RunFor(2 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newWorld(), newWorld()
			var listA, listB WatchList
			var pooled Waiter
			var first, second, bystander, next scriptedWait
			first.park(a, new(Waiter), &listA, time.Second)
			second.park(a, &pooled, &listA, time.Second)
			bystander.park(a, new(Waiter), nil, time.Minute)
			first.then = func() { // what other goroutines can do between two wake-ups
				a.purgatory.Notify(&listA)
				next.park(b, &pooled, &listB, time.Second)
				next.over = true
			}
			first.over, second.over = true, true
			wake(a, &listA)
			if next.finished != 0 {
				t.Error("a broker finished the request of another")
			}
			b.purgatory.Notify(&listB)
			a.sim.RunFor(2 * time.Minute)
			if bystander.finished != 1 || next.finished != 1 || a.purgatory.Len()+b.purgatory.Len() != 0 {
				t.Errorf("the bystander finished %d times and the next request %d times; %d and %d requests wait",
					bystander.finished, next.finished, a.purgatory.Len(), b.purgatory.Len())
			}
		})
	}
}
