package admission

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// freeBufferBytes is the kernel memory that each direction of a connection may use without a
	// charge. Linux gives a socket 200 KiB for Kafka's default of 100 KiB.
	freeBufferBytes = 256 << 10
	// fitBytes is how much a direction moves between two measurements. The kernel enlarges a
	// buffer only in proportion to the bytes that pass through it.
	fitBytes          = 64 << 10
	rebalanceInterval = time.Second
)

// socketBuffers bounds the kernel memory of the sockets whose buffers the kernel sizes. A buffer
// grows freely while the budget has room. Once one is held back, rebalance takes memory from the
// idle buffers and then from the largest.
type socketBuffers struct {
	limit       int64
	used        atomic.Int64
	share       atomic.Int64 // the most that one buffer may be charged
	limitations atomic.Int64 // how often a buffer began to be held back
	rebalancing atomic.Bool

	mu      sync.Mutex // taken after socketBuffer.mu, and not on the data path
	members map[*socketBuffer]struct{}
}

// socketBuffer is the charge for one direction of a connection.
type socketBuffer struct {
	conn      env.Controls
	direction env.Direction
	moved     atomic.Int64 // bytes since the last measurement

	mu      sync.Mutex
	charged int64
	member  bool
	active  bool // it has been measured since the last rebalance
	limited bool
	closed  bool
}

// add counts bytes that have passed through a buffer, and measures it when that is due.
func (s *socketBuffers) add(b *socketBuffer, bytes int) {
	if b.moved.Add(int64(bytes)) < fitBytes {
		return
	}
	b.moved.Store(0)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active = true
	if s.fit(b); b.limited && s.rebalancing.CompareAndSwap(false, true) {
		time.AfterFunc(rebalanceInterval, s.rebalance)
	}
}

// fit keeps a buffer within what the budget has left for it, and updates its charge. b.mu is held.
func (s *socketBuffers) fit(b *socketBuffer) {
	if b.closed {
		return
	}
	var allowed int64
	if b.active {
		allowed = max(min(s.share.Load(), b.charged+s.limit-s.used.Load()), 0)
	}
	bytes, limited := b.conn.FitBuffer(b.direction, freeBufferBytes+allowed)
	if limited && !b.limited {
		s.limitations.Add(1)
	}
	b.limited = limited
	if charge := max(bytes-freeBufferBytes, 0); charge != b.charged {
		s.used.Add(charge - b.charged)
		b.charged = charge
	}
	if b.charged > 0 && !b.member {
		b.member = true
		s.mu.Lock()
		s.members[b] = struct{}{}
		s.mu.Unlock()
	}
}

// rebalance runs while the budget holds buffers back. It halves the largest buffers until a quarter
// of the budget is free, and lets them grow again when half is free.
func (s *socketBuffers) rebalance() {
	s.mu.Lock()
	members := slices.Collect(maps.Keys(s.members))
	s.mu.Unlock()
	var largest int64
	for _, b := range members {
		b.mu.Lock()
		if b.charged > 0 {
			s.fit(b)
		}
		if b.active {
			largest = max(largest, b.charged)
		}
		b.active = false
		b.mu.Unlock()
	}
	share := s.share.Load()
	switch used := s.used.Load(); {
	case used > s.limit/4*3:
		share = largest / 2
	case used <= s.limit/2:
		share += min(max(share, fitBytes), s.limit-share)
	}
	if s.share.Store(share); share < s.limit {
		time.AfterFunc(rebalanceInterval, s.rebalance)
	} else {
		s.rebalancing.Store(false)
	}
}

// remove releases the charge of a closed connection.
func (s *socketBuffers) remove(b *socketBuffer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s.used.Add(-b.charged)
	b.charged, b.closed = 0, true
	if b.member {
		s.mu.Lock()
		delete(s.members, b)
		s.mu.Unlock()
	}
}
