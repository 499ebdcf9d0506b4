package controller

import (
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/env"
)

// onDemandTask is an operation that the active controller repeats only while something is wrong. A
// healthy cluster thus has no timer for it.
type onDemandTask struct {
	name     string
	interval time.Duration
	isNeeded func() bool
	plan     func() operation.Steps

	timer env.Timer // set from the time a run is scheduled until it is done
}

// scheduleIfNeeded runs after every event of the controller.
func (t *onDemandTask) scheduleIfNeeded(c *Controller) {
	if t.timer != nil || c.activeEpoch < 0 || !t.isNeeded() {
		return
	}
	compute := operation.Sliced(func() (struct{}, operation.Steps, error) { return struct{}{}, t.plan(), nil })
	t.timer = c.queue.After(t.interval, t.name, func() {
		// The write fails if the controller has resigned, and the next active controller takes over.
		appendWrite(c, t.name, noTimeout, compute, nil, func(struct{}, error) { t.timer = nil })
	})
}
