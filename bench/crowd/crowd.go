package main

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/kerr"
)

// crowd is the clients of one measurement. Each is a goroutine with a connection of its own.
type crowd struct {
	size   int
	name   string // unique in its cluster
	addr   string
	failed atomic.Int64
	// beforeLeaving, if it is set, runs after the measurement.
	beforeLeaving func()

	mu    sync.Mutex
	conns []net.Conn
	first error
}

// dial opens a connection that lasts until the crowd leaves.
func (c *crowd) dial(dialer net.Dialer) (*beside.Conn, error) {
	dialer.Timeout = patience
	conn, err := dialer.Dial("tcp", c.addr)
	if err != nil {
		return nil, err
	}
	// A reset leaves no socket in TIME_WAIT, where many crowds would use up the ports.
	_ = conn.(*net.TCPConn).SetLinger(0)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = append(c.conns, conn)
	return &beside.Conn{Conn: conn}, nil
}

// connect opens a connection for each client, and waits until the node has accepted it.
func (c *crowd) connect(dialer net.Dialer) ([]*beside.Conn, error) {
	conns := make([]*beside.Conn, c.size)
	for i := range conns {
		var err error
		if conns[i], err = c.dial(dialer); err != nil {
			return nil, err
		}
		if err := askVersions(conns[i]); err != nil {
			return nil, err
		}
	}
	return conns, nil
}

// all runs every client at once, and counts those that fail.
func (c *crowd) all(client func(i int) error) {
	var running sync.WaitGroup
	start := make(chan struct{})
	for i := range c.size {
		running.Go(func() {
			<-start
			c.note(client(i))
		})
	}
	close(start)
	running.Wait()
}

// note counts a client as failed, unless err is nil.
func (c *crowd) note(err error) {
	if err != nil && c.failed.Add(1) == 1 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.first = err
	}
}

func (c *crowd) firstFailure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.first
}

func (c *crowd) leave() {
	if c.beforeLeaving != nil {
		c.beforeLeaving()
	}
	for _, conn := range c.conns {
		_ = conn.Close()
	}
}

// errorOf returns an error if any of a response's codes is one.
func errorOf(api string, codes ...int16) error {
	for _, code := range codes {
		if code != 0 {
			return fmt.Errorf("%s: %w", api, kerr.FromCode(code))
		}
	}
	return nil
}

// isCoordinatorMissing reports whether a group's coordinator has yet to load.
func isCoordinatorMissing(err error) bool {
	return errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotCoordinator) ||
		errors.Is(err, kerr.CoordinatorNotAvailable)
}
