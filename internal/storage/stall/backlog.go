package stall

import (
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/structures/striped"
)

// A request that waits for a disk blocks the goroutine of its connection, which then cannot notice that the client has
// gone. Clients that time out and reconnect would use up the node's connections and memory. So only a bounded number
// of requests wait for one log directory, and the others get a response that makes the client ask again.
const (
	// MaxReads is the number of running reads at which a directory lets no more consumers queue.
	MaxReads = 256
	// MaxSearches is the same for searches by time. A replay can keep MaxReads running for hours.
	MaxSearches = MaxReads * 3 / 2
	// MaxCachedReads is the same for reads of the page cache. They pile up only if opening a file or writing an index hangs too.
	MaxCachedReads = 2 * MaxReads
	// MaxAppends is the same for appends. It applies only while one has been stuck for Hung.
	MaxAppends = 1024
	// Hung is how long an append must be stuck before its log directory counts as hung.
	Hung = 4 * time.Second
)

// backlog is the part of a Meter that bounds the waiting requests.
type backlog struct {
	isHung atomic.Bool // as of the last tick
	_      striped.Padding
	reads  atomic.Int32
	// isWatched is set while a timer for checkReads runs, and hasRefused if a read was refused since it last fired.
	isWatched, hasRefused atomic.Bool
}

// BeginRead counts a read that may wait for the disk.
func (m *Meter) BeginRead() {
	if m != nil {
		m.backlog.reads.Add(1)
	}
}

// EndRead counts the end of a read.
func (m *Meter) EndRead() {
	if m != nil {
		m.backlog.reads.Add(-1)
	}
}

// AdmitsRead reports whether a client's read may begin.
func (m *Meter) AdmitsRead() bool {
	if m == nil || m.backlog.reads.Load() < MaxReads {
		return true
	}
	m.backlog.hasRefused.Store(true)
	wasWatched := m.backlog.isWatched.Swap(true)
	if !wasWatched {
		m.monitor.env.AfterFunc(Noticeable, m.checkReads)
	}
	return false
}

// AdmitsSearch reports whether a client's search by time may begin.
func (m *Meter) AdmitsSearch() bool { return m.AdmitsRead() || m.backlog.reads.Load() < MaxSearches }

// AdmitsCachedRead reports whether a client's read of the page cache may begin.
func (m *Meter) AdmitsCachedRead() bool { return m == nil || m.backlog.reads.Load() < MaxCachedReads }

// OnReadBacklog sets the function that learns when a directory refuses reads, and when that has ended. It runs on a
// timer's goroutine, may get the same values again, and must not block.
func (m *Monitor) OnReadBacklog(listener func(directory string, isFull bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onReadBacklog = listener
}

// checkReads reports the state of the backlog, and repeats until no read has been refused for Hung.
func (m *Meter) checkReads() {
	m.monitor.mu.Lock()
	listener, closed := m.monitor.onReadBacklog, m.monitor.closed
	m.monitor.mu.Unlock()
	if listener == nil || closed {
		return
	}
	hasRefused := m.backlog.hasRefused.Swap(false)
	isFull := hasRefused || m.backlog.reads.Load() >= MaxReads
	listener(m.directory, isFull)
	if isFull {
		m.monitor.env.AfterFunc(Hung, m.checkReads)
	} else {
		m.backlog.isWatched.Store(false)
	}
}

// AdmitsAppend reports whether a producer's append may begin.
func (m *Meter) AdmitsAppend() bool {
	if m == nil || !m.backlog.isHung.Load() {
		return true
	}
	var running int32
	for i := range striped.Count() {
		running += m.stripes[i].running[0].Load() + m.stripes[i].running[1].Load()
	}
	return running < MaxAppends
}
