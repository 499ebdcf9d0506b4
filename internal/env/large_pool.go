package env

import (
	"runtime"
	"sync"
)

// firstLargeClass is the size class of 80 KiB, the smallest that largePool holds. Each read of a socket takes a
// buffer of 64 KiB, and must not pass a lock of the whole process for it.
const firstLargeClass = 4*7 + 1

// largePool holds free large buffers. A sync.Pool would lose them at every GC cycle. Allocating
// them again would trigger more cycles, and would cost as much as filling them with data. largePool
// drops only the buffers that stayed unused for a whole cycle.
type largePool struct {
	mu   sync.Mutex
	free [numClasses][]*Buffer // by size class; the most recently used buffers are at the end
	// idle is the lowest length of each free list since the last GC cycle. That many buffers, at the
	// start of the list, have not been used since then.
	idle       [numClasses]int
	watchingGC bool
}

// get returns a free buffer of the size class or of the next three classes, which are less than
// twice as large. It returns nil if there is none.
func (p *largePool) get(class int) *Buffer {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := class; c < min(class+4, numClasses); c++ {
		if n := len(p.free[c]) - 1; n >= 0 {
			b := p.free[c][n]
			p.free[c][n] = nil
			p.free[c], p.idle[c] = p.free[c][:n], min(p.idle[c], n)
			return b
		}
	}
	return nil
}

func (p *largePool) put(b *Buffer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free[b.class] = append(p.free[b.class], b)
	if !p.watchingGC {
		p.watchingGC = true
		p.trimAfterGC()
	}
}

// trimAfterGC arranges for trim to run after the next GC cycle. It attaches trim as the cleanup of
// an object that is unreachable at once, so the next cycle collects that object.
func (p *largePool) trimAfterGC() {
	type sentinel struct{ _ [16]byte }
	runtime.AddCleanup(new(sentinel), (*largePool).trim, p)
}

// trim drops the buffers that were unused during the last GC cycle.
func (p *largePool) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c, free := range p.free {
		kept := len(free) - p.idle[c]
		copy(free, free[p.idle[c]:])
		clear(free[kept:])
		p.free[c], p.idle[c] = free[:kept], kept
	}
	p.trimAfterGC()
}
