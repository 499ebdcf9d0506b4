package admission

import (
	"math"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Account is what one connection holds. It implements env.Ticket. The methods that server calls
// accept a nil Account, which has no limits.
type Account struct {
	gate   *Gate
	m      *Memory
	ip     netip.Addr
	conn   env.Controls
	closed chan struct{}

	used     atomic.Int64         // time of the last request
	unsent   atomic.Int64         // bytes of responses
	body     atomic.Pointer[body] // the shared part of those responses, or nil
	in, out  progress
	isUnread atomic.Bool     // the account is in Memory.unread, or has ended
	buffers  [2]socketBuffer // by env.Direction

	// Of the connection's reader.
	proven   bool // a request has arrived whole
	reserved bool // Reserve was called for the next request
	listed   bool // the account is in Memory.receiving, or has ended

	mu         sync.Mutex // taken after Memory.mu
	frameLane  lane
	frameBytes int64 // reserved for the frame that is arriving
	ended      bool  // set under both locks
}

// progress notes when a direction of a connection last moved progressBytes.
type progress struct{ bytes, at atomic.Int64 }

func (p *progress) add(n int) {
	if p.bytes.Add(int64(n)) >= progressBytes {
		p.restart()
	}
}

func (p *progress) restart() {
	p.bytes.Store(0)
	p.at.Store(int64(now()))
}

func (p *progress) last() time.Duration { return time.Duration(p.at.Load()) }

func newAccount(g *Gate, ip netip.Addr, conn env.Controls) *Account {
	a := &Account{gate: g, m: g.memory, ip: ip, conn: conn, closed: make(chan struct{})}
	a.used.Store(int64(now()))
	for d := range a.buffers {
		a.buffers[d].conn, a.buffers[d].direction = conn, env.Direction(d)
	}
	return a
}

// AccountOf returns the account of an accepted connection, or nil.
func AccountOf(c env.Conn) *Account {
	var a *Account
	if s, ok := c.(env.Socket); ok {
		a, _ = s.Ticket().(*Account)
	}
	return a
}

// Received implements env.Ticket.
func (a *Account) Received(n int) {
	a.in.add(n)
	a.m.sockets.add(&a.buffers[env.Receive], n)
}

// Sent implements env.Ticket.
func (a *Account) Sent(n int) {
	a.out.add(n)
	a.m.sockets.add(&a.buffers[env.Send], n)
}

// Reserve implements env.Ticket.
func (a *Account) Reserve(size int, apiKey int16) bool {
	l := otherFrames
	switch {
	case size > ordinaryFrame:
		l = largeFrames
	case apiKey == protocol.KeyMetadata:
		l = metadataFrames
	case apiKey == protocol.KeyProduce:
		l = produceFrames
	}
	if !a.m.acquire(a, l, int64(size)) {
		return false
	}
	a.in.restart()
	if !a.listed {
		a.m.mu.Lock()
		if a.listed = true; !a.ended {
			a.m.receiving[a] = struct{}{}
		}
		a.m.mu.Unlock()
	}
	a.mu.Lock()
	ended := a.ended
	a.reserved, a.frameLane, a.frameBytes = true, l, int64(size)
	a.mu.Unlock()
	if ended {
		a.m.refund(a.takeFrame())
	}
	return !ended
}

// takeFrame ends the reservation of the arriving frame without releasing it.
func (a *Account) takeFrame() (l lane, bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	bytes, a.frameBytes = a.frameBytes, 0
	return a.frameLane, bytes
}

// Close implements env.Ticket. Requests in progress stay charged until they end.
func (a *Account) Close() {
	close(a.closed)
	a.m.mu.Lock()
	a.mu.Lock()
	a.ended = true
	a.mu.Unlock()
	delete(a.m.receiving, a)
	delete(a.m.unread, a)
	a.m.mu.Unlock()
	a.m.refund(a.takeFrame())
	a.m.sockets.remove(&a.buffers[env.Receive])
	a.m.sockets.remove(&a.buffers[env.Send])
	a.gate.c.remove(a)
}

// await blocks the connection's reader until done is closed. It returns false if the connection closed first.
func (a *Account) await(done <-chan struct{}) bool {
	a.conn.Flush()
	select {
	case <-done:
		return true
	case <-a.closed:
		return false
	}
}

// Short reports whether the connection should have only one request in progress: its client is
// behind with reading, or the node's memory is short.
func (a *Account) Short() bool {
	return a != nil && (a.unsent.Load() > 2*progressBytes ||
		a.m.requests.Load() >= a.m.limits.Requests || a.m.responses.Load() >= a.m.limits.Responses/2)
}

// ResponseRoom returns how large a response should be at most, if its size is a choice. Stalled readers are closed
// only above the limit, so the room reaches a quarter beyond it, where they cannot take it for long.
func (a *Account) ResponseRoom() int64 {
	if a == nil {
		return math.MaxInt64
	}
	limit := a.m.limits.Responses
	return min(limit, math.MaxInt64/2) + limit/4 - a.m.responses.Load()
}

// Queued charges a response until Written. Above the limit, stalled readers are closed; above twice
// the limit, the slowest readers are closed at once.
func (a *Account) Queued(bytes int64) {
	if a != nil {
		a.queue(bytes, a.m.responses.Add(bytes))
	}
}

// queue adds to the connection's unsent bytes. total is the memory of all responses, including this one.
func (a *Account) queue(bytes, total int64) {
	m, own := a.m, a.unsent.Add(bytes)
	if own <= progressBytes {
		return
	}
	if own-bytes <= progressBytes {
		a.out.restart()
	}
	if total <= m.limits.Responses && a.isUnread.Load() {
		return
	}
	var slowest []*Account
	m.mu.Lock()
	if a.isUnread.Store(true); !a.ended {
		m.unread[a] = struct{}{}
	}
	if total > m.limits.Responses {
		m.scheduleSweep()
	}
	if total/2 > m.limits.Responses {
		slowest = m.stalledReaders(m.limits.Responses*3/2, 0)
	}
	m.mu.Unlock()
	m.evict(slowest, ErrUnreadResponses)
}

// Written releases what Queued charged, when the response was written or dropped.
func (a *Account) Written(bytes int64) {
	if a != nil {
		a.m.responses.Add(-bytes)
		a.unsent.Add(-bytes)
	}
}
