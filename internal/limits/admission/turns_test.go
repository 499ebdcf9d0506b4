package admission

import (
	"math"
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
	g.memory.turns.maxBuilders = 2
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
	turn.Queued(bytes)
	turn.Handled()
	for range 8 {
		select {
		case <-r.closed:
		case <-time.After(min(interval, time.Hour)):
			r.out.add(int(bytes / 8))
		}
	}
	r.Written(bytes)
	turn.Written()
	return waited
}

func expectIdle(t *testing.T, g *Gate) {
	t.Helper()
	time.Sleep(time.Second) // for the last sweep
	if q := &g.memory.turns; q.reserved != 0 || q.unsent != 0 || len(q.builders)+len(q.waiting) > 0 || q.held != [ends]int64{} {
		t.Errorf("left over: %+v", q)
	}
}

func TestACrowdThatReadsIsServedWithinTheLimit(t *testing.T) {
	for _, c := range []struct {
		name       string
		bytes, max int64
		interval   time.Duration
	}{
		{"fast", largeBytes, responseLimit + largeBytes, time.Millisecond},
		{"slow", largeBytes, 2 * responseLimit, 500 * time.Millisecond},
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

func TestClientsThatNeverReadDoNotHoldUpOthers(t *testing.T) {
	for _, c := range []struct {
		silent      int
		after, wait time.Duration
	}{
		{0, 0, 0},
		{8, 10 * time.Millisecond, 0}, // they fill the limit
		{500, 10 * time.Millisecond, 3 * sweepInterval}, // and hundreds more are in line
		{500, 10 * time.Second, 3 * sweepInterval},
		{500, 10 * time.Minute, 0},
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

func TestHandlersThatHangDoNotStopTheTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		newReader(g).AwaitTurn(largeBytes)
		newReader(g).AwaitTurn(largeBytes)
		first, second := newReader(g).ask(largeBytes, 0), newReader(g).ask(largeBytes, 0)
		if first == 0 || first > 2*sweepInterval || second != 0 {
			t.Errorf("behind two handlers that hang, requests waited %v and %v", first, second)
		}
	})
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

func TestScoutsWaitOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Scouts
		a, began := newReader(turnGate()).Account, time.Now()
		for range scoutsPerAPI {
			s.Enter(a)
		}
		if s.Enter(a) || time.Since(began) != sweepInterval {
			t.Errorf("one scout too many got a slot, or waited %v", time.Since(began))
		}
		s.Leave()
		if !s.Enter(a) {
			t.Error("a free slot was not taken")
		}
	})
}

func TestFastReadersPassACrowdThatReadsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		var clients sync.WaitGroup
		for range 400 { // about two of them finish each second
			clients.Go(func() { newReader(g).ask(largeBytes, 500*time.Millisecond) })
		}
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			clients.Go(func() {
				if waited := newReader(g).ask(largeBytes, 0); waited > 4500*time.Millisecond { // one slow response
					t.Errorf("a fast reader waited %v", waited)
				}
			})
		}
		clients.Wait()
		expectIdle(t, g)
	})
}

func TestOnlyAsManyStalledReadersAreClosedAsOthersNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := turnGate()
		for range 8 { // they fill the limit
			newReader(g).Queued(largeBytes)
		}
		time.Sleep(2 * stallTime)
		newReader(g).AwaitTurn(0)
		newReader(g).AwaitTurn(0)
		go newReader(g).AwaitTurn(largeBytes) // waits behind those two builders
		time.Sleep(sweepInterval + time.Millisecond)
		if closed := g.memory.evicted.Load(); closed != 1 {
			t.Errorf("%d readers were closed for one request", closed)
		}
		time.Sleep(time.Second) // for its turn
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

func TestStalledReadersDoNotCostTheOldestRequestItsTurn(t *testing.T) {
	for _, e := range []end{oldest, newest} {
		synctest.Test(t, func(t *testing.T) {
			g := turnGate()
			stalled := (&Turn{m: g.memory, end: e}).split(responseLimit * 6 / 10)
			g.memory.responses.Add(stalled.bytes)
			var clients sync.WaitGroup
			for range 8 { // they keep both builders busy
				clients.Go(func() {
					for range 100 {
						if waited := newReader(g).ask(LargeResponse, 0); waited > 20*time.Millisecond {
							t.Errorf("a request waited %v", waited)
						}
					}
				})
			}
			clients.Wait()
			stalled.Written()
			expectIdle(t, g)
		})
	}
}
