package env

import (
	"runtime"
	"sync"
)

// firstLargeClass is the size class of 64 KiB, the smallest that largePool holds.
const firstLargeClass = 4 * 7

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
func (s *largePool) get(class int) *Buffer {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := class; c < min(class+4, numClasses); c++ {
		if n := len(s.free[c]) - 1; n >= 0 {
			b := s.free[c][n]
			s.free[c][n] = nil
			s.free[c], s.idle[c] = s.free[c][:n], min(s.idle[c], n)
			return b
		}
	}
	return nil
}

func (s *largePool) put(b *Buffer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free[b.class] = append(s.free[b.class], b)
	if !s.watchingGC {
		s.watchingGC = true
		s.trimAfterGC()
	}
}

// trimAfterGC arranges for trim to run after the next GC cycle. It attaches trim as the cleanup of
// an object that is unreachable at once, so the next cycle collects that object.
func (s *largePool) trimAfterGC() {
	type sentinel struct{ _ [16]byte }
	runtime.AddCleanup(new(sentinel), (*largePool).trim, s)
}

// trim drops the buffers that were unused during the last GC cycle.
func (s *largePool) trim() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, free := range s.free {
		kept := len(free) - s.idle[c]
		copy(free, free[s.idle[c]:])
		clear(free[kept:])
		s.free[c], s.idle[c] = free[:kept], kept
	}
	s.trimAfterGC()
}
