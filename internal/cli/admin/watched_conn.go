package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"
)

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// watchedConn reads all the time, and closes itself when the broker has closed the connection, so the
// next write fails. franz-go reads only after a write, and would take a broker's earlier restart for a
// lost response.
type watchedConn struct {
	net.Conn
	received net.Conn // a pipe, because reads need deadlines
	readErr  atomic.Pointer[error]
}

func watchConnections(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		received, sink := net.Pipe()
		c := &watchedConn{Conn: conn, received: received}
		go func() {
			defer sink.Close()
			defer conn.Close()
			if _, err := io.Copy(sink, conn); err != nil {
				c.readErr.Store(&err)
			}
		}()
		return c, nil
	}
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.received.Read(p)
	return n, c.cause(err)
}

func (c *watchedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.cause(err)
}

// cause replaces an error with the one that closed the connection, such as a TLS alert.
func (c *watchedConn) cause(err error) error {
	if errors.Is(err, io.ErrClosedPipe) {
		return net.ErrClosed // which franz-go retries
	}
	if readErr := c.readErr.Load(); err != nil && readErr != nil {
		return *readErr
	}
	return err
}

func (c *watchedConn) SetReadDeadline(t time.Time) error { return c.received.SetReadDeadline(t) }

func (c *watchedConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *watchedConn) Close() error { return errors.Join(c.received.Close(), c.Conn.Close()) }
