package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"time"
)

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// watchedConn reads all the time, and closes itself when the broker has closed the connection, so the
// next write fails. franz-go reads only after a write, and would take a broker's earlier restart for a
// lost response.
type watchedConn struct {
	net.Conn
	received net.Conn // a pipe, because reads need deadlines
	readErr  error    // set before the pipe ends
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
			_, c.readErr = io.Copy(sink, conn)
		}()
		return c, nil
	}
}

// Read returns the connection's own error, such as a TLS alert, where the pipe has only an EOF.
func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.received.Read(p)
	if errors.Is(err, io.EOF) && c.readErr != nil {
		return n, c.readErr
	}
	return n, err
}

func (c *watchedConn) SetReadDeadline(t time.Time) error { return c.received.SetReadDeadline(t) }

func (c *watchedConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *watchedConn) Close() error { return errors.Join(c.received.Close(), c.Conn.Close()) }
