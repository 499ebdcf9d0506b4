package flow

import (
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	// fullPushBytes is somewhat below the default of replica.fetch.max.bytes, so that one partition with a
	// backlog fills a push, although its read ends at a batch boundary.
	fullPushBytes  = 768 << 10
	smallPushBytes = 64 << 10
	// A queue of pushes below tinyPushBytes is not caused by their size. Larger ones follow each other up to alwaysInFlight.
	// They would otherwise travel in lone bursts, and TCP repairs a loss at the end of one only after a timeout.
	tinyPushBytes, alwaysInFlight = 8 << 10, 128 << 10

	// initialSize lets a stream start as Fetch does.
	initialSize = fullPushBytes / 2
	// minCopySize lets the copies of many short logs start without waiting for each other.
	minCopySize = 128 << 10
	maxCopyTime = time.Second
	// queueSlack is the delay beyond the round trip that does not count as a queue. It absorbs the follower's appends.
	queueSlack = 5 * time.Millisecond

	// maxPushesInFlight bounds the memory that a stream of tiny pushes takes.
	maxPushesInFlight = 4096
	// Below shortRoundTrip, waiting for a small push costs less than sending another.
	shortRoundTrip = 500 * time.Microsecond
	// Beyond freePushes in flight, small pushes are spread evenly over the round trip, at most maxPushGap apart.
	freePushes = 8
	maxPushGap = 2 * time.Millisecond
	// With as many unawaited appends in flight, a stream collects for collectTime. Its small pushes are then a round trip
	// apart, as the responses of Fetch are, and at most maxCollectingGap.
	collectTime, maxCollectingGap = 100 * time.Millisecond, 20 * time.Millisecond
)

// sentPush is a push with records that is in flight.
type sentPush struct {
	number uint64 // counts all pushes of the stream, from 1
	sentAt time.Duration
	load   Load
	ahead  Load // what was in flight when it was sent
}

// Window is the flow control of one stream. It bounds the bytes in flight by the time that they take to
// arrive, whatever the size of the buffers on the way.
type Window struct {
	budget   *followerBudget
	pushes   uint64 // sent so far
	inFlight []sentPush
	load     Load // the sum of inFlight
	unsent   Load // the appends since the last push with records
	credits  [protocol.StreamThrottles]int64

	roundTrip     roundTrip
	collectsUntil time.Duration
	// size is what the stream moves in queueTime, and copySize what its copies move in copyTime.
	size, copySize int64
	hasQueue       bool // the last reported push took longer than queueTime
	pushCost       pushCost

	largePushes int   // those in flight that are not small
	pushBytes   int64 // of the last such push
	isCrowded   bool  // that push left partitions waiting
}

// queueTime is how long a push may take before the stream sends less. Two round trips let the window
// double in each, and keep a link busy that retransmits.
func (w *Window) queueTime() time.Duration { return 2 * (w.roundTrip.value + queueSlack) }

// copyTime is queueTime for the copies, which leave the partitions in the ISR a shorter queue.
func (w *Window) copyTime() time.Duration { return w.roundTrip.value*9/8 + queueSlack }

// IsOpen reports whether the stream may push now. With nothing in flight it always may, as a Fetch would
// be answered. The stream of a stalled follower therefore cannot stop the others.
func (w *Window) IsOpen(now time.Duration) bool {
	switch {
	case len(w.inFlight) == 0:
		return true
	case len(w.inFlight) >= maxPushesInFlight || !w.budget.hasSpace():
		return false
	case w.hasQueue && w.roundTrip.isOutdated(now):
		return false // the queue may be a longer route, so the stream drains for a ping
	case (w.hasQueue || w.pushCost.isHigh(now)) && w.load.total < int64(len(w.inFlight))*tinyPushBytes:
		return false // the cost is per push or per write, so records must share them
	case w.load.total < smallPushBytes && w.roundTrip.value > 0 && w.roundTrip.value < shortRoundTrip:
		return false
	case w.isCollecting(now) && w.roundTrip.value <= maxCollectingGap:
		return false
	}
	return w.load.total < alwaysInFlight || w.hasRoom(w.load.total, w.size)
}

// hasRoom reports whether a push may follow the bytes in flight. A push on top of size keeps the link
// busy while a report travels. Where one push alone takes much longer than that, the stream waits for
// each, as Fetch does. A Fetch response has all partitions though, so a crowded stream sends two.
func (w *Window) hasRoom(inFlight, size int64) bool {
	return inFlight < size+min(size, w.pushBytes) || w.isCrowded && w.largePushes == 1
}

// OnAppend counts an append for the next push. isAwaited says that its producer waits for the followers.
func (w *Window) OnAppend(isAwaited bool) {
	if isAwaited {
		w.unsent.awaited++
	} else {
		w.unsent.unawaited++
	}
}

// Pause returns how long an open window delays the next push, so that it carries more records.
func (w *Window) Pause(now time.Duration) time.Duration {
	switch n := len(w.inFlight); {
	case w.isCollecting(now):
		return w.inFlight[n-1].sentAt + maxCollectingGap - now
	case n >= freePushes && w.inFlight[n-1].load.total < smallPushBytes:
		return w.inFlight[n-1].sentAt + min(w.roundTrip.value/freePushes, maxPushGap) - now
	}
	return 0
}

// isCollecting reports whether the next push follows only small ones, and may wait because no producer waits for it.
func (w *Window) isCollecting(now time.Duration) bool {
	return now < w.collectsUntil && len(w.inFlight) > 0 && w.largePushes == 0 && w.load.awaited+w.unsent.awaited == 0
}

// NeedsPing reports whether the next push must be empty. The push after it need not wait.
func (w *Window) NeedsPing(now time.Duration) bool {
	return len(w.inFlight) == 0 && w.roundTrip.isOutdated(now)
}

// Limits returns what the next push may carry. The queue of busy partitions in the ISR shrinks the window
// of the copies, so these may also have as much in flight as those have. All partitions then take equal
// turns, as with Fetch.
func (w *Window) Limits() Limits {
	copied, inSync := w.load.copied, w.load.total-w.load.copied
	var l Limits
	if copied < inSync || w.hasRoom(copied, max(w.copySize, minCopySize)) {
		l.copied = w.maxCopiedBytes()
	}
	for i, credit := range w.credits {
		l.throttled[i] = max(credit, 0) - w.load.throttled[i]
	}
	return l
}

// maxCopiedBytes bounds the copies in one push to what a slow link moves in maxCopyTime. A write waits behind them, and
// after its timeout the producer's retries would no longer wait for the follower.
func (w *Window) maxCopiedBytes() int64 {
	if !w.hasQueue {
		return math.MaxInt64
	}
	return max(int64(float64(w.size)*maxCopyTime.Seconds()/w.queueTime().Seconds()), minCopySize)
}

// OnSent counts a push. isCrowded says that it was full before each partition had its turn.
func (w *Window) OnSent(l Load, isCrowded bool, now time.Duration) {
	if w.pushes++; !l.HasRecords() {
		if len(w.inFlight) == 0 {
			w.roundTrip.onPing(w.pushes, now)
		}
		return
	}
	l.add(w.unsent, +1)
	w.unsent = Load{}
	w.inFlight = append(w.inFlight, sentPush{number: w.pushes, sentAt: now, load: l, ahead: w.load})
	w.load.add(l, +1)
	w.budget.add(l.total)
	if w.load.unawaited >= freePushes {
		w.collectsUntil = now + collectTime
	}
	if l.total >= smallPushBytes {
		w.largePushes++
		w.pushBytes, w.isCrowded = l.total, isCrowded
	}
}

// OnUpdate takes the follower's report of the pushes that it has handled, and its credits.
func (w *Window) OnUpdate(u protocol.StreamUpdate, now time.Duration) {
	w.credits = u.Credits
	w.roundTrip.onReceived(u.Received, now)
	n := 0
	for ; n < len(w.inFlight) && w.inFlight[n].number <= u.Received; n++ {
		p := &w.inFlight[n]
		w.load.add(p.load, -1)
		w.budget.add(-p.load.total)
		if p.load.total >= smallPushBytes {
			w.largePushes--
		}
		w.pushCost.onReport(p, now)
		w.resize(p, max(now-p.sentAt, time.Microsecond))
	}
	if n == len(w.inFlight) {
		w.inFlight = w.inFlight[:0]
	} else {
		w.inFlight = w.inFlight[n:]
	}
}

// resize learns the rate from a push: it and all that was ahead of it have arrived in the time that it
// took. Without a queue the stream may have had little to send, so its size then only grows.
func (w *Window) resize(p *sentPush, took time.Duration) {
	w.roundTrip.lower(took)
	movedIn := func(bytes int64, d time.Duration) int64 { return int64(float64(bytes) * d.Seconds() / took.Seconds()) }
	size := movedIn(p.ahead.total+p.load.total, w.queueTime())
	if w.hasQueue = took > w.queueTime(); w.hasQueue || size > w.size {
		w.size = size
	}
	if p.load.copied > 0 {
		w.copySize = movedIn(p.ahead.copied+p.load.copied, w.copyTime())
	}
}

// Close gives the stream's share of the budgets back.
func (w *Window) Close() {
	w.budget.add(-w.load.total)
	w.budget.release()
	w.inFlight, w.load, w.largePushes = nil, Load{}, 0
}
