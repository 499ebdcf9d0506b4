package sim

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// firstPort is the first ephemeral port, for outbound connections and for listeners on port 0.
const firstPort = 30001

// link is one direction between two machines.
type link struct{ from, to string }

// Cut blocks all traffic from one machine to another, in this direction only. Frames wait, as they
// do while TCP retransmits. A connection times out after NetworkFaults.DeadAfter.
func (w *World) Cut(from, to string) {
	if !w.cuts[link{from, to}] {
		w.addTrace(nil, "cut", from+">"+to)
		w.Count("link cut")
		w.cuts[link{from, to}] = true
	}
}

// Heal undoes Cut. Waiting frames arrive within a second, even if their sender has closed the
// connection or was killed meanwhile, unless it dialled with ResetOnClose.
func (w *World) Heal(from, to string) {
	if !w.cuts[link{from, to}] {
		return
	}
	w.addTrace(nil, "heal", from+">"+to)
	delete(w.cuts, link{from, to})
	for _, id := range slices.Sorted(maps.Keys(w.holding)) {
		w.holding[id].resend()
	}
}

// Partition cuts every link between machines of different groups, in both directions. Machines that
// are in no group keep their links.
func (w *World) Partition(groups ...[]string) {
	for i, group := range groups {
		for j, others := range groups {
			if i == j {
				continue
			}
			for _, from := range group {
				for _, to := range others {
					w.Cut(from, to)
				}
			}
		}
	}
}

// HealAll undoes every Cut.
func (w *World) HealAll() {
	for _, from := range w.machines {
		for _, to := range w.machines {
			w.Heal(from.name, to.name)
		}
	}
}

// Reset resets all connections between two running machines, as a middlebox may.
func (w *World) Reset(a, b string) {
	w.addTrace(nil, "reset", a+"<>"+b)
	n := w.Node(a)
	if n == nil || n.dead {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(n.conns)) {
		if c := n.conns[id]; c.remoteMachine == b && c.peer != nil && c.state == open {
			w.Count("connection reset")
			c.peer.abortAfter(w.latency(), errReset)
			c.abortAfter(w.latency(), errReset)
		}
	}
}

// Refuse makes every connection attempt in this direction fail with ECONNREFUSED, even to an open
// port, until Admit.
func (w *World) Refuse(from, to string) {
	w.addTrace(nil, "refuse", from+">"+to)
	w.refuses[link{from, to}] = true
}

// Admit undoes Refuse.
func (w *World) Admit(from, to string) {
	w.addTrace(nil, "admit", from+">"+to)
	delete(w.refuses, link{from, to})
}

// latency draws the latency of one frame, including delays and retransmissions.
func (w *World) latency() time.Duration {
	f := &w.opts.Network
	d := w.Net.Between(f.MinLatency, f.MaxLatency)
	if w.Net.Chance(f.Late) {
		w.Count("frame late")
		d += w.Net.Between(0, f.LateBy)
	}
	for delay := 200 * time.Millisecond; w.Net.Chance(f.Lose); delay *= 2 {
		w.Count("frame lost and sent again")
		d += delay
	}
	return d
}

// network implements env.Network for one node.
type network struct{ n *Node }

type listener struct {
	n      *Node
	port   int
	opts   env.ListenOptions
	accept func(env.Conn) env.Handler
	closed bool
}

// Listen binds a port. The host in addr must resolve to this machine.
func (net network) Listen(addr string, o env.ListenOptions, accept func(env.Conn) env.Handler) (env.Listener, error) {
	m := net.n.m
	host, port, err := splitAddress(addr)
	if err != nil {
		return nil, fmt.Errorf("listen tcp %s: %w", addr, err)
	}
	if net.n.dead {
		return nil, fmt.Errorf("listen tcp %s: %w", addr, errNodeDown)
	}
	if target := m.w.resolve(m, host); target != m {
		return nil, fmt.Errorf("listen tcp %s: %w", addr, syscall.EADDRNOTAVAIL)
	}
	if port == 0 {
		port = m.ephemeralPort()
	}
	if m.ports[port] != nil {
		return nil, fmt.Errorf("listen tcp %s: %w", addr, syscall.EADDRINUSE)
	}
	l := &listener{n: net.n, port: port, opts: o, accept: accept}
	m.ports[port] = l
	return l, nil
}

func (m *machine) ephemeralPort() int {
	for m.ports[m.nextPort] != nil {
		m.nextPort++
	}
	m.nextPort++
	return m.nextPort - 1
}

func (l *listener) Addr() string { return l.n.m.name + ":" + strconv.Itoa(l.port) }

func (l *listener) Close() error {
	if l.closed {
		return fmt.Errorf("close tcp %s: %w", l.Addr(), os.ErrClosed)
	}
	l.closed = true
	if !l.n.dead {
		delete(l.n.m.ports, l.port)
	}
	return nil
}

func splitAddress(addr string) (host string, port int, err error) {
	i := strings.LastIndexByte(addr, ':')
	if i < 0 {
		return "", 0, errors.New("missing port in address")
	}
	port, err = strconv.Atoi(addr[i+1:])
	if err != nil || port < 0 || port > 65535 {
		return "", 0, errors.New("invalid port")
	}
	return addr[:i], port, nil
}

// resolve returns the machine that a host name refers to on machine m, or nil.
func (w *World) resolve(m *machine, host string) *machine {
	switch host {
	case "", "0.0.0.0", "[::]", "localhost", "127.0.0.1", "[::1]":
		return m
	}
	return w.machine(host)
}

const defaultDialTimeout = 30 * time.Second

// Dial schedules the arrival of the SYN at the remote machine.
func (net network) Dial(addr string, o env.DialOptions, h env.Handler) env.Conn {
	w := net.n.w
	if o.Timeout == 0 {
		o.Timeout = defaultDialTimeout
	}
	if o.MaxMessage == 0 {
		o.MaxMessage = 100 << 20
	}
	c := w.newConn(net.n, o.MaxMessage, 0)
	c.handler, c.dialled, c.remote, c.resetOnClose = h, true, addr, o.ResetOnClose
	if net.n.dead {
		return c
	}
	host, port, err := splitAddress(addr)
	to := w.resolve(net.n.m, host)
	switch {
	case err != nil:
	case to == nil:
		err = errors.New("no such host")
	}
	if err != nil {
		c.abortAfter(0, fmt.Errorf("dial tcp %s: %w", addr, err))
		return c
	}
	c.local = net.n.m.name + ":" + strconv.Itoa(net.n.m.ephemeralPort())
	c.remoteMachine = to.name
	c.dialTimeout = w.schedule(o.Timeout, net.n, "timer", "dial "+addr, func() {
		c.abort(fmt.Errorf("dial tcp %s: i/o timeout", addr))
	})
	if w.cuts[link{net.n.m.name, to.name}] {
		w.Count("dial into a cut link")
		return c
	}
	refused := w.Net.Chance(w.opts.Network.DialFail) || w.refuses[link{net.n.m.name, to.name}]
	name := c.local + ">" + to.name + ":" + strconv.Itoa(port)
	w.schedule(w.opts.Network.Lookup+w.latency(), nil, "dial", name, func() { w.handleSYN(c, to, port, refused) })
	return c
}

// handleSYN handles a connection attempt at the remote machine. The kernel completes the handshake, so
// connecting to a frozen process succeeds.
func (w *World) handleSYN(c *conn, to *machine, port int, refused bool) {
	if c.state != dialling || c.node.dead {
		return
	}
	if to.poweredOff && w.Crashes.Chance(0.5) || w.cuts[link{to.name, c.node.m.name}] {
		return // the attempt times out
	}
	l := to.ports[port]
	if refused {
		w.Count("dial failed")
	}
	if l == nil || refused {
		c.abortAfter(w.latency(), env.Refused(fmt.Errorf("dial tcp %s: %w", c.remote, syscall.ECONNREFUSED)))
		return
	}
	peer := w.newConn(l.n, l.opts.MaxMessage, l.opts.IdleTimeout)
	peer.local, peer.remote, peer.remoteMachine = to.name+":"+strconv.Itoa(port), c.local, c.node.m.name
	peer.peer, c.peer = c, peer
	peer.state = open
	arrival := w.Now() + w.latency()
	c.inbound.lastArrival = arrival
	w.schedule(0, l.n, "accept", peer.remote+">"+peer.local, func() {
		if peer.state != open {
			return
		}
		peer.handler = l.accept(peer)
		if peer.handler == nil {
			peer.Close()
			return
		}
		peer.watchIdle()
		peer.drain()
	})
	w.scheduleAt(arrival, c.node, "opened", c.local+">"+c.remote, func() {
		if c.state != dialling {
			return
		}
		c.dialTimeout.cancel(w)
		c.state = open
		c.handler.Opened(c)
		c.wakeWriter()
		c.drain()
	})
	// The process was killed, but the kernel has not closed its port yet; see Options.KillTakes.
	// The connection opens and is then reset.
	if l.n.dead {
		w.Count("connection to a process that ends")
		c.abortAfter(max(arrival, to.portsCloseAt)-w.Now()+w.latency(), errReset)
	}
}

func (ev *event) cancel(w *World) {
	if ev != nil {
		timer{w, ev}.Stop()
	}
}
