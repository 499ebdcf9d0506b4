package stall

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/structures/striped"
)

// Stalls are counted in ticks, not measured with the clock. A process that was paused as a whole
// misses its ticks too, so it does not blame its disks for the pause.
const (
	tick = 250 * time.Millisecond
	// Noticeable is how long an append must be stuck before its disk is suspect.
	Noticeable = time.Second
	// historyTicks is the window of Reading.Worst, and slowTicks that of Reading.Slow.
	historyTicks = int(30 * time.Second / tick)
	slowTicks    = int(20 * time.Second / tick)
)

// Reading describes the log directory that has made appends wait longest.
type Reading struct {
	// Current is how long the oldest running append has been stuck. Worst is the largest such value
	// of the last 30 s.
	Current, Worst time.Duration
	// Slow is set if an append was stuck during most of the last 20 s. That takes a steady load of
	// appends that last half a second or more.
	Slow      bool
	Directory string // empty if no append has been stuck in the last 30 s
}

// Monitor watches the meters of a broker's log directories.
type Monitor struct {
	env     env.Env
	ticking atomic.Bool
	reading atomic.Pointer[Reading]

	mu        sync.Mutex // guards the fields below and the history of each meter
	meters    []*Meter
	listeners []func(Reading)
	closed    bool

	onReadBacklog func(directory string, isFull bool)
}

// NewMonitor returns a Monitor without meters.
func NewMonitor(e env.Env) *Monitor {
	m := &Monitor{env: e}
	m.reading.Store(new(Reading))
	return m
}

// NewMeter adds the meter of a log directory.
func (m *Monitor) NewMeter(directory string) *Meter {
	m.mu.Lock()
	defer m.mu.Unlock()
	meter := &Meter{monitor: m, directory: directory}
	m.meters = append(m.meters, meter)
	return meter
}

// Meter returns the meter of a log directory, or nil. The simulator, whose disks cannot block one
// goroutine alone, calls Begin on it to stand for a hung append.
func (m *Monitor) Meter(directory string) *Meter {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, meter := range m.meters {
		if meter.directory == directory {
			return meter
		}
	}
	return nil
}

// Reading returns the result of the latest tick. It takes no lock.
func (m *Monitor) Reading() Reading { return *m.reading.Load() }

// OnChange adds a function that receives every Reading that differs from the one before. It runs on
// a timer's goroutine, and must not block.
func (m *Monitor) OnChange(listener func(Reading)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listeners = append(m.listeners, listener)
}

// Close stops the timer.
func (m *Monitor) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
}

func (m *Monitor) startTicking() {
	if !m.ticking.Load() && !m.ticking.Swap(true) {
		m.env.AfterFunc(tick, m.onTick)
	}
}

// onTick samples every meter. The timer stops when no append runs and the history shows no stall.
func (m *Monitor) onTick() {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	var worst Reading
	for _, meter := range m.meters {
		if r := meter.sample(); r.worseThan(worst) {
			worst = r
		}
	}
	meters, listeners := m.meters, m.listeners
	m.mu.Unlock()
	if worst != m.Reading() {
		m.reading.Store(&worst)
		for _, listener := range listeners {
			listener(worst)
		}
	}

	// Clear the flag before looking at the meters. An append that begins later then restarts the timer.
	m.ticking.Store(false)
	busy := worst.Worst > 0
	for _, meter := range meters {
		busy = busy || meter.isRunning(0) || meter.isRunning(1)
	}
	if busy {
		m.startTicking()
	}
}

// worseThan ranks a noticeable current stall first, then slowness, then the stalls of the past.
func (r Reading) worseThan(other Reading) bool {
	switch {
	case max(r.Current, other.Current) >= Noticeable:
		return r.Current > other.Current
	case r.Slow != other.Slow:
		return r.Slow
	}
	return r.Worst > other.Worst
}

// Meter counts the running appends of one log directory. A nil Meter counts nothing.
//
// An append is counted in the current one of two generations. A tick switches to the other generation
// only if that is empty. So each tick that finds it not empty has found an append that has run since
// before the last switch, without a record of any single append.
type Meter struct {
	monitor   *Monitor
	directory string
	current   atomic.Uint32 // 0 or 1
	backlog   backlog
	stripes   [striped.Max]struct {
		_       striped.Padding
		running [2]atomic.Int32 // by generation
	}

	stuckTicks int32
	history    [historyTicks]int32 // a ring of stuckTicks
	ticks      int

	checkpoints checkpoints
}

// Generation is what Begin returns and End takes. Its lowest bit is the generation, and the rest is the
// stripe. An append ends in the stripe in which it began, so no stripe is ever negative.
type Generation uint32

// Begin counts an append that may wait for the disk.
func (m *Meter) Begin() Generation {
	if m == nil {
		return 0
	}
	generation := Generation(striped.Index())<<1 | Generation(m.current.Load())
	m.counter(generation).Add(1)
	m.monitor.startTicking()
	return generation
}

func (m *Meter) counter(g Generation) *atomic.Int32 { return &m.stripes[g>>1].running[g&1] }

func (m *Meter) isRunning(generation uint32) bool {
	for i := range striped.Count() {
		if m.stripes[i].running[generation].Load() > 0 {
			return true
		}
	}
	return false
}

// End counts the end of an append.
func (m *Meter) End(generation Generation) {
	if m != nil {
		m.counter(generation).Add(-1)
	}
}

func (m *Meter) sample() Reading {
	if previous := 1 - m.current.Load(); !m.isRunning(previous) {
		m.current.Store(previous)
		m.stuckTicks = 0
	} else {
		m.stuckTicks++
	}
	m.backlog.isHung.Store(time.Duration(m.stuckTicks)*tick >= Hung)
	m.history[m.ticks%historyTicks] = m.stuckTicks
	m.ticks++

	worst, recentlyStuck := int32(0), 0
	for age := range min(m.ticks, historyTicks) {
		stuck := m.history[(m.ticks-1-age)%historyTicks]
		worst = max(worst, stuck)
		if stuck > 0 && age < slowTicks {
			recentlyStuck++
		}
	}
	if worst == 0 {
		return Reading{}
	}
	return Reading{
		Current: time.Duration(m.stuckTicks) * tick, Worst: time.Duration(worst) * tick,
		Slow: recentlyStuck > slowTicks/2, Directory: m.directory,
	}
}
