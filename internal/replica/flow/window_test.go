package flow

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	ms        = time.Millisecond
	mib       = 1 << 20
	unlimited = 1 << 40
)

func loadOf(bytes int, class Class) (l Load) {
	l.Count(bytes, class)
	return l
}

// link is a stream with an endless backlog, whose pushes of 1 MiB pass one bottleneck in order.
type link struct {
	*Window
	class     Class
	isCrowded bool

	bytesPerSecond int
	delay          time.Duration // the round trip

	now, busyUntil time.Duration
	reports        []time.Duration // when each push in flight is reported
	received       uint64
}

func newLink(bytesPerSecond int, delay time.Duration) *link {
	return &link{Window: NewBudgets(unlimited, unlimited).NewWindow(1), bytesPerSecond: bytesPerSecond, delay: delay}
}

func (l *link) send(bytes int) {
	l.OnSent(loadOf(bytes, l.class), l.isCrowded, l.now)
	l.busyUntil = max(l.busyUntil, l.now) + time.Duration(bytes)*time.Second/time.Duration(l.bytesPerSecond)
	l.reports = append(l.reports, l.busyUntil+l.delay)
}

// run returns the share of the bottleneck that the stream has used, and the most pushes that it has had in flight.
func (l *link) run(d time.Duration) (share float64, mostPushes int) {
	began, bytes := l.now, 0
	for l.now < began+d {
		if l.NeedsPing(l.now) {
			l.send(0)
		}
		for l.IsOpen(l.now) && l.Limits().Allowance(l.class, Load{}) > 0 {
			l.send(mib)
			bytes += mib
		}
		mostPushes = max(mostPushes, len(l.inFlight))
		l.now, l.reports = max(l.now, l.reports[0]), l.reports[1:]
		l.received++
		l.OnUpdate(protocol.StreamUpdate{Received: l.received}, l.now)
	}
	return float64(bytes) / float64(l.bytesPerSecond) / (l.now - began).Seconds(), mostPushes
}

func TestAWindowFillsTheLinkWithAShortQueue(t *testing.T) {
	for name, c := range map[string]struct {
		bytesPerSecond    int
		delay             time.Duration
		isCopy, isCrowded bool
		leastShare        float64
		mostPushes        int
	}{
		"a long fast link":            {100 * mib, 80 * ms, false, false, 0.97, 19},
		"a copy on it":                {100 * mib, 80 * ms, true, false, 0.9, 11},
		"a short fast link":           {500 * mib, 2 * ms, false, false, 0.97, 9},
		"a slow link, as Fetch":       {2 * mib, 20 * ms, false, false, 0.95, 1},
		"a copy on it, as Fetch":      {2 * mib, 20 * ms, true, false, 0.95, 1},
		"many partitions on the same": {2 * mib, 80 * ms, false, true, 0.97, 2},
		"many copies on the same":     {2 * mib, 80 * ms, true, true, 0.97, 2},
	} {
		l := newLink(c.bytesPerSecond, c.delay)
		l.class.IsCopy, l.isCrowded = c.isCopy, c.isCrowded
		_, atStart := l.run(2 * time.Second)
		share, pushes := l.run(time.Minute)
		if pushes = max(pushes, atStart); share < c.leastShare || pushes > c.mostPushes {
			t.Errorf("%s: %.2f of the rate with %d pushes in flight, want at least %.2f with at most %d", name, share, pushes, c.leastShare, c.mostPushes)
		}
	}
}

func TestAWindowFollowsAChangeOfTheLink(t *testing.T) {
	l := newLink(100*mib, 2*ms)
	l.isCrowded = true // so the stream never runs empty by itself
	l.run(time.Second)
	l.delay = 80 * ms
	l.run(2 * time.Second)
	if share, _ := l.run(2 * time.Second); share < 0.95 {
		t.Errorf("on a longer route, the stream uses %.2f of the rate", share)
	}
	l.bytesPerSecond = 2 * mib
	l.run(15 * time.Second)
	if _, pushes := l.run(time.Minute); pushes > 2 {
		t.Errorf("on a slower link, the stream keeps %d pushes in flight", pushes)
	}
}

// pinged returns a window that has timed its round trip by the time 1 s.
func pinged(b *Budgets, follower int32, roundTrip time.Duration) *Window {
	w := b.NewWindow(follower)
	w.OnSent(Load{}, false, time.Second-roundTrip)
	w.OnUpdate(protocol.StreamUpdate{Received: 1}, time.Second)
	return w
}

func TestSmallPushesWait(t *testing.T) {
	small, now := loadOf(100, Class{}), time.Second
	w := pinged(NewBudgets(unlimited, unlimited), 1, 100*time.Microsecond)
	if w.OnSent(small, false, now); w.IsOpen(now) {
		t.Error("on a short link, a small push does not hold back the next")
	}

	w = pinged(NewBudgets(unlimited, unlimited), 1, 8*ms)
	for range freePushes {
		if !w.IsOpen(now) || w.Pause(now) > 0 {
			t.Fatal("one of the first small pushes waits")
		}
		w.OnSent(small, false, now)
	}
	if got := w.Pause(now); got != ms {
		t.Errorf("the next push waits for %s, want an eighth of the round trip", got)
	}
	if w.OnUpdate(protocol.StreamUpdate{Received: freePushes}, now+30*ms); w.IsOpen(now + 30*ms) {
		t.Error("a small push joins a queue of small pushes")
	}
}

func TestOnAShortLinkManyUnawaitedAppendsWaitForTheReport(t *testing.T) {
	small, now := loadOf(100, Class{}), time.Second
	w := pinged(NewBudgets(unlimited, unlimited), 1, 8*ms)
	for range freePushes {
		w.OnAppend(false)
	}
	if w.OnSent(small, false, now); w.IsOpen(now + 7*ms) {
		t.Error("a second push follows within the round trip")
	}
	now += 8 * ms
	w.OnUpdate(protocol.StreamUpdate{Received: 2}, now)
	w.OnAppend(false)
	if w.OnSent(small, false, now); w.IsOpen(now) {
		t.Error("one quiet round trip ends the collecting")
	}
	if w.OnAppend(true); !w.IsOpen(now) || w.Pause(now) > 0 {
		t.Error("a write with acks=all waits for the report")
	}
}

func TestCollectingDoesNotHoldBackACopy(t *testing.T) {
	w := pinged(NewBudgets(unlimited, unlimited), 1, 8*ms)
	w.OnSent(loadOf(smallPushBytes, Class{IsCopy: true}), false, time.Second)
	for range freePushes {
		w.OnAppend(false)
	}
	if w.OnSent(loadOf(100, Class{}), false, time.Second); !w.IsOpen(time.Second) || w.Pause(time.Second) > 0 {
		t.Error("a small push makes the copy wait for its report")
	}
}

func TestPushesOfOrdinaryBatchesFollowEachOtherInAQueue(t *testing.T) {
	batch, now := loadOf(16<<10, Class{}), time.Second
	w := pinged(NewBudgets(unlimited, unlimited), 1, ms)
	w.OnSent(batch, false, now)
	now += 200 * ms // a retransmission
	w.OnUpdate(protocol.StreamUpdate{Received: 2}, now)
	for w.IsOpen(now) {
		w.OnSent(batch, false, now)
	}
	if len(w.inFlight) != 8 {
		t.Errorf("%d pushes are in flight, want 8", len(w.inFlight))
	}
}

func TestBudgetsAreSharedAndReturned(t *testing.T) {
	b, now := NewBudgets(300_000, 200_000), time.Second
	first, second, other := pinged(b, 1, 80*ms), pinged(b, 1, 80*ms), pinged(b, 2, 80*ms)
	load := loadOf(100_000, Class{})
	first.OnSent(load, false, now)
	second.OnSent(load, false, now)
	if first.IsOpen(now) || !other.IsOpen(now) {
		t.Error("the limit of one follower does not stop exactly its streams")
	}
	if other.OnSent(load, false, now); other.IsOpen(now) || !pinged(b, 1, ms).IsOpen(now) {
		t.Error("the total limit does not stop exactly the streams that have bytes in flight")
	}
	second.Close()
	if streams, bytes := b.Stats(); streams != 3 || bytes != 200_000 || !first.IsOpen(now) {
		t.Errorf("after a stream has closed, there are %d streams with %d bytes", streams, bytes)
	}
}

func TestACreditCoversWhatIsInFlight(t *testing.T) {
	throttled := Class{Flags: protocol.ThrottledBy(protocol.FollowerThrottle)}
	w := NewBudgets(unlimited, unlimited).NewWindow(1)
	w.OnSent(loadOf(300, throttled), false, 0)
	w.OnUpdate(protocol.StreamUpdate{Credits: [protocol.StreamThrottles]int64{protocol.FollowerThrottle: 1000}}, ms)
	for class, want := range map[Class]int64{throttled: 500, {Flags: protocol.ThrottledBy(protocol.BalancerThrottle)}: 0} {
		if got := w.Limits().Allowance(class, loadOf(200, throttled)); got != want {
			t.Errorf("the allowance of %+v is %d, want %d", class, got, want)
		}
	}
}

func TestTinyPushesWaitForEachOtherOnlyIfEachCostsTheFollowerTime(t *testing.T) {
	for name, c := range map[string]struct {
		took     []time.Duration // by four pushes that are 4 ms apart
		wantOpen bool
	}{
		"a long route":    {[]time.Duration{80 * ms, 80 * ms, 80 * ms, 80 * ms}, true},
		"a longer route":  {[]time.Duration{80 * ms, 80 * ms, 120 * ms, 120 * ms}, true},
		"a lost packet":   {[]time.Duration{80 * ms, 160 * ms, 156 * ms, 152 * ms}, true},
		"a slow follower": {[]time.Duration{80 * ms, 96 * ms, 112 * ms, 128 * ms}, false},
	} {
		w := NewBudgets(unlimited, unlimited).NewWindow(1)
		for i := range c.took {
			w.OnSent(loadOf(100, Class{}), false, time.Duration(i)*4*ms)
		}
		var now time.Duration
		for i, took := range c.took {
			now = time.Duration(i)*4*ms + took
			w.OnUpdate(protocol.StreamUpdate{Received: uint64(i + 1)}, now)
		}
		w.OnSent(loadOf(100, Class{}), false, now)
		if w.IsOpen(now) != c.wantOpen || !w.IsOpen(now+time.Second) {
			t.Errorf("%s: open is %t, and %t a second later", name, w.IsOpen(now), w.IsOpen(now+time.Second))
		}
	}
}

func TestACopyTakesASlowLinkForOnlyASecondAtATime(t *testing.T) {
	for rate, want := range map[int]int64{50_000: minCopySize, 300_000: 300_000, 100 * mib: mib} {
		l := newLink(rate, 0)
		l.run(time.Minute)
		l.OnUpdate(protocol.StreamUpdate{Received: l.pushes}, l.busyUntil)
		if got := min(l.Limits().Allowance(Class{IsCopy: true}, Load{}), mib); got < want*9/10 || got > want*11/10 {
			t.Errorf("at %d bytes a second, a push may copy %d bytes, want %d", rate, got, want)
		}
	}
}
