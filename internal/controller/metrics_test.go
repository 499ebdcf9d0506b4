package controller

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
)

// The metrics count an event that waits 3 s in the queue and thereby misses its deadline.
func TestMetrics(t *testing.T) {
	w := newLoadedWorld(t, 1, 0)
	m := w.c.Metrics()
	if m.NewActiveControllers.Load() != 1 || m.Committed.Load() != w.c.lastCommitted {
		t.Errorf("%d active controllers, committed up to %d", m.NewActiveControllers.Load(), m.Committed.Load())
	}
	took, waited := m.ProcessingTime.Summarize(0), m.QueueTime.Summarize(0)
	w.env.events = append(w.env.events, func() { w.env.now += 3 * time.Second })
	late := false
	appendWrite(w.c, "late", time.Second, func() (operation.Result[int], error) {
		return operation.Result[int]{}, nil
	}, nil, func(_ int, err error) { late = err != nil })
	w.env.run()
	events, wait := m.ProcessingTime.Summarize(0).Count-took.Count, m.QueueTime.Summarize(0).SumMs-waited.SumMs
	if !late || m.TimedOut.Load() != 1 || events != 1 || wait != 3000 {
		t.Errorf("late: %t, %d timed out, %d events, waited %v", late, m.TimedOut.Load(), events, wait)
	}
}
