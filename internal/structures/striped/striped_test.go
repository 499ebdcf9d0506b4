package striped

import (
	"sync"
	"testing"
)

func TestACounterLosesNoAddition(t *testing.T) {
	const adders, additions = 8, 20_000
	for _, hasCollided := range []bool{false, true} {
		var c Counter
		if c.Add(5); hasCollided {
			c.cells.Store(new(make([]cell, count)))
		}
		var all sync.WaitGroup
		for range adders {
			all.Go(func() {
				for range additions {
					c.Add(3)
				}
			})
		}
		if all.Wait(); c.Load() != 5+3*adders*additions {
			t.Errorf("the sum is %d, want %d", c.Load(), 5+3*adders*additions)
		}
	}
}

func TestAWriterExcludesTheReadersOfEveryStripe(t *testing.T) {
	var m RWMutex
	for range 2 * count {
		leaveStripe()
		stripe := m.RLock()
		stripe.RUnlock()
		m.Lock()
		if stripe.TryRLock() {
			t.Fatal("a reader has got in beside a writer")
		}
		m.Unlock()
	}
}
