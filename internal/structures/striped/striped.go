// Package striped spreads a counter or a read lock over several cache lines, so that the cores of a large
// server do not all write to one. ARCHITECTURE.md gives the reasons.
//
// Called on the data path, from any goroutine.
//
// Never lets the choice of a stripe change a result, because that choice is not deterministic.
package striped

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// Max is the largest number of stripes.
const Max = 64

// count is the number of stripes that this process uses.
var count = uint32(min(2*runtime.GOMAXPROCS(0), Max))

// Padding keeps the fields before it and after it in different cache lines.
type Padding [64]byte

// A sync.Pool has a slot for each of Go's processors, so a token mostly stays with one core.
var (
	lastToken atomic.Uint32
	tokens    = sync.Pool{New: func() any { return new(lastToken.Add(1) % count) }}
)

// Count returns the number of stripes.
func Count() int { return int(count) }

// Index returns the stripe of the calling core, which is below Count. Another core may have the same one.
func Index() int {
	token := tokens.Get().(*uint32)
	i := *token
	tokens.Put(token)
	return int(i)
}

// leaveStripe gives the calling core another stripe.
func leaveStripe() {
	token := tokens.Get().(*uint32)
	*token = lastToken.Add(1) % count
	tokens.Put(token)
}

// Counter is a sum that many cores add to. It takes one word until two additions collide. The zero value
// is 0.
type Counter struct {
	base  atomic.Int64
	cells atomic.Pointer[[]cell]
}

type cell struct {
	atomic.Int64
	_ Padding
}

// Add adds n.
func (c *Counter) Add(n int64) {
	if c.cells.Load() == nil {
		if TryAdd(&c.base, n) {
			return
		}
		c.cells.CompareAndSwap(nil, new(make([]cell, count)))
	}
	if own := &(*c.cells.Load())[Index()]; !TryAdd(&own.Int64, n) {
		own.Add(n)
		leaveStripe()
	}
}

// TryAdd adds n, unless another core changes v at the same moment.
func TryAdd(v *atomic.Int64, n int64) bool {
	old := v.Load()
	return v.CompareAndSwap(old, old+n)
}

// Load returns the sum. It includes every addition that has returned.
func (c *Counter) Load() int64 {
	sum := c.base.Load()
	if cells := c.cells.Load(); cells != nil {
		for i := range *cells {
			sum += (*cells)[i].Load()
		}
	}
	return sum
}

// RWMutex is a sync.RWMutex for data that every request reads and that rarely changes. A reader locks one
// stripe, and a writer all of them.
type RWMutex struct {
	stripes [Max]struct {
		sync.RWMutex
		_ Padding
	}
}

// RLock locks for reading, and returns the lock on which the caller must call RUnlock.
func (m *RWMutex) RLock() *sync.RWMutex {
	stripe := &m.stripes[Index()].RWMutex
	stripe.RLock()
	return stripe
}

// Lock locks for writing.
func (m *RWMutex) Lock() {
	for i := range count {
		m.stripes[i].Lock()
	}
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() {
	for i := range count {
		m.stripes[i].Unlock()
	}
}
