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
	// smallBytes separates small from large writes, and quiet from busy partitions.
	smallBytes = 64 << 10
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

// Followers is a set of brokers. Ids that differ by a multiple of 64 count as one.
type Followers uint64

// With returns the set with one more broker.
func (f Followers) With(id int32) Followers { return f | 1<<(uint32(id)%64) }

// Partition counts the admitted writes of one partition that are not complete.
type Partition struct {
	bytes      atomic.Int64
	progressAt atomic.Int64 // when bytes last fell, or rose from 0
	followers  atomic.Uint64
}

// SetFollowers sets the brokers that a write to the partition waits for. There are none if the write would fail.
func (p *Partition) SetFollowers(f Followers) { p.followers.Store(uint64(f)) }

// Write is one Produce request. The zero value is empty.
type Write struct {
	parts     []part
	bytes     int64
	followers Followers

	isAdmitted bool
	admittedAt time.Duration
	lane       *lane // nil if it has bypassed the lanes
	// Its neighbors among the writes that count against the lane's window, if isCounted is set.
	older, newer *Write
	isCounted    bool

	deadline time.Duration
	resume   func(admitted bool)
}

type part struct {
	partition  *Partition // nil if the part does not count
	bytes      int64
	isComplete bool
	// If the part has timed out, it is committed once the high watermark of log reaches endOffset.
	log       Log
	endOffset int64
}

// Log is the log of a partition. Its method is called under the Pacer's lock, and must take no lock.
type Log interface{ HighWatermark() int64 }

// TimeOutPart notes that the i-th part of a write was appended to log up to endOffset, and has timed out. It
// counts against the window beyond Finish, until it is committed.
func (w *Write) TimeOutPart(i int, log Log, endOffset int64) {
	if w.isAdmitted {
		w.parts[i].log, w.parts[i].endOffset = log, endOffset
	}
}

// Add adds the next part. One without followers never waits for them, and its partition may be nil.
func (w *Write) Add(p *Partition, bytes int) {
	w.parts = append(w.parts, part{partition: p, bytes: int64(bytes)})
	w.tally(&w.parts[len(w.parts)-1])
}

// tally adds a part to the write's bytes and followers. A part without followers counts no longer.
func (w *Write) tally(p *part) {
	var followers Followers
	if p.partition != nil {
		followers = Followers(p.partition.followers.Load())
	}
	if followers == 0 {
		*p = part{}
	}
	w.bytes += p.bytes
	w.followers |= followers
}

// changesLane brings a waiting write up to date with its partitions, and reports whether that has changed it.
func (w *Write) changesLane() bool {
	bytes, followers := w.bytes, w.followers
	w.bytes, w.followers = 0, 0
	for i := range w.parts {
		w.tally(&w.parts[i])
	}
	return w.bytes != bytes || w.followers != followers
}

// New returns a Pacer for followers that leave the ISR after lagMax.
func New(e env.Env, lagMax time.Duration) *Pacer {
	const defaultLagMax, horizons = 30 * time.Second, 12 // clients' timeouts do not grow with lagMax
	lagMax = min(cmp.Or(max(lagMax, 0), defaultLagMax), defaultLagMax)
	return &Pacer{env: e, horizon: lagMax / horizons, lanes: map[laneKey]*lane{}}
}

// Admit reports whether a write may be appended now. The caller then calls Finish, and otherwise Await or Finish.
func (p *Pacer) Admit(w *Write) bool {
	if w.followers == 0 {
		return true
	}
	now := p.env.Monotonic()
	if w.isSmallAndQuiet() {
		w.admit(now, nil)
		return true
	}
	p.mu.Lock()
	l := p.laneOf(w, now)
	earlier := p.admitWaiting(l, now, nil)
	admitted := l.hasRoom(now) && !w.isStuck(now, p.horizon)
	if admitted {
		w.admit(now, l)
	}
	p.mu.Unlock()
	p.resume(earlier)
	return admitted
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
	ready := p.admitWaiting(p.enqueue(w, now), now, nil) // there may have been a commit since Admit
	p.mu.Unlock()
	p.resume(ready)
}

// enqueue makes a write the last that waits in its lane, which it returns. The caller holds mu.
func (p *Pacer) enqueue(w *Write, now time.Duration) *lane {
	l := p.laneOf(w, now)
	l.waiting = append(l.waiting, w)
	if !l.isBlocked {
		l.isBlocked, p.blocked = true, append(p.blocked, l)
	}
	return l
}

// CompletePart notes that the i-th part of a write waits no longer.
func (p *Pacer) CompletePart(w *Write, i int) {
	if w.isAdmitted && w.parts[i].partition != nil && !w.parts[i].isComplete {
		part := &w.parts[i]
		part.partition.progressAt.Store(int64(p.env.Monotonic()))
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
		ready := p.admitWaiting(l, now, nil)
		p.mu.Unlock()
		p.resume(ready)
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

func (w *Write) isSmallAndQuiet() bool {
	return w.bytes <= smallBytes &&
		!slices.ContainsFunc(w.parts, func(p part) bool { return p.partition != nil && p.partition.bytes.Load() >= smallBytes })
}

// isStuck reports whether a write is for a busy partition that has committed nothing for two horizons. More
// writes to it would take the window from the partitions that work.
func (w *Write) isStuck(now, horizon time.Duration) bool {
	for i := range w.parts {
		if p := w.parts[i].partition; p != nil && p.bytes.Load() >= smallBytes && now-time.Duration(p.progressAt.Load()) > 2*horizon {
			return true
		}
	}
	return false
}

// admit charges a write to its partitions, and to its lane unless that is nil.
func (w *Write) admit(now time.Duration, l *lane) {
	w.isAdmitted, w.admittedAt, w.lane = true, now, l
	if l != nil {
		l.count(w)
	}
	for _, part := range w.parts {
		if part.partition != nil && part.partition.bytes.Add(part.bytes) == part.bytes {
			part.partition.progressAt.Store(int64(now))
		}
	}
}

// laneOf returns the lane of a write. The caller holds mu.
func (p *Pacer) laneOf(w *Write, now time.Duration) *lane {
	key := laneKey{w.followers, w.bytes > smallBytes}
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

// admitWaiting admits the oldest writes that a lane has room for, and appends them to ready. The caller holds mu.
func (p *Pacer) admitWaiting(l *lane, now time.Duration, ready []*Write) []*Write {
	for i := 0; i < len(l.waiting) && l.hasRoom(now); {
		w := l.waiting[i]
		if now >= w.deadline || w.isStuck(now, p.horizon) {
			i++
			continue
		}
		w.admit(now, l)
		l.waiting, ready = slices.Delete(l.waiting, i, i+1), append(ready, w)
		p.counters.Waiting--
	}
	return ready
}

// check refuses the writes whose deadline has passed, and admits those that time has made room for.
func (p *Pacer) check() {
	now := p.env.Monotonic()
	p.mu.Lock()
	ready := p.changeLanes(now)
	for _, l := range p.blocked {
		l.waiting = slices.DeleteFunc(l.waiting, func(w *Write) bool {
			if now >= w.deadline {
				ready = append(ready, w)
				p.counters.Waiting--
				p.counters.Refused++
			}
			return now >= w.deadline
		})
		l.discountStuck(now)
		ready = p.admitWaiting(l, now, ready)
		l.isBlocked = len(l.waiting) > 0
	}
	if p.blocked = slices.DeleteFunc(p.blocked, func(l *lane) bool { return !l.isBlocked }); len(p.blocked) > 0 {
		p.env.AfterFunc(checkInterval, p.check)
	}
	p.mu.Unlock()
	p.resume(ready)
}

// changeLanes moves the waiting writes whose ISR or leader has changed, so that they do not wait for a follower
// that has left. It returns those that need no lane any more. The caller holds mu.
func (p *Pacer) changeLanes(now time.Duration) (ready []*Write) {
	var moved []*Write
	for _, l := range p.blocked {
		l.waiting = slices.DeleteFunc(l.waiting, func(w *Write) bool {
			changes := now < w.deadline && w.changesLane()
			if changes {
				moved = append(moved, w)
			}
			return changes
		})
	}
	for _, w := range moved {
		if w.isSmallAndQuiet() {
			w.admit(now, nil)
			ready = append(ready, w)
			p.counters.Waiting--
		} else {
			p.enqueue(w, now)
		}
	}
	return ready
}

// resume hands writes back to their owners. An append may block, so each gets a job.
func (p *Pacer) resume(writes []*Write) {
	for _, w := range writes {
		p.env.Go("resume a paced write", func() { w.resume(w.isAdmitted) })
	}
}
