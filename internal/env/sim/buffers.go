package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// This file models where requests wait for a node that is slow: in the sockets, and for its memory.
// Send never blocks. A sender that wants to feel a full socket asks for its Unsent bytes.

// autotunedBytes is the size of a receive buffer without a limit.
const autotunedBytes = 6 << 20

// receiveBuffer counts the bytes that one end of a connection has got since it opened.
// consumed <= accepted <= offered.
type receiveBuffer struct {
	offered  int64 // have crossed the network; those beyond accepted count as still being at the sender
	accepted int64
	consumed int64
	limit    int64 // or 0
	sent     int64 // by this end
}

func (b *receiveBuffer) size() int64 { return cmp.Or(b.limit, autotunedBytes) }

func (b *receiveBuffer) offer(bytes int64) {
	b.offered += bytes
	b.accepted = max(b.accepted, min(b.offered, b.consumed+b.size()))
}

func (b *receiveBuffer) read(bytes int64) {
	b.consumed += bytes
	b.offer(0)
}

func (f *frame) wireBytes() int64 {
	if f.buf == nil {
		return 0
	}
	return int64(env.LengthPrefixBytes + len(f.buf.B))
}

func (c *conn) countSent(o env.Outgoing) {
	c.buffer.sent += env.LengthPrefixBytes
	for _, p := range o.Parts {
		c.buffer.sent += p.Size()
	}
}

// Arrived implements env.ReceiveBuffer.
func (c *conn) Arrived() int64 { return c.buffer.accepted }

// LimitReceiveBuffer implements env.ReceiveBuffer.
func (c *conn) LimitReceiveBuffer(bytes int64) {
	c.buffer.limit = min(bytes, autotunedBytes)
	c.buffer.offer(0)
}

// Unsent returns the bytes that were sent on a simulated connection, and that its peer's kernel has not taken.
func Unsent(c env.Conn) int64 {
	k := c.(*conn)
	if k.peer == nil {
		return k.buffer.sent
	}
	return k.buffer.sent - k.peer.buffer.accepted
}

// requestMemory holds a reference to each large request that the node has not released.
type requestMemory struct {
	limit  int // or 0
	frames []*env.Buffer
}

// SetRequestMemory stands in for package admission. While this incarnation keeps the frames of requests
// with bytes in total, it reads no further request of more than 64 KiB.
func (n *Node) SetRequestMemory(bytes int) { n.requests.limit = bytes }

// reserveMemory reports whether a frame may be delivered. Otherwise the connection stalls for a moment.
func (c *conn) reserveMemory(f *frame) bool {
	const smallRequest, pollInterval = 64 << 10, 50 * time.Millisecond
	m := &c.node.requests
	if m.limit == 0 || c.dialled || f.wireBytes() <= smallRequest {
		return true
	}
	used := 0
	m.frames = slices.DeleteFunc(m.frames, func(b *env.Buffer) bool {
		if b.IsShared() {
			used += len(b.B)
			return false
		}
		b.Release()
		return true
	})
	if used >= m.limit {
		c.stalledUntil = c.node.w.Now() + pollInterval
		return false
	}
	f.buf.Retain()
	m.frames = append(m.frames, f.buf)
	return true
}
