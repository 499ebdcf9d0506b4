package memnet

import (
	"bytes"
	"io"
	"math"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// maxUnreadRequestBytes is how far a dialer can write ahead of its peer before Write blocks.
//
// The accepting end has no limit, because it sends only what was requested. It must not block: a
// TLS writer holds a mutex, and a goroutine that waits for a mutex stops the clock of a bubble.
const maxUnreadRequestBytes = 4 << 20

// conn implements net.Conn. Unlike net.Pipe, it buffers as TCP does.
type conn struct {
	in, out       *stream
	local, remote net.Addr
}

func newPair(from, to net.Addr) (client, server *conn) {
	requests, responses := newStream(maxUnreadRequestBytes), newStream(math.MaxInt)
	return &conn{responses, requests, from, to}, &conn{requests, responses, to, from}
}

// stream is one direction of a connection.
type stream struct {
	maxUnreadBytes int

	mu             sync.Mutex
	changed        sync.Cond
	unread         bytes.Buffer
	reader, writer end
	endsWithReset  bool
}

// end is the state of a stream's reader or writer.
type end struct {
	closed   bool
	deadline time.Time
}

// err returns why an operation at this end must fail now, or nil.
func (e end) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func newStream(maxUnreadBytes int) *stream {
	s := &stream{maxUnreadBytes: maxUnreadBytes}
	s.changed.L = &s.mu
	return s
}

// update changes the stream and wakes its waiters.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Broadcast()
}

// wait blocks until the stream changes or the deadline passes. The caller holds mu.
func (s *stream) wait(deadline time.Time) {
	if !deadline.IsZero() {
		timer := time.AfterFunc(time.Until(deadline), func() { s.update(func() {}) })
		defer timer.Stop()
	}
	s.changed.Wait()
}

func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch err := s.reader.err(); {
		case err != nil:
			return 0, c.opError("read", err)
		case s.unread.Len() > 0 || len(p) == 0:
			s.changed.Broadcast()
			return s.unread.Read(p)
		case s.writer.closed && s.endsWithReset:
			return 0, c.opError("read", os.NewSyscallError("read", syscall.ECONNRESET))
		case s.writer.closed:
			return 0, io.EOF
		}
		s.wait(s.reader.deadline)
	}
}

// Write takes all of p or nothing, so concurrent writes do not interleave.
func (c *conn) Write(p []byte) (int, error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch err := s.writer.err(); {
		case err != nil:
			return 0, c.opError("write", err)
		case s.reader.closed:
			return 0, c.opError("write", os.NewSyscallError("write", syscall.EPIPE))
		case s.unread.Len() < s.maxUnreadBytes:
			s.changed.Broadcast()
			return s.unread.Write(p)
		}
		s.wait(s.writer.deadline)
	}
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// SetLinger with 0 seconds makes the peer read ECONNRESET in place of io.EOF, as on TCP.
func (c *conn) SetLinger(seconds int) error {
	c.out.update(func() { c.out.endsWithReset = seconds == 0 })
	return nil
}

// Close lets the peer read what has been written, and then io.EOF.
func (c *conn) Close() error {
	c.out.update(func() { c.out.writer.closed = true })
	c.in.update(func() {
		c.in.reader.closed = true
		c.in.unread = bytes.Buffer{}
	})
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // never fails
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.reader.deadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writer.deadline = t })
	return nil
}
