package admission

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

// The clients of a crowd mostly get the same large response, apart from its first bytes. This file keeps one copy for
// all of them. It compares encoded responses, so a client gets exactly the bytes that were built for it.

const (
	// A response can share a body if they differ only in the first 1/headShare.
	headShare = 16
	// smallHead is a head that is not worth shortening.
	smallHead = 256
)

// body is an encoded response whose end several connections may send.
type body struct {
	buf   *env.Buffer
	turn  *Turn        // holds the body's bytes
	users atomic.Int64 // changes under bodies.mu
}

// bodies holds the newest body of each length.
type bodies struct {
	mu       sync.Mutex
	byLength map[int]*body
}

// Share takes over the buffer of a large response that was built in a turn. It returns the same bytes in two parts. The
// caller owns head, and charges it with Queued. The tail stays valid until Unshare. A connection shares one response at
// a time; for a further one, Share returns buf and no tail.
func (a *Account) Share(turn *Turn, buf *env.Buffer) (head *env.Buffer, tail []byte) {
	if len(buf.B) < LargeResponse || a.body.Load() != nil {
		return buf, nil
	}
	b, headBytes := a.m.joinBody(buf.B)
	if b == nil {
		buf.Retain()
		b = a.m.newBody(turn, buf)
	}
	defer buf.Release()
	if !a.body.CompareAndSwap(nil, b) {
		a.m.leaveBody(b)
		buf.Retain()
		return buf, nil
	}
	head = env.NewBuffer(headBytes)
	copy(head.B, buf.B)
	a.queue(b.turn.bytes, a.m.responses.Load())
	return head, b.buf.B[headBytes:]
}

// Unshare ends the use of the tail that Share has returned, when it was written or dropped.
func (a *Account) Unshare() {
	b := a.body.Swap(nil)
	a.unsent.Add(-b.turn.bytes)
	a.m.leaveBody(b)
}

// joinBody finds a body that ends like a response, and returns the length of the head in which they may differ.
func (m *Memory) joinBody(response []byte) (b *body, headBytes int) {
	m.bodies.mu.Lock()
	b = m.bodies.byLength[len(response)]
	if b != nil {
		b.users.Add(1)
	}
	m.bodies.mu.Unlock()
	if b == nil {
		return nil, 0
	}
	headBytes = len(response) / headShare
	if !bytes.Equal(response[headBytes:], b.buf.B[headBytes:]) {
		m.leaveBody(b)
		return nil, 0
	}
	for headBytes > smallHead && bytes.Equal(response[headBytes/2:headBytes], b.buf.B[headBytes/2:headBytes]) {
		headBytes /= 2
	}
	return b, headBytes
}

func (m *Memory) newBody(turn *Turn, buf *env.Buffer) *body {
	size := int64(cap(buf.B))
	m.responses.Add(size)
	b := &body{buf: buf, turn: turn.split(size)}
	b.users.Store(1)
	m.bodies.mu.Lock()
	defer m.bodies.mu.Unlock()
	m.bodies.byLength[len(buf.B)] = b
	return b
}

func (m *Memory) leaveBody(b *body) {
	length := len(b.buf.B)
	m.bodies.mu.Lock()
	isLast := b.users.Add(-1) == 0
	if isLast && m.bodies.byLength[length] == b {
		delete(m.bodies.byLength, length)
	}
	m.bodies.mu.Unlock()
	if isLast {
		m.responses.Add(-b.turn.bytes)
		b.turn.Written()
		b.buf.Release()
	}
}

// heldBytes returns the memory that a connection's responses take. A body is divided among its users.
func (a *Account) heldBytes() int64 {
	unsent, b := a.unsent.Load(), a.body.Load()
	if b == nil {
		return unsent
	}
	return max(unsent-b.turn.bytes, 0) + b.turn.bytes/max(b.users.Load(), 1)
}
