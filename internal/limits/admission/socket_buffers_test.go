package admission

import (
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// growingConn has a receive buffer that takes all it is allowed, up to what its link needs.
type growingConn struct {
	idleConn
	needs int64
	size  atomic.Int64 // a timer sets it too
}

func (c *growingConn) FitBuffer(_ env.Direction, allowed int64) (int64, bool) {
	size := min(c.needs, allowed)
	c.size.Store(size)
	return size, size < c.needs
}

// In virtual time, with a budget of 16 MiB.
func TestSocketBuffersShareTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 16 << 20
		g := testGate(math.MaxInt32, 1<<20)
		g.c.rate.at = now()
		var conns []*growingConn
		var accounts []*Account
		for range 8 {
			c := &growingConn{needs: 8 << 20}
			conns, accounts = append(conns, c), append(accounts, g.Admit("127.0.0.1:1", c).(*Account))
		}
		// run keeps the connections from first to last busy.
		run := func(first, last, seconds int) {
			for range 2 * seconds {
				for _, a := range accounts[first : last+1] {
					a.Received(fitBytes)
					if used := g.memory.sockets.used.Load(); used > budget {
						t.Fatalf("the buffers are charged %d bytes, want at most %d", used, budget)
					}
				}
				time.Sleep(rebalanceInterval/2 + time.Millisecond)
				synctest.Wait()
			}
		}
		run(0, 1, 1)
		if conns[1].size.Load() != conns[1].needs {
			t.Errorf("within the budget a buffer has %d bytes, want %d", conns[1].size.Load(), conns[1].needs)
		}
		run(0, 7, 10)
		for i, c := range conns {
			if c.size.Load() < budget/16 {
				t.Errorf("busy connection %d of 8 has %d bytes, want at least half of an even share", i, c.size.Load())
			}
		}
		run(7, 7, 10)
		if conns[0].size.Load() != freeBufferBytes || conns[7].size.Load() != conns[7].needs {
			t.Errorf("an idle connection has %d bytes and the only busy one %d", conns[0].size.Load(), conns[7].size.Load())
		}
		for _, a := range accounts {
			a.Close()
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if s := &g.memory.sockets; s.used.Load() != 0 || len(s.members) != 0 || s.rebalancing.Load() {
			t.Errorf("without connections: %d bytes, %d members, rebalancing %t", s.used.Load(), len(s.members), s.rebalancing.Load())
		}
	})
}
