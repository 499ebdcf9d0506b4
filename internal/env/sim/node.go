package sim

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// machine is the state that survives a crash: a name, a clock and a disk.
type machine struct {
	w           *World
	name        string
	disk        *disk
	node        *Node // the current or last incarnation
	incarnation int

	// At the virtual time rebasedAt, the wall clock read wall (relative to Options.Start) and the
	// monotonic clock read mono. Since then, both have run at the rate 1+drift.
	rebasedAt, wall, mono time.Duration
	drift                 float64

	frozen        bool
	held          []*event      // events that came due while frozen
	busyUntil     time.Duration // the end of the last event's wait for the disk
	opsUntilCrash int           // crash points left until the crash; 0 if none is planned
	killOnly      bool          // that crash kills the process and leaves the power on
	poweredOff    bool          // after a crash; the machine does not respond to connections
	ports         map[int]*listener
	portsCloseAt  time.Duration // when the kernel closes the ports of a killed process
	nextPort      int
}

// deferEvent postpones an event while the machine is frozen or busy, and reports whether it did.
func (m *machine) deferEvent(ev *event) bool {
	switch {
	case ev.node != m.node:
		return false // an earlier incarnation's event, which World.run drops
	case m.frozen:
		ev.held = true
		m.held = append(m.held, ev)
	case m.busyUntil > m.w.now:
		ev.at = m.busyUntil
		m.w.events.push(ev)
	default:
		return false
	}
	return true
}

// Node is one incarnation of a machine: an env.Env that works until Crash or Kill. After that, its
// timers and queues stop, and its files and connections return errors.
type Node struct {
	m      *machine
	w      *World
	dead   bool
	rand   *Rand
	logger *slog.Logger

	heldJobs    map[string][]func()      // by name; see HoldJobs
	queueDelays map[string]time.Duration // by name; see SlowDownQueue
	conns       map[int]*conn
	requests    requestMemory
}

var _ env.Env = (*Node)(nil)

// NewNode adds a machine with an empty disk and starts it. Its name is also its host name.
func (w *World) NewNode(name string) *Node {
	if w.machine(name) != nil {
		panic("sim: machine " + name + " already exists")
	}
	m := &machine{w: w, name: name, disk: newDisk(w)}
	w.machines = append(w.machines, m)
	return m.start()
}

func (w *World) machine(name string) *machine {
	for _, m := range w.machines {
		if m.name == name {
			return m
		}
	}
	return nil
}

// Node returns the current or last incarnation of a machine, or nil for an unknown name.
func (w *World) Node(name string) *Node {
	if m := w.machine(name); m != nil {
		return m.node
	}
	return nil
}

func (m *machine) start() *Node {
	m.incarnation++
	n := &Node{m: m, w: m.w, conns: map[int]*conn{}, heldJobs: map[string][]func(){}}
	m.rebase()
	m.mono = 0
	n.rand = newRand(m.w.seed, fmt.Sprintf("node %s life %d", m.name, m.incarnation))
	n.logger = slog.New(newLogHandler(n))
	m.node = n
	m.frozen, m.held, m.busyUntil, m.opsUntilCrash, m.killOnly, m.poweredOff = false, nil, 0, 0, false, false
	m.ports, m.nextPort = map[int]*listener{}, firstPort
	return n
}

// Name is the machine's name.
func (n *Node) Name() string { return n.m.name }

// Alive is false after Crash and Kill.
func (n *Node) Alive() bool { return !n.dead }

// PoweredOff is true from a crash of the machine until its restart.
func (n *Node) PoweredOff() bool { return n.m.poweredOff }

// Now is the machine's wall clock.
func (n *Node) Now() time.Time { return n.w.opts.Start.Add(n.m.wall + n.m.sinceRebase()) }

// Monotonic returns the time since this incarnation started, by the machine's clock.
func (n *Node) Monotonic() time.Duration { return n.m.mono + n.m.sinceRebase() }

// sinceRebase returns the time since rebasedAt, by the machine's clock.
func (m *machine) sinceRebase() time.Duration {
	d := m.w.Now() - m.rebasedAt
	return d + time.Duration(float64(d)*m.drift)
}

// rebase advances wall and mono to the present, so that drift can change.
func (m *machine) rebase() {
	d := m.sinceRebase()
	m.wall, m.mono, m.rebasedAt = m.wall+d, m.mono+d, m.w.Now()
}

// toWorldTime converts a duration on the machine's clock to virtual time.
func (n *Node) toWorldTime(d time.Duration) time.Duration {
	return time.Duration(float64(d) / (1 + n.m.drift))
}

// AfterFunc runs fn as an event.
func (n *Node) AfterFunc(d time.Duration, fn func()) env.Timer {
	return n.after(d, "timer", "", fn)
}

func (n *Node) after(d time.Duration, kind, name string, fn func()) timer {
	return timer{n.w, n.w.schedule(n.toWorldTime(max(d, 0)), n, kind, name, fn)}
}

// Go runs fn as one event.
func (n *Node) Go(name string, fn func()) {
	if held, isHeld := n.heldJobs[name]; isHeld {
		n.heldJobs[name] = append(held, fn)
		return
	}
	n.w.schedule(n.w.Scheduling.Between(0, n.w.opts.SchedulingDelay), n, "job", name, fn)
}

// HoldJobs keeps the jobs with a name from starting until release is called.
func (n *Node) HoldJobs(name string) (release func()) {
	n.heldJobs[name] = nil
	return func() {
		held := n.heldJobs[name]
		delete(n.heldJobs, name)
		for _, fn := range held {
			n.Go(name, fn)
		}
	}
}

// Each runs the jobs in sequence, within the calling event.
func (n *Node) Each(_ string, _, jobs int, fn func(i int)) {
	for i := range jobs {
		fn(i)
	}
}

// Do schedules fn as an event of this node. Tests use it to call into a node.
func (n *Node) Do(name string, fn func()) { n.w.schedule(0, n, "do", name, fn) }

// Net is the world's network, as seen from this node.
func (n *Node) Net() env.Network { return network{n} }

// FS is the machine's disk.
func (n *Node) FS() env.FS { return fileSystem{n, n.m.disk} }

// Rand returns this incarnation's random stream.
func (n *Node) Rand() env.Rand { return n.rand }

// Logger writes into the world's trace.
func (n *Node) Logger() *slog.Logger { return n.logger }

// Crash cuts the machine's power. The peer of each connection either gets a reset or is not
// notified at all. An event of the node itself must not call Crash; it can use CrashAfter.
func (n *Node) Crash() {
	if n.terminate("crash") {
		n.m.poweredOff = true
		n.m.disk.crash()
	}
}

// Kill ends the process as kill -9 does. Unsynced writes survive, and the kernel resets the
// connections. With Options.KillTakes, the listening ports stay open a little longer; they accept
// new connections and then reset them.
func (n *Node) Kill() {
	ports := n.m.ports
	if !n.terminate("kill") {
		return
	}
	n.m.disk.unlockAll()
	if n.w.opts.KillTakes > 0 {
		n.m.ports = ports
		n.m.portsCloseAt = n.w.Now() + n.w.Scheduling.Between(0, n.w.opts.KillTakes)
		n.w.scheduleAt(n.m.portsCloseAt, nil, "ports closed", n.m.name, func() {
			if n.m.node == n {
				n.m.ports = nil
			}
		})
	}
}

// terminate marks the incarnation as dead and ends its connections. It returns false if the
// incarnation was dead already.
func (n *Node) terminate(cause string) bool {
	if n.dead {
		return false
	}
	n.w.addTrace(n, cause, "")
	n.w.Count(cause)
	n.dead = true
	n.m.held = nil
	n.m.ports = nil
	for _, id := range slices.Sorted(maps.Keys(n.conns)) {
		n.conns[id].nodeDied(cause == "crash")
	}
	n.conns = nil
	return true
}

// Restart starts the machine's next incarnation on the same disk. It kills the current one if that
// is still running.
func (n *Node) Restart() *Node {
	n.m.node.Kill()
	next := n.m.start()
	n.w.addTrace(next, "restart", "")
	return next
}

// CrashAfter cuts the power when the node has passed the given number of crash points; 0 cancels
// the crash. A crash point is a place where the simulator can stop the node: each write, fsync,
// creation, rename, removal and send has one before its effect and one after.
func (n *Node) CrashAfter(operations int) { n.m.opsUntilCrash, n.m.killOnly = operations, false }

// KillAfter is like CrashAfter, but kills only the process. It replaces a pending CrashAfter.
func (n *Node) KillAfter(operations int) { n.m.opsUntilCrash, n.m.killOnly = operations, true }

// crashPoint counts down to a crash that CrashAfter or KillAfter scheduled.
func (n *Node) crashPoint(op string) {
	if n.m.opsUntilCrash == 0 || n.w.current != n {
		return
	}
	n.m.opsUntilCrash--
	if n.m.opsUntilCrash > 0 {
		return
	}
	if n.m.killOnly {
		n.w.Count("kill at " + op)
		n.Kill()
	} else {
		n.w.Count("crash at " + op)
		n.Crash()
	}
	panic(crashPanic{n})
}

// Freeze stops the node as SIGSTOP does. Time passes and connections stay open, but no event runs
// until Thaw.
func (n *Node) Freeze() {
	n.w.addTrace(n, "freeze", "")
	n.w.Count("freeze")
	n.m.frozen = true
}

// Thaw undoes Freeze. The events that came due in the meantime run now, in order.
func (n *Node) Thaw() {
	n.w.addTrace(n, "thaw", "")
	n.m.frozen = false
	for _, ev := range n.m.held {
		if ev.held {
			ev.held, ev.at = false, n.w.Now()
			n.w.events.push(ev)
		}
	}
	n.m.held = nil
}

// StepClock moves the machine's wall clock.
func (n *Node) StepClock(by time.Duration) {
	n.w.addTrace(n, "clock", by.String())
	n.w.Count("clock step")
	n.m.wall += by
}

// SetDrift makes the machine's clocks run fast by a fraction, or slow if it is negative. The
// monotonic clock changes its rate without a jump.
func (n *Node) SetDrift(fraction float64) {
	n.w.addTrace(n, "drift", fmt.Sprint(fraction))
	n.w.Count("clock drift")
	n.m.rebase()
	n.m.drift = fraction
}
