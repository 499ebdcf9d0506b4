package bind

import (
	"context"
	"errors"
	"net"
	"sync"
)

// pair is one listener over two sockets.
type pair struct {
	sockets   [2]net.Listener
	start     sync.Once // until the first Accept, clients wait in the kernel's queues
	results   chan acceptResult
	closed    <-chan struct{}
	setClosed func()
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func newPair(first, second net.Listener) *pair {
	ctx, cancel := context.WithCancel(context.Background())
	return &pair{sockets: [2]net.Listener{first, second}, results: make(chan acceptResult), closed: ctx.Done(), setClosed: cancel}
}

func (p *pair) Addr() net.Addr { return p.sockets[0].Addr() }

func (p *pair) Accept() (net.Conn, error) {
	p.start.Do(func() {
		for _, socket := range p.sockets {
			go p.acceptFrom(socket)
		}
	})
	select {
	case r := <-p.results:
		return r.conn, r.err
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// acceptFrom stays one connection ahead of Accept at most, so the caller's limits and backoffs hold.
func (p *pair) acceptFrom(socket net.Listener) {
	for {
		conn, err := socket.Accept()
		if err == nil && socket == p.sockets[1] {
			conn = p.alias(conn.(*net.TCPConn))
		}
		select {
		case p.results <- acceptResult{conn, err}:
		case <-p.closed:
			if err == nil {
				_ = conn.Close() // nothing was written
			}
			return
		}
	}
}

func (p *pair) Close() error {
	p.setClosed()
	return errors.Join(p.sockets[0].Close(), p.sockets[1].Close())
}

// aliasedConn is a connection to the second socket. Its peer appears with the IP address of the first,
// so that an ACL or a quota for that address holds whichever one a client has picked for localhost.
type aliasedConn struct {
	*net.TCPConn
	peer *net.TCPAddr
}

func (c aliasedConn) RemoteAddr() net.Addr { return c.peer }

func (p *pair) alias(c *net.TCPConn) net.Conn {
	return aliasedConn{c, &net.TCPAddr{IP: p.Addr().(*net.TCPAddr).IP, Port: c.RemoteAddr().(*net.TCPAddr).Port}}
}

// Unwrap returns the socket behind an accepted connection, for system calls. Take the peer's address from c.
func Unwrap(c net.Conn) net.Conn {
	if aliased, ok := c.(aliasedConn); ok {
		return aliased.TCPConn
	}
	return c
}
