package real

import (
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
)

// A goroutine in a system call holds a thread, and Go ends a process that cannot get another one. A call on a
// file of a log directory therefore takes a slot first, and a stalled disk holds no more threads than it has slots.

// minSlots is the number of slots of each kind, unless the machine has more cores.
const minSlots = 64

// disk has the slots of one directory. Each kind of call has its own, because the kinds stall separately: a
// frozen file system still reads, and slow fsyncs do not delay writes to the page cache.
type disk struct {
	reads, writes, syncs, removals slots
	lookups                        slots // opening an existing file, stat, statfs and listing

	// reads is for the node's own reads. read_slots.go says which reads take the following instead.
	cachedReads, consumerReads, yieldingReads slots
	// contendedAt is when an urgent read last had to share the disk with many consumers, or 0.
	contendedAt atomic.Int64
	// canProbe is set if isCached works on the file system. The first file that is opened decides.
	canProbe atomic.Bool
	// writesBlockReads is set, at the same time, if the file system locks a whole file for each write.
	writesBlockReads atomic.Bool
	identify         sync.Once
}

// unlimited is the disk of all other paths.
var unlimited disk

// slots is a semaphore that serves its waiters in order. A nil value has no limit.
type slots chan struct{}

// take waits for a slot. It returns s, for use as defer s.take().release().
func (s slots) take() slots {
	if s != nil {
		s <- struct{}{}
	}
	return s
}

// takeUnless waits for a slot, and returns false if canceled is closed first.
func (s slots) takeUnless(canceled <-chan struct{}) bool {
	if s == nil {
		return true
	}
	select {
	case s <- struct{}{}:
		return true
	case <-canceled:
		return false
	}
}

// tryTake takes a slot if one is free.
func (s slots) tryTake() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return s == nil
	}
}

func (s slots) release() {
	if s != nil {
		<-s
	}
}

// disks holds the directories of LimitCalls.
type disks struct {
	mu    sync.RWMutex
	byDir map[string]*disk
}

// LimitCalls implements env.DiskLimiter.
func (e *Env) LimitCalls(dir string) {
	n := max(minSlots, runtime.GOMAXPROCS(0))
	e.disks.mu.Lock()
	defer e.disks.mu.Unlock()
	if e.disks.byDir == nil {
		e.disks.byDir = map[string]*disk{}
	}
	e.disks.byDir[filepath.Clean(dir)] = &disk{
		reads: make(slots, n), writes: make(slots, n), syncs: make(slots, n), removals: make(slots, n), lookups: make(slots, n),
		cachedReads: make(slots, n), consumerReads: make(slots, n), yieldingReads: make(slots, yieldingSlots),
	}
}

// of returns the disk of the innermost directory that contains path.
func (d *disks) of(path string) *disk {
	if d == nil {
		return &unlimited
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	for d.byDir[path] == nil {
		parent := filepath.Dir(path)
		if parent == path {
			return &unlimited
		}
		path = parent
	}
	return d.byDir[path]
}
