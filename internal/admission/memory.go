package admission

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// MemoryLimits are the settings of a Memory, in bytes.
type MemoryLimits struct {
	Requests, Parked, Responses, SocketBuffers int64
}

// lane is a class of request memory. Each lane may use 1/laneShare of the limit even when the others
// have used it up. A request takes lanes in ascending order, so waiting cannot deadlock, and a
// Produce that waits for followers cannot hold back their Fetch.
type lane int8

const (
	largeFrames lane = iota
	produceFrames
	otherFrames
	decodedProduce
	decodedOther
	decodedLarge
	smallRequests // never wait
	lanes

	laneShare = 8
)

const (
	// ordinaryFrame is twice the default max.request.size of producers.
	ordinaryFrame = 2 << 20
	// A connection is stalled if it has not moved progressBytes within stallTime.
	progressBytes = 32 << 10
	stallTime     = 2 * time.Second
	// largeStallTime replaces stallTime for a large frame that holds back only frames of its own size.
	largeStallTime = 30 * time.Second
	sweepInterval  = 250 * time.Millisecond
)

// The reasons for which Memory closes a connection.
var (
	ErrStalledRequest  = errors.New("the client stalled inside a request while others waited for queued.max.request.bytes")
	ErrUnreadResponses = errors.New("the client has unread responses, and ottla.queued.max.response.bytes is used up")
)

// Memory bounds the requests, responses and socket buffers of a set of connections.
type Memory struct {
	limits                      MemoryLimits
	requests, parked, responses atomic.Int64
	evicted                     atomic.Int64
	sockets                     socketBuffers

	mu        sync.Mutex
	used      [lanes]int64 // smallRequests is not counted here
	waiting   [lanes][]*waiter
	bySize    [lanes]bool // the next grant goes to the smallest waiter, not to the oldest
	receiving map[*Account]struct{}
	unread    map[*Account]struct{}
	sweeping  bool
}

// waiter is a connection that waits for request memory.
type waiter struct {
	bytes   int64
	proven  bool // the connection has completed a request before
	granted chan struct{}
}

// NewMemory returns a Memory with nothing charged.
func NewMemory(limits MemoryLimits) *Memory {
	m := &Memory{limits: limits, receiving: map[*Account]struct{}{}, unread: map[*Account]struct{}{}}
	m.sockets.limit, m.sockets.members = limits.SocketBuffers, map[*socketBuffer]struct{}{}
	m.sockets.share.Store(limits.SocketBuffers)
	return m
}

// Usage is a snapshot for metrics.
type Usage struct {
	RequestBytes, ParkedBytes, ResponseBytes int64
	Waiting, Evicted, Rejected               int64
	SocketBufferBytes, SocketBuffersLimited  int64
}

// AddUsage adds the current figures to u.
func (m *Memory) AddUsage(u *Usage) {
	u.RequestBytes += m.requests.Load()
	u.ParkedBytes += m.parked.Load()
	u.ResponseBytes += m.responses.Load()
	u.Evicted += m.evicted.Load()
	u.SocketBufferBytes += m.sockets.used.Load()
	u.SocketBuffersLimited += m.sockets.limitations.Load()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, list := range m.waiting {
		u.Waiting += int64(len(list))
	}
}

// hasRoom reports whether a lane takes another request. As in Kafka, the last one may overdraw the
// limit, so that no size starves. mu is held.
func (m *Memory) hasRoom(l lane) bool {
	return m.requests.Load() < m.limits.Requests || m.used[l] <= m.limits.Requests/laneShare
}

// charge adds bytes, which may be negative, to a lane. mu is held.
func (m *Memory) charge(l lane, bytes int64) {
	m.used[l] += bytes
	m.requests.Add(bytes)
}

// acquire blocks until bytes are charged to a lane; false if the connection closed first.
func (m *Memory) acquire(a *Account, l lane, bytes int64) bool {
	m.mu.Lock()
	if len(m.waiting[l]) == 0 && m.hasRoom(l) {
		m.charge(l, bytes)
		m.mu.Unlock()
		return true
	}
	w := &waiter{bytes, a.proven, make(chan struct{})}
	m.waiting[l] = append(m.waiting[l], w)
	m.scheduleSweep()
	m.mu.Unlock()
	a.conn.Flush()
	select {
	case <-w.granted:
		return true
	case <-a.closed:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.Index(m.waiting[l], w); i >= 0 {
		m.waiting[l] = slices.Delete(m.waiting[l], i, i+1)
	} else {
		m.charge(l, -bytes)
		m.grant()
	}
	return false
}

// release gives back what a request holds.
func (m *Memory) release(held *[lanes]int64) {
	m.requests.Add(-held[smallRequests])
	if held[smallRequests] = 0; *held == [lanes]int64{} {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for l, bytes := range held {
		if bytes != 0 {
			m.charge(lane(l), -bytes)
		}
	}
	clear(held[:])
	m.grant()
}

// grant wakes the waiters that there is room for. It alternates between the oldest, so that none
// starves, and the most promising, so that a queue of stalling connections delays others only
// briefly. mu is held.
func (m *Memory) grant() {
	for l := lanes - 1; l >= 0; l-- {
		for len(m.waiting[l]) > 0 && m.hasRoom(l) {
			next := 0
			if m.bySize[l] = !m.bySize[l]; m.bySize[l] {
				next = mostPromising(m.waiting[l])
			}
			w := m.waiting[l][next]
			m.waiting[l] = slices.Delete(m.waiting[l], next, next+1)
			m.charge(l, w.bytes)
			close(w.granted)
		}
	}
}

// mostPromising prefers connections that have completed a request, then small requests, then new ones.
func mostPromising(list []*waiter) (best int) {
	for i, w := range list {
		if b := list[best]; w.proven && !b.proven || w.proven == b.proven && w.bytes <= b.bytes {
			best = i
		}
	}
	return best
}

// scheduleSweep arms the timer that runs while memory is short. mu is held.
func (m *Memory) scheduleSweep() {
	if !m.sweeping {
		m.sweeping = true
		time.AfterFunc(sweepInterval, m.sweep)
	}
}

// sweep closes the stalled connections that hold memory which others need.
func (m *Memory) sweep() {
	m.mu.Lock()
	m.sweeping = false
	m.grant()
	senders, readers := m.stalledSenders(), m.stalledReaders(m.limits.Responses, stallTime)
	if m.responses.Load() > m.limits.Responses || slices.ContainsFunc(m.waiting[:], func(list []*waiter) bool { return len(list) > 0 }) {
		m.scheduleSweep()
	}
	m.mu.Unlock()
	m.evict(senders, ErrStalledRequest)
	m.evict(readers, ErrUnreadResponses)
}

func (m *Memory) evict(accounts []*Account, reason error) {
	for _, a := range accounts {
		m.evicted.Add(1)
		a.conn.Abort(reason)
	}
}

// stalledSenders lists the connections that stopped inside a frame of a lane with waiters. mu is held.
func (m *Memory) stalledSenders() (stalled []*Account) {
	for a := range m.receiving {
		waiting, patience := m.waiting[a.frameLane], stallTime
		if a.frameLane == largeFrames && !slices.ContainsFunc(waiting, func(w *waiter) bool { return 2*w.bytes <= a.frameBytes }) {
			patience = largeStallTime
		}
		if len(waiting) > 0 && now()-a.in.last() >= patience {
			stalled = append(stalled, a)
		}
	}
	return stalled
}

// stalledReaders picks connections to close until the responses of the others fit into target: those
// without progress for the longest time first, and none with progress within patience. mu is held.
func (m *Memory) stalledReaders(target int64, patience time.Duration) (stalled []*Account) {
	excess := -target
	for a := range m.unread {
		excess += a.unsent.Load()
	}
	if excess <= 0 {
		return nil
	}
	for _, a := range slices.SortedFunc(maps.Keys(m.unread), func(a, b *Account) int { return cmp.Compare(a.out.last(), b.out.last()) }) {
		unsent := a.unsent.Load()
		if excess <= 0 || now()-a.out.last() < patience || patience == 0 && unsent >= excess+target {
			break // a single response above the limit gets its chance to be read
		}
		if unsent > progressBytes {
			excess -= unsent
			stalled = append(stalled, a)
			delete(m.unread, a)
		}
	}
	return stalled
}
