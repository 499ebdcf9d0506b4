package replica

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// This file decides how much a stream may have in flight: sent, and not yet reported as received.

const (
	// maxPushesInFlight bounds the memory that a stream of tiny pushes takes.
	maxPushesInFlight = 4096
	// A push below smallPushBytes holds the next one back where waiting costs little: on a link with less
	// than shortRoundTrip, and behind a queue. The records then share messages, which saves CPU time and bandwidth.
	shortRoundTrip = 500 * time.Microsecond
	smallPushBytes = 64 << 10
	// Beyond freePushes in flight, small pushes are spread evenly over the round trip, at most maxPushGap apart.
	freePushes = 8
	maxPushGap = 2 * time.Millisecond
	// minCopyWindow is the smallest window of the copies.
	minCopyWindow = 256 << 10
	// queueSlack is the delay beyond the round trip that does not count as a queue. It absorbs the follower's appends.
	queueSlack = 5 * time.Millisecond
	// maxQueueRoundTrips is how many round trips a push may take before the stream sends less.
	maxQueueRoundTrips = 3
)

// load counts the record bytes of one or more pushes.
type load struct {
	total     int64
	copied    int64 // of partitions whose follower is outside the ISR
	throttled [protocol.StreamThrottles]int64
}

// add adds other to l, or subtracts it if sign is -1.
func (l *load) add(other load, sign int64) {
	l.total += sign * other.total
	l.copied += sign * other.copied
	for i := range l.throttled {
		l.throttled[i] += sign * other.throttled[i]
	}
}

// count adds the bytes that were read for one partition.
func (l *load) count(bytes int, class trafficClass) {
	l.total += int64(bytes)
	if class.isCopy {
		l.copied += int64(bytes)
	}
	for i := range l.throttled {
		if class.isThrottledBy(i) {
			l.throttled[i] += int64(bytes)
		}
	}
}

// trafficClass says which limits apply to a partition, besides those of the whole stream.
type trafficClass struct {
	isCopy bool // the follower is outside the ISR
	flags  protocol.StreamFlags
}

func (c trafficClass) isLimited() bool { return c.isCopy || c.flags&^protocol.Seek != 0 }

func (c trafficClass) isThrottledBy(throttle int) bool {
	return c.flags&protocol.ThrottledBy(throttle) != 0
}

// limits are the bytes that one push may carry.
type limits struct {
	copied    int64
	throttled [protocol.StreamThrottles]int64
}

// allowance returns how many bytes of a class fit into a push that has the given load already.
func (l limits) allowance(class trafficClass, used load) int64 {
	bytes := int64(math.MaxInt32)
	if class.isCopy {
		bytes = l.copied - used.copied
	}
	for i := range l.throttled {
		if class.isThrottledBy(i) {
			bytes = min(bytes, l.throttled[i]-used.throttled[i])
		}
	}
	return max(bytes, 0)
}

// sentPush is a push with records that is in flight.
type sentPush struct {
	number uint64 // counts all pushes of the stream, from 1
	sentAt time.Duration
	load   load
	ahead  load // what was in flight when it was sent
}

// window is the flow control of one stream. The stream's session guards it.
type window struct {
	budget   *followerBudget
	pushes   uint64 // sent so far
	inFlight []sentPush
	load     load // the sum of inFlight
	credits  [protocol.StreamThrottles]int64

	roundTrip  time.Duration // of the link without a queue; 0 until it is measured
	copyWindow int64
	size       int64 // for all partitions; 0, which is no limit, until a queue has formed
}

// isOpen reports whether the stream may push now. With nothing in flight it always may, so that the stream
// of a stalled follower cannot stop the others.
func (w *window) isOpen(now time.Duration) bool {
	if len(w.inFlight) == 0 {
		return true
	}
	if w.roundTrip > 0 && w.inFlight[len(w.inFlight)-1].load.total < smallPushBytes {
		isShort := w.roundTrip < shortRoundTrip && w.load.total < smallPushBytes
		if isShort || now-w.inFlight[0].sentAt > 2*w.roundTrip+queueSlack {
			return false
		}
	}
	return len(w.inFlight) < maxPushesInFlight && w.budget.hasSpace() && (w.size == 0 || w.load.total < w.size)
}

// pause returns how long an open window delays the next push, so that it carries more records.
func (w *window) pause(now time.Duration) time.Duration {
	n := len(w.inFlight)
	if n < freePushes || w.inFlight[n-1].load.total >= smallPushBytes {
		return 0
	}
	return w.inFlight[n-1].sentAt + min(w.roundTrip/freePushes, maxPushGap) - now
}

// limits returns what the next push may carry. Copies move in steps of a quarter of their window. The
// queue of busy partitions in the ISR shrinks that window, so the copies may also have as much in flight
// as those have. All partitions then take equal turns, as with Fetch.
func (w *window) limits() (l limits) {
	if size := max(w.copyWindow, minCopyWindow); w.load.copied < size {
		l.copied = size / 4
	}
	if inSync := w.load.total - w.load.copied; inSync > w.load.copied {
		l.copied = max(l.copied, inSync)
	}
	for i, credit := range w.credits {
		l.throttled[i] = max(credit, 0) - w.load.throttled[i]
	}
	return l
}

func (w *window) onSent(l load, now time.Duration) {
	if w.pushes++; l.total == 0 {
		return
	}
	w.inFlight = append(w.inFlight, sentPush{number: w.pushes, sentAt: now, load: l, ahead: w.load})
	w.load.add(l, +1)
	w.budget.add(l.total)
}

func (w *window) onUpdate(u protocol.StreamUpdate, now time.Duration) {
	w.credits = u.Credits
	n := 0
	for ; n < len(w.inFlight) && w.inFlight[n].number <= u.Received; n++ {
		p := &w.inFlight[n]
		w.load.add(p.load, -1)
		w.budget.add(-p.load.total)
		w.measure(p, max(now-p.sentAt, time.Microsecond))
	}
	if n == len(w.inFlight) {
		w.inFlight = w.inFlight[:0]
	} else {
		w.inFlight = w.inFlight[n:]
	}
}

// measure learns from the time that a push took until it was reported as received.
//
// The copies' window is what their measured rate moves in a little more than a round trip, plus one push.
// It grows while the link has spare capacity, and shrinks when a queue forms. The partitions in the ISR
// therefore never wait long behind a copy, whatever the size of the buffers on the way.
func (w *window) measure(p *sentPush, took time.Duration) {
	switch {
	case w.roundTrip == 0 || took < w.roundTrip:
		w.roundTrip = took
	case p.ahead.total == 0 && p.load.total < smallPushBytes, p.load.copied > 0 && w.copyWindow <= minCopyWindow:
		w.roundTrip += (took - w.roundTrip) / 16 // no queue of this stream explains the delay, so the route may be longer
	}
	if p.load.copied > 0 {
		rate := float64(p.ahead.copied+p.load.copied) / took.Seconds()
		target := int64(rate*(w.roundTrip*9/8+queueSlack).Seconds()) + p.load.copied
		w.copyWindow = (max(w.copyWindow, minCopyWindow) + target) / 2
	}
	w.resize(p, took)
}

// resize keeps the queue of the whole stream short. A follower with a slow disk would otherwise fill its
// receive buffer, and a small partition would wait for all of that. The window allows a few round trips,
// so it neither slows a burst nor empties a link that retransmits.
func (w *window) resize(p *sentPush, took time.Duration) {
	allowed, bytes := maxQueueRoundTrips*w.roundTrip+2*queueSlack, p.ahead.total+p.load.total
	target := int64(float64(bytes)*allowed.Seconds()/took.Seconds()) + fullPushBytes
	switch {
	case took > allowed && bytes >= fullPushBytes:
		w.size = target
	case w.size > 0:
		w.size = max(w.size, target)
	}
}

// close gives the stream's share of the budgets back.
func (w *window) close() {
	w.budget.add(-w.load.total)
	w.budget.release()
	w.inFlight, w.load = nil, load{}
}

// streamBudgets bound the bytes in flight of all the streams that a broker leads.
type streamBudgets struct {
	followerLimit, totalLimit int64
	total                     atomic.Int64

	mu        sync.Mutex
	followers map[int32]*followerBudget
}

// followerBudget is shared by the streams to one follower.
type followerBudget struct {
	all     *streamBudgets
	id      int32
	streams int // guarded by all.mu
	bytes   atomic.Int64
}

// acquire returns the budget of a follower for a new stream, which must release it.
func (b *streamBudgets) acquire(id int32) *followerBudget {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.followers == nil {
		b.followers = map[int32]*followerBudget{}
	}
	if b.followers[id] == nil {
		b.followers[id] = &followerBudget{all: b, id: id}
	}
	b.followers[id].streams++
	return b.followers[id]
}

func (b *followerBudget) release() {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	if b.streams--; b.streams == 0 {
		delete(b.all.followers, b.id)
	}
}

func (b *followerBudget) add(bytes int64) {
	b.bytes.Add(bytes)
	b.all.total.Add(bytes)
}

func (b *followerBudget) hasSpace() bool {
	return b.bytes.Load() < b.all.followerLimit && b.all.total.Load() < b.all.totalLimit
}

// StreamStats returns the number of streams to followers, and the record bytes that they have in flight.
func (m *Manager) StreamStats() (streams int, bytesInFlight int64) {
	b := &m.streamBudgets
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.followers {
		streams += f.streams
	}
	return streams, b.total.Load()
}
