// Package memnet is a network inside one process, with the interfaces of package net. Goroutines
// that wait on it are durably blocked, so the clock of a testing/synctest bubble can advance.
//
// Called by cluster, for ottlatest.
//
// Never opens a socket, looks up a name or starts a goroutine.
package memnet

import (
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
)

// Host is the host of all addresses. DNS never resolves it (RFC 6761), so a client that dials it
// over TCP by mistake cannot reach a real broker.
const Host = "in-memory.ottlatest.invalid"

// portsUsed numbers the listeners of all networks, so that a dial on the wrong network fails.
var portsUsed atomic.Uint32

// nthPort returns a port above the well-known ones.
func nthPort(n uint32) int { return 1024 + int(n%(math.MaxUint16-1024)) }

func loopback(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port} }

// Network connects its dialers to its listeners. The zero value is ready to use.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener // the latest one of each reserved address
	dials     uint32
}

// Reserve returns a new host:port. Connections to it wait in the accept queue until Listen.
func (n *Network) Reserve() string {
	port := nthPort(portsUsed.Add(1))
	addr := net.JoinHostPort(Host, strconv.Itoa(port))
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners == nil {
		n.listeners = map[string]*listener{}
	}
	n.listeners[addr] = n.newListener(port)
	return addr
}

// Listen listens on an address that Reserve has returned.
func (n *Network) Listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr]
	switch {
	case l == nil:
		return nil, unknownAddress("listen", addr)
	case l.closed:
		l = n.newListener(l.port)
		n.listeners[addr] = l
	case l.claimed:
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: l.Addr(), Err: syscall.EADDRINUSE}
	}
	l.claimed = true
	return l, nil
}

// Dial connects at once, or fails with ECONNREFUSED if the address's listener is closed. Both ends
// report loopback addresses, which ACLs and connection limits need.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr]
	if l == nil {
		return nil, unknownAddress("dial", addr)
	}
	if l.closed {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: l.Addr(), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	n.dials++
	client, server := newPair(loopback(nthPort(n.dials)), loopback(l.port))
	l.queue = append(l.queue, server)
	l.changed.Signal()
	return client, nil
}

func unknownAddress(op, addr string) error {
	return &net.OpError{Op: op, Net: "tcp", Err: fmt.Errorf("%s is not an address of this in-memory cluster", addr)}
}

// Close closes all listeners. Accepted connections stay open.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.listeners {
		l.closeLocked()
	}
}

// listener implements net.Listener. The network's lock guards it.
type listener struct {
	n       *Network
	port    int
	changed sync.Cond
	queue   []*conn
	claimed bool // Listen has returned it
	closed  bool
}

func (n *Network) newListener(port int) *listener {
	l := &listener{n: n, port: port}
	l.changed.L = &n.mu
	return l
}

func (l *listener) Addr() net.Addr { return loopback(l.port) }

func (l *listener) Accept() (net.Conn, error) {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	for len(l.queue) == 0 && !l.closed {
		l.changed.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	l.closed = true
	for _, c := range l.queue {
		_ = c.Close() // never fails
	}
	l.queue = nil
	l.changed.Broadcast()
}
