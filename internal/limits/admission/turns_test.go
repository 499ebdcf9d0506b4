package admission

import (
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	responseLimit = 1 << 20 // of testGate
	largeBytes    = responseLimit / 8
)

// reader is a connection whose client asks for large responses.
type reader struct {
	idleConn
	*Account
	aborted atomic.Bool
}

func (r *reader) Abort(error) {
	if !r.aborted.Swap(true) {
		r.Close()
	}
}

func turnGate() *Gate {
	g := testGate(math.MaxInt32, 1<<20)
	g.c.rate.at = now()
	return g
}

func newReader(g *Gate) *reader {
	r := &reader{}
	r.Account = g.Admit("127.0.0.1:1", r).(*Account)
	return r
}

const never = time.Duration(math.MaxInt64)

// ask builds a response in 1 ms, of which the client reads an eighth in each interval. It returns how long
// the request waited for its turn.
func (r *reader) ask(bytes int64, interval time.Duration) (waited time.Duration) {
	began := time.Now()
	turn := r.AwaitTurn(bytes)
	waited = time.Since(began)
	if turn == nil {
		return waited
	}
	time.Sleep(time.Millisecond)
	r.Queued(bytes)
	turn.Resize(bytes)
	for range 8 {
		select {
		case <-r.closed:
		case <-time.After(min(interval, time.Hour)):
			r.out.add(int(bytes / 8))
		}
	}
	r.Written(bytes)
	turn.End()
	return waited
}

func expectIdle(t *testing.T, g *Gate) {
	t.Helper()
	time.Sleep(time.Second) // for the last sweep
	synctest.Wait()
	if q := &g.memory.turns; q.held != 0 || len(q.waiting) > 0 {
		t.Errorf("%d bytes are held, and %d requests wait", q.held, len(q.waiting))
	}
}

func TestACrowdThatReadsIsServedWithinTheLimit(t *testing.T) {
	for _, c := range []struct {
		name       string
		bytes, max int64
		interval   time.Duration
	}{
		{"fast", largeBytes, responseLimit + largeBytes, time.Millisecond},
		{"slow", largeBytes, responseLimit + largeBytes, 500 * time.Millisecond},
		{"32 KiB in just under 10 s", 8 * progressBytes, responseLimit + 8*progressBytes, 9900 * time.Millisecond},
		{"each above the limit", 3 * responseLimit, 3 * responseLimit, 500 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := turnGate()
			var crowd sync.WaitGroup
			var left atomic.Int32
			for range 200 {
				left.Add(1)
				crowd.Go(func() {
					newReader(g).ask(c.bytes, c.interval)
					left.Add(-1)
				})
			}
			var peak int64
			for ; left.Load() > 0; time.Sleep(c.interval) {
				peak = max(peak, g.memory.responses.Load())
			}
			crowd.Wait()
			if evicted := g.memory.evicted.Load(); evicted > 0 || peak > c.max || peak < responseLimit/2 {
				t.Errorf("%s: %d clients were closed, and %d bytes were unsent at once", c.name, evicted, peak)
			}
			expectIdle(t, g)
		})
	}
}

func TestTurnsBeginInOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		first := newReader(g).AwaitTurn(responseLimit)
		var order []int
		var leaver *reader
		for i := range 6 {
			r := newReader(g)
			if i == 2 {
				leaver = r
			}
			go func() {
				if turn := r.AwaitTurn(responseLimit); turn != nil {
					order = append(order, i)
					turn.End()
				}
			}()
			synctest.Wait()
		}
		leaver.Abort(nil)
		synctest.Wait()
		first.End()
		expectIdle(t, g)
		if want := []int{0, 1, 3, 4, 5}; !slices.Equal(order, want) {
			t.Errorf("the turns went to %v, want %v", order, want)
		}
	})
}

// On a busy node, each holder waits for a core. As many must do that at once as the bytes allow.
func TestSlowHandlersWaitSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, handlerTime = 60, 100 * time.Millisecond
		g, began := turnGate(), time.Now()
		var crowd sync.WaitGroup
		for range clients {
			crowd.Go(func() {
				turn := newReader(g).AwaitTurn(LargeResponse)
				time.Sleep(handlerTime)
				turn.End()
			})
		}
		crowd.Wait()
		const atOnce = responseLimit/(buildFactor*LargeResponse) + 1
		if took := time.Since(began); took != clients/atOnce*handlerTime {
			t.Errorf("%d clients took %v, with room for %d at once", clients, took, atOnce)
		}
		expectIdle(t, g)
	})
}

// Go runs a goroutine that another has just woken before all others, and so before the quorum's.
func TestAGrantedTurnLetsOthersRunFirst(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const rounds = 200
		g, othersFirst := turnGate(), 0
		for range rounds {
			var otherHasRun atomic.Bool
			holder := newReader(g).AwaitTurn(responseLimit)
			go func() {
				defer newReader(g).AwaitTurn(responseLimit).End()
				if otherHasRun.Load() {
					othersFirst++
				}
			}()
			synctest.Wait()
			go otherHasRun.Store(true)
			holder.End()
			synctest.Wait()
		}
		if othersFirst < rounds*3/4 { // the scheduler makes an exception in every 61st step
			t.Errorf("another goroutine ran first in %d of %d rounds", othersFirst, rounds)
		}
		expectIdle(t, g)
	})
}

func TestClientsThatNeverReadDelayOthersOnlyForAWhile(t *testing.T) {
	const round = readerStallTime + 2*sweepInterval // closes at least half of the limit
	for _, c := range []struct {
		silent      int
		after, wait time.Duration
	}{
		{0, 0, 0},
		{8, 10 * time.Millisecond, 0}, // they fill the limit
		{9, 10 * time.Millisecond, round},
		{40, 10 * time.Millisecond, 10 * round},
		{40, 10 * round, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := turnGate()
			var crowd sync.WaitGroup
			var silent []*reader
			for range c.silent {
				r := newReader(g)
				silent = append(silent, r)
				crowd.Go(func() { r.ask(largeBytes, never) })
			}
			time.Sleep(c.after)
			honest := newReader(g)
			if waited := honest.ask(largeBytes, time.Millisecond); waited > c.wait || honest.aborted.Load() {
				t.Errorf("%v after %d clients that never read, a request waited %v; closed: %v", c.after, c.silent, waited, honest.aborted.Load())
			}
			for _, r := range silent {
				r.Abort(nil)
			}
			crowd.Wait()
			expectIdle(t, g)
		})
	}
}

func TestOtherResponsesLeaveRoomForTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		for range 100 {
			newReader(g).Queued(progressBytes)
		}
		if waited := newReader(g).ask(largeBytes, 0); waited != 0 {
			t.Errorf("the only large request waited %v", waited)
		}
		expectIdle(t, g)
	})
}

func TestStalledReadersLeaveRoomForShareFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		var stalled []*reader
		var clients sync.WaitGroup
		for range 16 { // twice the limit
			r := newReader(g)
			stalled = append(stalled, r)
			clients.Go(func() { r.ask(largeBytes, never) })
		}
		time.Sleep(time.Minute)
		if closed := g.memory.evicted.Load(); closed < 8 || closed > 9 {
			t.Errorf("%d of 16 readers were closed, although 8 fit", closed)
		}
		if room := newReader(g).ResponseRoom(); room < responseLimit/4 {
			t.Errorf("the others leave room for %d bytes", room)
		}
		for _, r := range stalled {
			r.Abort(nil)
		}
		clients.Wait()
		expectIdle(t, g)
	})
}
