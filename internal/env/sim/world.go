package sim

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// World is a set of machines, the network between them, and the virtual clock.
type World struct {
	// Each kind of random decision has its own stream of random numbers. The simulator never draws
	// from Workload, which is for the test that drives it.
	Net, Disks, Clocks, Crashes, Scheduling, Workload *Rand

	seed       uint64
	opts       Options
	now        time.Duration // start of the current event
	elapsed    time.Duration // time that the current event has spent waiting for the disk
	events     heap
	seq        uint64
	eventsRun  uint64
	hash       uint64
	current    *Node      // the node that runs the current event, if any
	machines   []*machine // in creation order
	cuts       map[link]bool
	refuses    map[link]bool
	shapes     map[link]*shapedLink
	holding    map[int]*conn // the connections with frames that wait for a cut link, closed ones too
	counts     map[string]int
	trace      []traceLine // a ring buffer
	traceLines int
	nextConn   int
	bucket     *Bucket
	stopped    error
	onRelease  []func()
}

// NewWorld creates an empty world. It also turns on env.Poison for the whole process.
func NewWorld(seed uint64, o Options) *World {
	o.setDefaults()
	env.Poison.Store(true)
	w := &World{seed: seed, opts: o, hash: fnvOffset, cuts: map[link]bool{}, refuses: map[link]bool{}, counts: map[string]int{}}
	w.shapes, w.holding = map[link]*shapedLink{}, map[int]*conn{}
	w.trace = make([]traceLine, o.TraceLength)
	w.Net = newRand(seed, "network")
	w.Disks = newRand(seed, "disk")
	w.Clocks = newRand(seed, "clock")
	w.Crashes = newRand(seed, "crash")
	w.Scheduling = newRand(seed, "scheduling")
	w.Workload = newRand(seed, "workload")
	return w
}

// Seed returns the world's seed.
func (w *World) Seed() uint64 { return w.seed }

// Now is the virtual time since the world began.
func (w *World) Now() time.Duration { return w.now + w.elapsed }

// SkipWallTime moves every wall clock forward without advancing virtual time. Records and files
// become older, but no timer fires.
func (w *World) SkipWallTime(d time.Duration) {
	w.addTrace(nil, "clock", d.String())
	w.opts.Start = w.opts.Start.Add(d)
}

// Events is the number of events that have run.
func (w *World) Events() uint64 { return w.eventsRun }

// Hash returns a digest of the run so far. Two runs of one seed must have the same hash after every
// event.
func (w *World) Hash() uint64 { return w.hash }

// SetNetworkFaults replaces the network faults for frames that are sent from now on.
func (w *World) SetNetworkFaults(f NetworkFaults) {
	f.setDefaults()
	w.opts.Network = f
}

// After runs fn after d as an event that belongs to no node. Tests use it to schedule faults.
func (w *World) After(d time.Duration, name string, fn func()) env.Timer {
	return timer{w, w.schedule(d, nil, "world", name, fn)}
}

// Step runs the next event. It returns false if there is none or the world has stopped.
func (w *World) Step() bool { return w.stepWithin(math.MaxInt64) }

// stepWithin runs the next event if it is due by end, and reports whether it ran one. It postpones
// the events of machines that are frozen or waiting for their disk.
func (w *World) stepWithin(end time.Duration) bool {
	for w.stopped == nil {
		next := w.events.peek()
		if next == nil || next.at > end {
			return false
		}
		ev := w.events.pop()
		w.now = max(w.now, ev.at)
		if m := ev.machine(); m != nil && m.deferEvent(ev) {
			continue
		}
		w.run(ev)
		return true
	}
	return false
}

// RunFor runs the events of the next d of virtual time.
func (w *World) RunFor(d time.Duration) {
	end := w.now + d
	for w.stepWithin(end) {
	}
	if w.stopped == nil {
		w.now = max(w.now, end)
	}
}

// RunUntil runs events until cond is true, and checks cond before each event. It returns false if
// limit passes first.
func (w *World) RunUntil(limit time.Duration, cond func() bool) bool {
	end := w.now + limit
	for !cond() {
		if !w.stepWithin(end) {
			if w.stopped == nil {
				w.now = max(w.now, end)
			}
			return false
		}
	}
	return true
}

// Release frees the goroutines of the nodes' waiting procedures, which would keep the whole world in memory. No
// event may run afterwards.
func (w *World) Release() {
	for _, fn := range w.onRelease {
		fn()
	}
	w.onRelease = nil
}

// Stop ends the run. No further event runs, and Err returns the reason.
func (w *World) Stop(reason error) {
	if w.stopped == nil {
		w.stopped = reason
	}
}

// Err returns the reason given to Stop, or nil.
func (w *World) Err() error { return w.stopped }

// Count increments a named counter, so that a test can check that a fault or a rare path occurred.
func (w *World) Count(name string) { w.counts[name]++ }

// Counted returns the value of a counter.
func (w *World) Counted(name string) int { return w.counts[name] }

// AllCounts returns a copy of all counters.
func (w *World) AllCounts() map[string]int { return maps.Clone(w.counts) }

// Counts lists all counters as "name 12", sorted by name.
func (w *World) Counts() []string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(w.counts)) {
		lines = append(lines, fmt.Sprintf("%s %d", name, w.counts[name]))
	}
	return lines
}

// spend advances virtual time inside the current event, which is waiting for the disk.
func (w *World) spend(d time.Duration) {
	if w.current != nil {
		w.elapsed += d
	}
}

// schedule adds an event d from now.
func (w *World) schedule(d time.Duration, n *Node, kind, name string, fn func()) *event {
	return w.scheduleAt(w.Now()+max(d, 0), n, kind, name, fn)
}

func (w *World) scheduleAt(at time.Duration, n *Node, kind, name string, fn func()) *event {
	w.seq++
	ev := &event{at: at, seq: w.seq, node: n, kind: kind, name: name, fn: fn}
	w.events.push(ev)
	return ev
}

// crashPanic unwinds an event whose node crashes in the middle of it.
type crashPanic struct{ node *Node }

// run executes an event. It drops the events of a dead node without tracing them.
func (w *World) run(ev *event) {
	if ev.node != nil && !ev.node.Alive() {
		return
	}
	w.eventsRun++
	w.addTrace(ev.node, ev.kind, ev.name)
	w.elapsed, w.current = 0, ev.node
	defer func() {
		if m := ev.machine(); m != nil && w.elapsed > 0 {
			m.busyUntil = w.now + w.elapsed
		}
		w.elapsed, w.current = 0, nil
		switch r := recover().(type) {
		case nil:
		case crashPanic:
			if r.node != ev.node {
				panic(fmt.Sprintf("sim: an event of %v was unwound by the crash of %v", ev.node, r.node))
			}
		default:
			panic(fmt.Sprintf("%v\n\nseed %d, event %d, virtual time %s. The last events:\n%s",
				r, w.seed, w.eventsRun, w.now, strings.Join(w.LastEvents(40), "\n")))
		}
	}()
	ev.fn()
}

const (
	fnvOffset = 14695981039346656037
	fnvPrime  = 1099511628211
)

// mix adds x to the hash of the run.
func (w *World) mix(x uint64) { w.hash = (w.hash ^ x) * fnvPrime }

func (w *World) mixString(s string) {
	h := w.hash
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * fnvPrime
	}
	w.hash = (h ^ 0xff) * fnvPrime
}

// traceLine is one entry of the trace.
type traceLine struct {
	at         time.Duration
	node       string
	kind, name string
}

func (l traceLine) String() string {
	return fmt.Sprintf("%.6f %-6s %-8s %s", l.at.Seconds(), l.node, l.kind, l.name)
}

// addTrace adds a line to the trace and to the hash.
func (w *World) addTrace(n *Node, kind, name string) {
	l := traceLine{at: w.Now(), node: "-", kind: kind, name: name}
	if n != nil {
		l.node = n.m.name
	}
	w.mix(uint64(l.at))
	w.mixString(l.node)
	w.mixString(kind)
	w.mixString(name)
	w.trace[w.traceLines%len(w.trace)] = l
	w.traceLines++
	if w.opts.Trace != nil {
		fmt.Fprintln(w.opts.Trace, l)
	}
}

// LastEvents returns the last n lines of the trace, oldest first.
func (w *World) LastEvents(n int) []string {
	n = min(n, w.traceLines, len(w.trace))
	var lines []string
	for i := w.traceLines - n; i < w.traceLines; i++ {
		lines = append(lines, w.trace[i%len(w.trace)].String())
	}
	return lines
}

// Report writes the seed, the virtual time, the counters and the last events, for a failing test.
func (w *World) Report(to io.Writer, events int) {
	fmt.Fprintf(to, "seed %d, %d events, virtual time %s, hash %016x\ncounts: %s\n",
		w.seed, w.eventsRun, w.now, w.hash, strings.Join(w.Counts(), ", "))
	for _, l := range w.LastEvents(events) {
		fmt.Fprintln(to, l)
	}
}
