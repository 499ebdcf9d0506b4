package sim

import "time"

// Shape is the bandwidth and the delay of one direction between two machines. The zero value is the
// default: no limit, and only the latency of NetworkFaults.
type Shape struct {
	BytesPerSecond int
	Delay          time.Duration
}

// A frame crosses a shaped link in chunks. The connections of a link take turns, so a large frame does
// not hold up the small frames of another connection.
const chunksPerSecond, minChunkBytes = 20, 1500

type shapedLink struct {
	Shape
	busyUntil time.Duration
}

// SetShape sets the bandwidth and the delay from one machine to another.
func (w *World) SetShape(from, to string, s Shape) {
	w.addTrace(nil, "shape", from+">"+to)
	if s == (Shape{}) {
		delete(w.shapes, link{from, to})
		return
	}
	w.shapes[link{from, to}] = &shapedLink{Shape: s}
}

func (c *conn) shapedLink() *shapedLink { return c.node.w.shapes[link{c.node.m.name, c.remoteMachine}] }

func (c *conn) linkDelay() time.Duration {
	if l := c.shapedLink(); l != nil {
		return l.Delay
	}
	return 0
}

// shape forwards a frame once the link has had the time to carry it.
func (c *conn) shape(f *frame) {
	s := &c.peer.inbound
	s.queued = append(s.queued, f)
	if len(s.queued) == 1 {
		c.sendChunk(0)
	}
}

// sendChunk continues with the queued frames, of which the first has sentBytes across the link.
func (c *conn) sendChunk(sentBytes int) {
	w, s := c.node.w, &c.peer.inbound
	for ; len(s.queued) > 0; s.queued, sentBytes = s.queued[1:], 0 {
		f, l := s.queued[0], c.shapedLink()
		if f.buf == nil || l == nil || l.BytesPerSecond == 0 || sentBytes == len(f.buf.B) {
			c.forward(f)
			continue
		}
		if c.isDiscarded(f) {
			continue
		}
		if sentBytes > 0 && len(s.held) == 0 && !c.blackholed && !w.cuts[link{c.node.m.name, c.remoteMachine}] {
			c.peer.lastProgress = c.peer.node.Monotonic()
		}
		n := min(len(f.buf.B)-sentBytes, max(l.BytesPerSecond/chunksPerSecond, minChunkBytes))
		l.busyUntil = max(l.busyUntil, w.Now()) + time.Duration(n)*time.Second/time.Duration(l.BytesPerSecond)
		w.scheduleAt(l.busyUntil, nil, "chunk", c.name(), func() { c.sendChunk(sentBytes + n) })
		return
	}
	s.queued = nil
}
