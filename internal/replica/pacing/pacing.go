package pacing

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// horizonsPerLag is how many horizons a follower may lag before it leaves the ISR.
	horizonsPerLag = 12
	// checkInterval is how often waiting writes are checked for their deadlines.
	checkInterval = 100 * time.Millisecond
	// minSweep is the number of lanes from which idle ones are dropped.
	minSweep = 256
)

// Pacer admits the acks=all writes of one broker.
type Pacer struct {
	env env.Env
	// A window is what was committed in the last one to two horizons, so a full one drains in that time.
	horizon time.Duration
	// bypassing is the bytes of the admitted writes that are in no lane.
	bypassing atomic.Int64

	mu       sync.Mutex
	lanes    map[laneKey]*lane
	sweepAt  int
	blocked  []*lane // the lanes with waiting writes, and some that had them; a timer runs while there are any
	counters Counters
}

// Counters are a Pacer's figures for metrics.
type Counters struct {
	Waiting          int64
	Delayed, Refused int64 // since the start
}

// New returns a Pacer for followers that leave the ISR after lagMax.
func New(e env.Env, lagMax time.Duration) *Pacer {
	const defaultLagMax = 30 * time.Second // clients' timeouts do not grow with lagMax
	lagMax = min(cmp.Or(max(lagMax, 0), defaultLagMax), defaultLagMax)
	return &Pacer{env: e, horizon: lagMax / horizonsPerLag, lanes: map[laneKey]*lane{}}
}

// Admit reports whether a write may be appended now. The caller then calls Finish, and otherwise Await or Finish.
func (p *Pacer) Admit(w *Write) bool {
	if w.followers == 0 {
		return true
	}
	now := p.env.Monotonic()
	if p.bypass(w, now) {
		return true
	}
	p.mu.Lock()
	l := p.laneOf(w, now)
	earlier := l.admitWaiting(now, nil)
	admitted := l.tryAdmit(w, now)
	p.unlockAndResume(earlier)
	return admitted
}

// bypass admits a small write to quiet partitions without a lane and its lock, unless all such writes together
// would fill a window.
func (p *Pacer) bypass(w *Write, now time.Duration) bool {
	if w.bytes > SmallBytes || !w.isQuiet() || w.bytes > 0 && p.bypassing.Load() >= minWindow {
		return false
	}
	p.bypassing.Add(w.bytes)
	w.admit(now, nil)
	return true
}

// Await calls resume in a job of its own, once the write is admitted or the monotonic deadline has passed.
func (p *Pacer) Await(w *Write, deadline time.Duration, resume func(admitted bool)) {
	now := p.env.Monotonic()
	w.deadline, w.resume = deadline, resume
	p.mu.Lock()
	p.counters.Waiting++
	p.counters.Delayed++
	if len(p.blocked) == 0 {
		p.env.AfterFunc(checkInterval, p.check)
	}
	p.unlockAndResume(p.enqueue(w, now).admitWaiting(now, nil)) // there may have been a commit since Admit
}

// enqueue makes a write wait in its lane, which it returns. The caller holds mu.
func (p *Pacer) enqueue(w *Write, now time.Duration) *lane {
	l := p.laneOf(w, now)
	if l.enqueue(w); !l.isBlocked {
		l.isBlocked, p.blocked = true, append(p.blocked, l)
	}
	return l
}

// CompletePart notes that the i-th part of a write waits no longer.
func (p *Pacer) CompletePart(w *Write, i int) {
	if w.isAdmitted && w.parts[i].partition != nil && !w.parts[i].isComplete {
		part, now := &w.parts[i], p.env.Monotonic()
		part.partition.progressAt.Store(int64(now))
		part.partition.took.Store(int64(now - w.admittedAt))
		part.partition.bytes.Add(-part.bytes)
		part.isComplete = true
	}
}

// Outcome is how an admitted write has ended.
type Outcome int8

// The outcomes.
const (
	Failed    Outcome = iota // the followers have nothing to do for it
	TimedOut                 // they still have to replicate the parts that were given to TimeOutPart
	Committed                // they have done so
)

// Finish ends a write, admits those that it makes room for, and empties w for another use.
func (p *Pacer) Finish(w *Write, outcome Outcome) {
	for i := range w.parts {
		p.CompletePart(w, i)
	}
	if l := w.lane; l != nil {
		now := p.env.Monotonic()
		p.mu.Lock()
		l.finish(w, outcome, now)
		p.unlockAndResume(l.admitWaiting(now, nil))
	} else if w.isAdmitted {
		p.bypassing.Add(-w.bytes)
	}
	clear(w.parts)
	*w = Write{parts: w.parts[:0]}
}

// Counters may be called from any goroutine.
func (p *Pacer) Counters() Counters {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counters
}

// laneOf returns the lane of a write. The caller holds mu.
func (p *Pacer) laneOf(w *Write, now time.Duration) *lane {
	key := laneKey{w.followers, w.bytes > SmallBytes}
	if l := p.lanes[key]; l != nil {
		return l
	}
	if len(p.lanes) >= p.sweepAt {
		maps.DeleteFunc(p.lanes, func(_ laneKey, l *lane) bool { return l.isIdle(now) })
		p.sweepAt = max(2*len(p.lanes), minSweep)
	}
	l := newLane(p.horizon)
	p.lanes[key] = l
	return l
}

// check refuses the writes whose deadline has passed, and admits those that time has made room for.
func (p *Pacer) check() {
	now := p.env.Monotonic()
	p.mu.Lock()
	ready := p.changeLanes(now)
	for _, l := range p.blocked {
		ready = l.refuseLate(now, ready)
		l.discountStuck(now)
		ready = l.admitWaiting(now, ready)
		l.isBlocked = len(l.waiting) > 0
	}
	if p.blocked = slices.DeleteFunc(p.blocked, func(l *lane) bool { return !l.isBlocked }); len(p.blocked) > 0 {
		p.env.AfterFunc(checkInterval, p.check)
	}
	p.unlockAndResume(ready)
}

// changeLanes moves the waiting writes whose ISR or leader has changed, so that they do not wait for a follower
// that has left. It returns those that need no lane any more. The caller holds mu.
func (p *Pacer) changeLanes(now time.Duration) (ready []*Write) {
	var moved []*Write
	for _, l := range p.blocked {
		moved = l.dequeue(moved, func(w *Write) bool { return now < w.deadline && w.changesLane() })
	}
	for _, w := range moved {
		if w.tallyParts(); p.bypass(w, now) {
			ready = append(ready, w)
		} else {
			p.enqueue(w, now)
		}
	}
	return ready
}

// unlockAndResume hands writes that have waited back to their owners. An append may block, so each gets a job.
func (p *Pacer) unlockAndResume(writes []*Write) {
	for _, w := range writes {
		if p.counters.Waiting--; !w.isAdmitted {
			p.counters.Refused++
		}
	}
	p.mu.Unlock()
	for _, w := range writes {
		p.env.Go("resume a paced write", func() { w.resume(w.isAdmitted) })
	}
}
