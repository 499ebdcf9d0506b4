package real

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// maxQueuedBytes is the size of the send queue above which an accepted connection is no longer
	// read. If a client sends requests and does not read the responses, its memory is thus limited
	// to this size plus its requests in flight.
	maxQueuedBytes = 4 << 20
	// frameOverheadBytes is the memory that a queued frame uses in addition to its bytes.
	frameOverheadBytes = 256
	// maxBatchDelay is how long a response may wait for the responses to other requests from the
	// same read, so that they share a system call.
	maxBatchDelay = 100 * time.Microsecond
	// While the handler runs, Send normally leaves the write to the connection's goroutine, which
	// does it when the handler returns. If the handler has already run for maxHandlerWait, Send
	// starts a writer goroutine instead.
	maxHandlerWait = time.Millisecond
)

// conn is one TCP connection. Its goroutine, also called the reader, reads frames, calls the
// handler, and writes the frames that the handler sent. An immediate response therefore needs no
// other goroutine, and the responses to pipelined requests share one system call.
//
// A temporary writer goroutine writes the frames that other goroutines send, and any that the
// socket does not accept immediately. It exits when the queue is empty. Send itself never writes
// and never calls Done.
type conn struct {
	env         *Env
	handler     env.Handler
	accepted    bool       // accepted by a listener, not dialled
	ticket      env.Ticket // grants memory for large frames; nil if the listener has no env.Gate
	idleTimeout time.Duration
	maxMessage  atomic.Int64
	lastActive  atomic.Int64 // monotonic time of the last whole frame read or byte written
	lastPartial atomic.Int64 // monotonic time of the last read that left a frame incomplete
	reader      reader       // used only by the connection's goroutine
	writer      writer       // used only by the goroutine that set writing
	buffers     socketBuffers

	mu            sync.Mutex // guards the fields below
	resumed       sync.Cond  // signalled when the reader may continue
	socket        net.Conn   // nil until dialled
	local         string
	remote        string
	cancelDial    func()
	idleTimer     *time.Timer
	sendQueue     []env.Outgoing
	queuedBytes   int  // memory of unwritten frames, including frameOverheadBytes
	writing       bool // a goroutine owns the writer
	handling      bool // the handler is running; the reader writes the queue afterwards
	corks         int  // the number of Cork calls that have not had their Uncork
	handlingSince time.Duration
	paused        bool
	allowedAPI    int16 // see AllowOnly
	backlogged    bool  // queuedBytes exceeded maxQueuedBytes and has not halved since
	closed        bool
	reason        error // why the connection was closed
}

func newConn(e *Env, maxMessage int, idle time.Duration) *conn {
	k := &conn{env: e, idleTimeout: idle, allowedAPI: env.AnyAPI}
	k.resumed.L = &k.mu
	k.writer.closed = make(chan struct{})
	k.maxMessage.Store(int64(maxMessage))
	return k
}

func (k *conn) LocalAddr() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.local
}

func (k *conn) RemoteAddr() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.remote
}

func (k *conn) SetMaxMessage(bytes int) { k.maxMessage.Store(int64(bytes)) }

func (k *conn) LastProgress() time.Duration { return time.Duration(k.lastPartial.Load()) }

func (k *conn) Pause() {
	k.mu.Lock()
	k.paused = true
	k.mu.Unlock()
}

func (k *conn) Resume() {
	k.mu.Lock()
	k.paused = false
	k.mu.Unlock()
	k.resumed.Signal()
}

func (k *conn) AllowOnly(apiKey int16) {
	k.mu.Lock()
	k.allowedAPI = apiKey
	k.mu.Unlock()
	k.resumed.Signal()
}

// Close may be called from any goroutine.
func (k *conn) Close() { k.closeWith(nil) }

// attach adopts the connected socket. It returns false if the connection is already closed.
func (k *conn) attach(c net.Conn) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		_ = c.Close()
		return false
	}
	k.socket, k.local = c, c.LocalAddr().String()
	if k.remote == "" {
		k.remote = c.RemoteAddr().String()
	}
	k.reader.attach(c)
	k.writer.attach(c)
	if k.idleTimeout > 0 {
		k.lastActive.Store(int64(k.env.Monotonic()))
		k.idleTimer = time.AfterFunc(k.idleTimeout, k.checkIdle)
	}
	return true
}

// checkIdle closes the connection if it has been idle for too long. A partial frame does not count
// as activity.
func (k *conn) checkIdle() {
	remaining := k.idleTimeout - (k.env.Monotonic() - time.Duration(k.lastActive.Load()))
	if remaining <= 0 {
		k.closeWith(env.ErrIdle)
		return
	}
	k.mu.Lock()
	if !k.closed {
		k.idleTimer.Reset(remaining)
	}
	k.mu.Unlock()
}

// closeWith closes the connection and drops its queued frames. Only the first call has an effect.
// The connection's goroutine then notifies the handler.
func (k *conn) closeWith(reason error) {
	k.mu.Lock()
	if k.closed {
		k.mu.Unlock()
		return
	}
	k.closed, k.reason = true, reason
	close(k.writer.closed)
	c, ticket, isWriting := k.socket, k.ticket, k.writing
	if k.idleTimer != nil {
		k.idleTimer.Stop()
	}
	if len(k.sendQueue) > 0 && !k.writing {
		k.writing = true
		go k.env.guard("connection", "drop", k.dropFrames)
	}
	k.mu.Unlock()
	k.resumed.Signal()
	if ticket != nil {
		ticket.Close()
	}
	if k.cancelDial != nil {
		k.cancelDial()
	}
	switch c := c.(type) {
	case nil:
	case *net.TCPConn:
		if isWriting {
			go c.Close() // it waits for the write, which may be reading from a stalled disk
		} else {
			_ = c.Close()
		}
	case *tls.Conn:
		if reason == nil {
			go c.Close() // sending TLS close_notify may block
		} else {
			_ = c.NetConn().Close()
		}
	default:
		_ = c.Close() // the connection is unusable whether or not this fails
	}
}

// dropFrames calls Done for the unwritten frames of a closed connection. The caller must have set
// k.writing.
func (k *conn) dropFrames() {
	k.writer.drop()
	for {
		k.mu.Lock()
		sendQueue := k.sendQueue
		k.sendQueue = nil
		if len(sendQueue) == 0 {
			k.writing = false
			k.mu.Unlock()
			return
		}
		k.mu.Unlock()
		for _, o := range sendQueue {
			if o.Done != nil {
				o.Done()
			}
		}
	}
}

// run is the connection's goroutine. It calls open to finish setting the connection up, reads
// frames if open returns true, and finally tells the handler that the connection is closed.
func (k *conn) run(open func() bool) {
	k.env.guard("connection", k.RemoteAddr(), func() {
		if open() {
			k.closeWith(k.read())
		}
	})
	k.closeWith(nil) // after a panic, or if the connection was rejected
	k.reader.release()
	k.mu.Lock()
	reason := k.reason
	k.mu.Unlock()
	if k.handler != nil {
		k.env.guard("connection", k.RemoteAddr(), func() { k.handler.Closed(k, reason) })
	}
}

// read delivers frames until the connection ends, and returns the reason.
func (k *conn) read() error {
	r := &k.reader
	var heldSince time.Duration // when the oldest unwritten response was queued; 0 if there is none
	for {
		for {
			frame, err := r.next(int(k.maxMessage.Load()))
			if err != nil {
				return err
			}
			if frame == nil {
				break
			}
			if !k.beginMessage(frame.B) {
				frame.Release()
				return nil
			}
			// A larger request may keep this goroutine busy for a while. Wake the Go runtime's
			// monitor thread, so that it polls the network for other connections meanwhile.
			if !k.isSmallDataFrame(frame.B) {
				wakeMonitor()
			}
			k.handler.Message(k, frame)
			k.afterMessage(r.hasFrame(), &heldSince)
		}
		if r.midFrame() {
			k.lastPartial.Store(int64(k.env.Monotonic()))
		}
		if r.needsReservation() && !k.reserve() {
			return nil
		}
		switch err := r.fill(); {
		case errors.Is(err, io.EOF) && !r.midFrame():
			return nil
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		}
	}
}

// isSmallDataFrame reports whether a frame is a small Produce or Fetch request, or a small
// response. Handling one takes only microseconds.
func (k *conn) isSmallDataFrame(frame []byte) bool {
	const small, fetchKey = 4 << 10, 1 // the API key of Produce is 0, and that of Fetch is 1
	return len(frame) <= small && (!k.accepted || len(frame) >= 2 && frame[0] == 0 && frame[1] <= fetchKey)
}

// beginMessage waits until the handler may run. It returns false if the connection is closed.
func (k *conn) beginMessage(frame []byte) bool {
	now := k.env.Monotonic()
	k.lastActive.Store(int64(now))
	k.env.directWrites.Store(0)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.awaitResume(frame)
	k.handling, k.handlingSince = true, now
	return !k.closed
}

// awaitResume blocks the reader while the connection is paused or backlogged, or the next frame's API is not
// allowed. The caller holds mu.
func (k *conn) awaitResume(frame []byte) {
	for (k.paused || k.backlogged || !env.IsAllowed(frame, k.allowedAPI)) && !k.closed {
		k.startWriting()
		k.resumed.Wait()
	}
}

// afterMessage writes the handler's responses. If another whole frame is already buffered, it holds
// the responses back for up to maxBatchDelay, and keeps the start of that time in heldSince.
func (k *conn) afterMessage(moreFrames bool, heldSince *time.Duration) {
	k.mu.Lock()
	k.handling = false
	if len(k.sendQueue) == 0 || k.writing || k.closed {
		*heldSince = 0
		k.mu.Unlock()
		return
	}
	if moreFrames {
		now := k.env.Monotonic()
		if *heldSince == 0 {
			*heldSince = now
		}
		if now-*heldSince < maxBatchDelay {
			k.mu.Unlock()
			return
		}
	}
	*heldSince = 0
	k.writing = true
	k.mu.Unlock()
	if !k.write(nonBlocking) {
		go k.env.guard("connection", "write", k.writeAll)
	}
}

// startWriting starts a writer goroutine if frames are queued and no goroutine is writing. The
// caller holds mu.
func (k *conn) startWriting() {
	if len(k.sendQueue) > 0 && !k.writing && k.socket != nil && !k.closed {
		k.writing = true
		go k.env.guard("connection", "write", k.writeAll)
	}
}

// Send queues a frame.
func (k *conn) Send(o env.Outgoing) {
	cost := frameOverheadBytes
	for _, p := range o.Parts {
		cost += len(p.Bytes)
	}
	k.mu.Lock()
	k.sendQueue = append(k.sendQueue, o)
	if k.closed {
		if !k.writing {
			k.writing = true
			go k.env.guard("connection", "drop", k.dropFrames)
		}
		k.mu.Unlock()
		return
	}
	k.queuedBytes += cost
	if k.accepted && k.queuedBytes > maxQueuedBytes {
		k.backlogged = true
	}
	if k.corks == 0 && !k.readerWillWrite() {
		k.startWriting()
	}
	k.mu.Unlock()
}

// The values of the wait parameter of write.
const blocking, nonBlocking = true, false

// writeAll writes until the queue is empty.
func (k *conn) writeAll() { k.write(blocking) }

// write sends the queued frames, and reports whether it has finished. If wait is false and the
// socket is full, it returns false, and the caller must start a writer goroutine.
func (k *conn) write(wait bool) (finished bool) {
	w := &k.writer
	for {
		if w.empty() {
			k.mu.Lock()
			if k.closed {
				k.mu.Unlock()
				k.dropFrames()
				return true
			}
			if len(k.sendQueue) == 0 {
				k.writing = false
				k.mu.Unlock()
				return true
			}
			k.sendQueue = w.take(k.sendQueue)
			k.mu.Unlock()
		}
		written, full, err := w.write(wait)
		if written > 0 {
			if k.ticket != nil {
				k.ticket.Sent(int(written))
			}
			now := k.env.Monotonic()
			k.lastActive.Store(int64(now))
			k.buffers.sent(written, now)
		}
		k.releaseQueued(w.finishWritten())
		switch {
		case err != nil:
			k.closeWith(err)
			k.dropFrames()
			return true
		case full:
			return false
		}
	}
}

// releaseQueued subtracts written frames from queuedBytes, and resumes a backlogged reader.
func (k *conn) releaseQueued(bytes int) {
	if bytes == 0 {
		return
	}
	k.mu.Lock()
	k.queuedBytes -= bytes
	resume := k.backlogged && k.queuedBytes <= maxQueuedBytes/2
	if resume {
		k.backlogged = false
	}
	k.mu.Unlock()
	if resume {
		k.resumed.Signal()
	}
}
