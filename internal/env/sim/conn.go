package sim

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

var (
	errNodeDown = errors.New("the node is down")
	errReset    = fmt.Errorf("read: %w", syscall.ECONNRESET)
)

type connState int

const (
	dialling connState = iota
	open
	closing // the handler's Closed is scheduled
	closed
)

// conn is one end of a connection.
type conn struct {
	node          *Node
	peer          *conn // nil until the remote machine accepts
	id            int
	handler       env.Handler
	dialled       bool
	state         connState
	local, remote string
	remoteMachine string
	dialTimeout   *event
	maxMessage    int
	idle          time.Duration
	lastActive    time.Duration // virtual time of the last frame sent or received

	sendQueue      []env.Outgoing // frames passed to Send that are not on the network yet
	writeScheduled bool
	closedLocally  bool // Close was called, so no further frame is transmitted
	paused         bool
	allowedAPI     int16    // see AllowOnly
	blackholed     bool     // frames from this end are dropped silently; see World.Blackhole
	inbox          []*frame // frames that have arrived and wait for delivery
	drainScheduled bool
	stalledUntil   time.Duration // no frame is delivered before this virtual time; see World.Stall
	lastProgress   time.Duration // by the node's monotonic clock
	resetOnClose   bool
	discarding     bool // the kernel has dropped the frames that this end had not got through

	inbound stream // from the peer to this end
	buffer  receiveBuffer
}

// stream is one direction of a connection. Its frames arrive in order.
type stream struct {
	lastArrival     time.Duration
	queued          []*frame // frames that wait for the bandwidth of a shaped link
	inTransit       []*frame // frames whose arrival is scheduled
	losses          int      // counts the times that a cut has taken inTransit, which voids those arrivals
	held            []*frame // frames that wait for a cut link to heal
	heldSince       time.Duration
	sent            int // the number of frames sent, which numbers them in the trace
	expiryScheduled bool
}

// frame is a frame in transit. A nil buffer marks the end of the stream, like a TCP FIN.
type frame struct {
	buf *env.Buffer
	seq int
}

func (f *frame) release() {
	if f.buf != nil {
		f.buf.Release()
	}
}

func (w *World) newConn(node *Node, maxMessage int, idle time.Duration) *conn {
	w.nextConn++
	c := &conn{node: node, id: w.nextConn, maxMessage: maxMessage, idle: idle, lastActive: w.Now(), allowedAPI: env.AnyAPI}
	if !node.dead {
		node.conns[c.id] = c
	}
	return c
}

func (c *conn) LocalAddr() string       { return c.local }
func (c *conn) RemoteAddr() string      { return c.remote }
func (c *conn) SetMaxMessage(bytes int) { c.maxMessage = bytes }
func (c *conn) Pause()                  { c.paused = true }

func (c *conn) LastProgress() time.Duration { return c.lastProgress }

func (c *conn) Resume() {
	c.paused = false
	c.drain()
}

func (c *conn) AllowOnly(apiKey int16) {
	c.allowedAPI = apiKey
	c.drain()
}

// holdsBack reports whether the next frame must wait. As on a real socket, the end of the stream does not.
func (c *conn) holdsBack(f *frame) bool {
	return f.buf != nil && (c.paused || !env.IsAllowed(f.buf.B, c.allowedAPI))
}

func (c *conn) name() string { return c.local + ">" + c.remote }

// Send queues a frame. A later event, which stands for the kernel, transmits it.
func (c *conn) Send(o env.Outgoing) {
	if c.node.dead {
		return
	}
	c.node.crashPoint("send")
	c.sendQueue = append(c.sendQueue, o)
	c.countSent(o)
	c.wakeWriter()
	c.node.crashPoint("send")
}

func (c *conn) wakeWriter() {
	if c.writeScheduled || len(c.sendQueue) == 0 || c.state == dialling {
		return
	}
	c.writeScheduled = true
	w := c.node.w
	w.schedule(w.Scheduling.Between(time.Microsecond, w.opts.SchedulingDelay), c.node, "send", c.name(), c.write)
}

// write transmits the queued frames, or drops them if the connection is closed. It reads the
// frames' bytes only now and not in Send, as a busy socket would. That exposes a sender that reuses
// its buffers too early.
func (c *conn) write() {
	c.writeScheduled = false
	sendQueue := c.sendQueue
	c.sendQueue = nil
	for _, o := range sendQueue {
		if c.state == open && !c.closedLocally {
			c.writeFrame(o)
		}
		if o.Done != nil {
			o.Done()
		}
	}
}

func (c *conn) writeFrame(o env.Outgoing) {
	var size int64
	for _, p := range o.Parts {
		size += p.Size()
	}
	b := env.NewBuffer(int(size))
	at := 0
	for _, p := range o.Parts {
		if p.File == nil {
			at += copy(b.B[at:], p.Bytes)
			continue
		}
		if _, err := p.File.ReadAt(b.B[at:at+int(p.Length)], p.Offset); err != nil {
			b.Release()
			c.abort(p.ReadFailed(err))
			return
		}
		at += int(p.Length)
	}
	c.lastActive = c.node.w.Now()
	c.transmit(b)
}

// transmit sends a frame to the peer. A nil b sends the end of the stream.
func (c *conn) transmit(b *env.Buffer) {
	w, s := c.node.w, &c.peer.inbound
	s.sent++
	f := &frame{b, s.sent}
	description := "end"
	if b != nil {
		description = strconv.Itoa(len(b.B)) + " B"
		if w.opts.Describe != nil {
			description += " " + w.opts.Describe(b.B)
		}
		w.mix(uint64(crc32.Checksum(b.B, castagnoli)))
	}
	w.addTrace(c.node, "write", c.name()+" #"+strconv.Itoa(f.seq)+" "+description)
	if w.Net.Chance(w.opts.Network.Reset) {
		c.resetByNetwork(f)
		return
	}
	c.shape(f)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// forward schedules a frame's arrival after all earlier frames, or holds it if the link is cut.
func (c *conn) forward(f *frame) {
	if c.blackholed {
		f.release()
		return
	}
	w, s := c.node.w, &c.peer.inbound
	if len(s.held) > 0 || w.cuts[link{c.node.m.name, c.remoteMachine}] {
		c.hold(f)
		return
	}
	s.lastArrival = max(s.lastArrival, w.Now()+w.latency()+c.linkDelay())
	s.inTransit = append(s.inTransit, f)
	losses := s.losses
	w.scheduleAt(s.lastArrival, nil, "arrive", c.name()+" #"+strconv.Itoa(f.seq), func() {
		if s.losses == losses {
			s.inTransit = slices.DeleteFunc(s.inTransit, func(other *frame) bool { return other == f })
			c.arrive(f)
		}
	})
}

// hold keeps a frame until its cut link heals. If the link stays cut for NetworkFaults.DeadAfter,
// the connection times out.
func (c *conn) hold(f *frame) {
	w, s := c.node.w, &c.peer.inbound
	if len(s.held) == 0 {
		s.heldSince = w.Now()
		w.Count("frames held at a cut link")
	}
	// A frame that was on its way at the cut gets here after the later ones, which the sender has held.
	i, _ := slices.BinarySearchFunc(s.held, f.seq, func(held *frame, seq int) int { return held.seq - seq })
	s.held, w.holding[c.id] = slices.Insert(s.held, i, f), c
	if !s.expiryScheduled {
		s.expiryScheduled = true
		since := s.heldSince
		w.schedule(w.opts.Network.DeadAfter, nil, "expire", c.name(), func() {
			s.expiryScheduled = false
			switch {
			case len(s.held) == 0:
			case s.heldSince == since:
				s.held = nil
				delete(w.holding, c.id)
				w.Count("connection died of a cut link")
				c.abort(fmt.Errorf("write: %w", syscall.ETIMEDOUT))
				c.expirePeer()
			default: // the link healed and was cut again in the meantime
				held := s.held
				s.held = nil
				for _, f := range held {
					c.hold(f)
				}
			}
		})
	}
}

// resend retransmits the held frames if the link has healed.
func (c *conn) resend() {
	w, s := c.node.w, &c.peer.inbound
	if w.cuts[link{c.node.m.name, c.remoteMachine}] {
		return
	}
	held := slices.DeleteFunc(s.held, c.isDiscarded)
	s.held = nil
	delete(w.holding, c.id)
	if len(held) > 0 && held[0].buf != nil && (c.state != open || c.node.dead) {
		w.Count("frame retransmitted after its sender had closed")
	}
	s.lastArrival = max(s.lastArrival, w.Now()+w.Net.Between(0, time.Second)) // TCP's retransmission delay
	for _, f := range held {
		c.forward(f)
	}
}

// isDiscarded reports whether the sender's kernel has dropped a frame that was waiting for the link.
func (c *conn) isDiscarded(f *frame) bool { return c.discarding && f.buf != nil }

// arrive handles a frame as the kernel of the receiving machine would. It queues the frame even if
// the process is frozen. If the process is dead or its end is gone, it answers with a reset, unless
// the machine is powered off.
func (c *conn) arrive(f *frame) {
	w, peer := c.node.w, c.peer
	switch {
	case w.cuts[link{c.node.m.name, c.remoteMachine}]:
		s := &peer.inbound
		for _, lost := range append(s.inTransit, f) { // the later frames must not overtake f if the link heals soon
			c.hold(lost)
		}
		s.inTransit, s.losses = nil, s.losses+1
	case peer.node.dead || peer.state == closed || peer.state == closing && !peer.closedLocally:
		if peer.node.dead && peer.node.m.poweredOff {
			return
		}
		if f.buf != nil && c.state == open && !w.cuts[link{c.remoteMachine, c.node.m.name}] {
			c.abortAfter(w.latency(), errReset)
		}
	case peer.closedLocally: // the peer has closed and discards the frame
		f.release()
	default:
		peer.inbox = append(peer.inbox, f)
		peer.buffer.offer(f.wireBytes())
		peer.drain()
	}
}

// drain delivers the inbox, one frame per event.
func (c *conn) drain() {
	if c.drainScheduled || len(c.inbox) == 0 || c.holdsBack(c.inbox[0]) || c.handler == nil || c.state != open {
		return
	}
	c.drainScheduled = true
	f := c.inbox[0]
	description := c.remote + ">" + c.local + " #" + strconv.Itoa(f.seq)
	if f.buf == nil {
		description += " end"
	} else {
		description += " " + strconv.Itoa(len(f.buf.B)) + " B"
	}
	c.node.w.schedule(max(c.stalledUntil-c.node.w.Now(), 0), c.node, "deliver", description, func() {
		c.drainScheduled = false
		if c.state != open || c.closedLocally || c.holdsBack(f) {
			return
		}
		if !c.reserveMemory(f) {
			c.drain()
			return
		}
		c.inbox = c.inbox[1:]
		c.buffer.read(f.wireBytes())
		c.deliver(f)
		c.drain()
	})
}

func (c *conn) deliver(f *frame) {
	switch {
	case f.buf == nil:
		c.closeLocally(nil)
	case len(f.buf.B) > c.maxMessage:
		c.abort(&env.FrameError{Size: int32(len(f.buf.B)), Limit: c.maxMessage})
		c.peer.abortAfter(c.node.w.latency(), errReset)
	default:
		c.lastActive = c.node.w.Now()
		c.handler.Message(c, f.buf)
	}
}

// Close sends the end of the stream after the frames in transit. It drops frames that are still
// queued.
func (c *conn) Close() {
	if c.closedLocally || c.node.dead {
		return
	}
	c.discarding = c.resetOnClose
	if c.state == open {
		c.transmit(nil)
	}
	c.closeLocally(nil)
}

// closeLocally closes this end and notifies the handler.
func (c *conn) closeLocally(err error) {
	c.closedLocally = true
	c.abort(err)
}

// abortAfter aborts this end after a delay.
func (c *conn) abortAfter(after time.Duration, err error) {
	c.node.w.schedule(after, nil, "reset", c.name(), func() { c.abort(err) })
}

// abort closes this end without notifying the peer.
func (c *conn) abort(err error) {
	if c.state >= closing || c.node.dead {
		return
	}
	c.state = closing
	w := c.node.w
	c.dialTimeout.cancel(w)
	name := c.name()
	if err != nil {
		name += ": " + err.Error()
	}
	w.schedule(0, c.node, "closed", name, func() {
		c.state = closed
		delete(c.node.conns, c.id)
		if len(c.sendQueue) > 0 && !c.writeScheduled {
			c.write() // drops the queued frames
		}
		for _, f := range c.inbox {
			f.release()
		}
		c.inbox = nil
		if c.handler != nil {
			c.handler.Closed(c, err)
		}
	})
}

// resetByNetwork resets both ends. The frame is delivered first in half of the cases.
func (c *conn) resetByNetwork(f *frame) {
	w := c.node.w
	w.Count("connection reset")
	if w.Net.Chance(0.5) {
		w.Count("frame delivered before the reset")
		c.shape(f)
	}
	after := max(c.peer.inbound.lastArrival-w.Now(), 0)
	c.peer.abortAfter(after+w.latency(), errReset)
	c.abortAfter(after+w.latency(), errReset)
}

// expirePeer models TCP keep-alive: the peer gets no reset and times out much later.
func (c *conn) expirePeer() {
	if c.peer != nil {
		w := c.node.w
		c.peer.abortAfter(w.Net.Between(w.opts.Network.DeadAfter, 3*w.opts.Network.DeadAfter),
			fmt.Errorf("read: %w", syscall.ETIMEDOUT))
	}
}

// nodeDied ends a connection whose process has died. The peer normally gets a reset. If the link is
// down, or in half of the cases after a power cut, the peer is not notified and keeps a half-open
// connection until its keep-alive expires.
func (c *conn) nodeDied(powerCut bool) {
	if c.peer == nil || c.state >= closing {
		return
	}
	w := c.node.w
	c.discarding = c.resetOnClose || powerCut
	if c.blackholed || w.cuts[link{c.node.m.name, c.remoteMachine}] || powerCut && w.Net.Chance(0.5) {
		w.Count("half-open connection")
		c.expirePeer()
		return
	}
	// The reset arrives after the frames that are still in transit.
	c.peer.abortAfter(max(c.peer.inbound.lastArrival-w.Now(), 0)+w.latency(), errReset)
}

// watchIdle closes this end once it has been idle for too long.
func (c *conn) watchIdle() {
	if c.idle == 0 {
		return
	}
	w := c.node.w
	w.scheduleAt(c.lastActive+c.idle, c.node, "timer", c.name()+" idle", func() {
		if c.state != open {
			return
		}
		if w.Now()-c.lastActive < c.idle {
			c.watchIdle()
			return
		}
		c.transmit(nil)
		c.closeLocally(env.ErrIdle)
	})
}
