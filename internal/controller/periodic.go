package controller

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
)

// rerunDelay is the pause before a task runs again if it has more work to do.
const rerunDelay = 10 * time.Millisecond

const fenceTaskName = "maybeFenceStaleBroker"

// periodicTask is an operation that the active controller starts by itself.
type periodicTask struct {
	name     string
	interval time.Duration
	// plan returns the steps of one run. If again is set, the next run follows after rerunDelay
	// instead of the full interval.
	plan func() (steps operation.Steps, again bool)

	running      bool
	runAgainSoon bool // set if the task is triggered while it is running
}

// periodicTasks runs tasks while the controller is active (Kafka's PeriodicTaskControlManager).
type periodicTasks struct {
	c      *Controller
	tasks  []periodicTask
	timers []env.Timer // one for each task; nil on a standby
	// generation changes on every activation and resignation, which invalidates older timers.
	generation int
}

func newPeriodicTasks(c *Controller) *periodicTasks {
	p := &periodicTasks{c: c}
	add := func(name string, interval time.Duration, plan func() (operation.Steps, bool)) {
		if interval > 0 {
			p.tasks = append(p.tasks, periodicTask{name: name, interval: interval, plan: plan})
		}
	}
	add(fenceTaskName, max(time.Millisecond, c.cfg.SessionTimeout/8), c.fenceStaleBroker)
	add("writeNoOpRecord", c.cfg.MaxIdleInterval, func() (operation.Steps, bool) {
		return operation.Steps{operation.Append(noOpRecord)}, false
	})
	add("electPreferred", c.cfg.BalanceInterval, func() (operation.Steps, bool) {
		if _, isOff := c.state.configs.TurnedOffBy("auto.leader.rebalance.enable"); isOff {
			return nil, false
		}
		return c.state.replication.BalanceLeaders(c.recentStarts.within(c.cfg.BalanceDelay, c.env.Monotonic())...), false
	})
	add("electUnclean", c.cfg.UncleanInterval, func() (operation.Steps, bool) {
		return c.state.replication.ElectUncleanly(), false
	})
	if c.cfg.Tokens.Secret != "" {
		add("expireDelegationTokens", c.cfg.Tokens.CheckInterval, func() (operation.Steps, bool) {
			return operation.Steps{c.state.tokens.RemoveExpired}, false
		})
	}
	return p
}

func noOpRecord() metadata.Versioned { return metadata.Versioned{Record: metadata.NewNoOpRecord()} }

func (p *periodicTasks) activate() {
	p.generation++
	p.timers = make([]env.Timer, len(p.tasks))
	for i := range p.tasks {
		p.tasks[i].running, p.tasks[i].runAgainSoon = false, false
		p.schedule(i, p.tasks[i].interval)
	}
}

func (p *periodicTasks) deactivate() {
	if p.timers == nil {
		return
	}
	p.generation++
	for _, t := range p.timers {
		t.Stop()
	}
	p.timers = nil
}

// schedule sets the timer of task i.
func (p *periodicTasks) schedule(i int, after time.Duration) {
	generation, readyAt, name := p.generation, p.c.env.Monotonic()+after, p.tasks[i].name
	p.timers[i] = p.c.queue.After(after, name, func() {
		if generation == p.generation {
			p.c.runEvent(name, readyAt, func() { p.run(i) })
		}
	})
}

// fenceNow runs the fencing task ahead of its schedule.
func (p *periodicTasks) fenceNow() {
	i := slices.IndexFunc(p.tasks, func(t periodicTask) bool { return t.name == fenceTaskName })
	switch {
	case i < 0 || p.timers == nil:
	case p.tasks[i].running:
		p.tasks[i].runAgainSoon = true
	default:
		p.timers[i].Stop()
		p.schedule(i, 0)
	}
}

// run runs task i. The wait for its next run starts when its last batch of records is appended.
func (p *periodicTasks) run(i int) {
	again, generation := false, p.generation
	p.tasks[i].running = true
	reschedule := func() {
		if generation != p.generation || p.timers == nil {
			return // the controller has resigned
		}
		t := &p.tasks[i]
		wait := t.interval
		if again || t.runAgainSoon {
			wait = rerunDelay
		}
		t.running, t.runAgainSoon = false, false
		p.schedule(i, wait)
	}
	p.c.runWrite(&writeEvent{
		name: p.tasks[i].name,
		compute: operation.Sliced(func() (struct{}, operation.Steps, error) {
			steps, more := p.tasks[i].plan()
			again = more
			return struct{}{}, steps, nil
		}),
		afterAppend: func(int64) { reschedule() },
		done: func(err error) {
			if err != nil {
				reschedule()
			}
		},
	})
}
