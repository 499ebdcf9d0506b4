package task

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

func newGroup() (*sim.World, *Group) {
	w := sim.NewWorld(1, sim.Options{})
	node := w.NewNode("n")
	return w, NewGroup(node, node.NewQueue("core"))
}

func TestParallelKeepsItsWidthAndReturnsTheFirstError(t *testing.T) {
	w, g := newGroup()
	errEarly, errLate := errors.New("early"), errors.New("late")
	var ended []int
	var got error
	g.queue.Post("start", func() {
		g.Go(func(parent *Task) {
			got = Parallel(parent, 5, 2, func(worker *Task, i int) error {
				if i < 4 { // the last step does not wait
					worker.Pause([]time.Duration{50, 10, 10, 40}[i]*time.Second, "step")
				}
				ended = append(ended, i)
				return []error{errLate, nil, errEarly, nil, nil}[i]
			})
			ended = append(ended, -1)
		})
	})
	w.RunFor(time.Hour)
	if want := []int{1, 2, 0, 4, 3, -1}; !slices.Equal(ended, want) || !errors.Is(got, errEarly) || len(g.running) > 0 {
		t.Errorf("the steps have ended as %v with %v, want %v with %v; %d tasks are left", ended, got, want, errEarly, len(g.running))
	}
}

func TestAReleasedWorldEndsTheProceduresThatWait(t *testing.T) {
	w, g := newGroup()
	unwound := 0
	g.queue.Post("start", func() {
		g.Go(func(parent *Task) {
			defer func() { unwound++ }()
			_ = Parallel(parent, 3, 2, func(worker *Task, _ int) error {
				defer func() { unwound++ }()
				worker.Wait(func(func()) {})
				return nil
			})
			t.Error("the procedure has gone on")
		})
	})
	w.RunFor(time.Second)
	w.Release()
	if unwound != 3 || len(g.running) > 0 {
		t.Errorf("%d of 3 procedures have ended, and %d are left", unwound, len(g.running))
	}
}
