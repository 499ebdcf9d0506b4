package sim

import (
	"maps"
	"slices"
	"time"
)

// Blackhole makes the established connections between two machines drop every frame from now on,
// like a NAT that has lost its table. Neither end is notified, and new connections work.
func (w *World) Blackhole(a, b string) {
	w.addTrace(nil, "blackhole", a+"<>"+b)
	for _, c := range w.Node(a).conns {
		if c.remoteMachine == b && c.peer != nil {
			w.Count("connection blackholed")
			c.blackholed, c.peer.blackholed = true, true
		}
	}
}

// RestartProxy simulates the outage of a TCP proxy in front of all ports of a machine. It resets
// the inbound connections. For the duration down, it refuses new connections, including those from
// the machine itself.
func (w *World) RestartProxy(name string, down time.Duration) {
	w.Count("proxy restart")
	n := w.Node(name)
	for _, id := range slices.Sorted(maps.Keys(n.conns)) {
		if c := n.conns[id]; !c.dialled {
			c.peer.abortAfter(w.latency(), errReset)
			c.abortAfter(w.latency(), errReset)
		}
	}
	for _, from := range w.machines {
		w.Refuse(from.name, name)
		w.After(down, "proxy is back", func() { w.Admit(from.name, name) })
	}
}

// Stall delays for d what arrives on a share of the established connections from one machine to another,
// as a proxy or an unread socket may. The frames are delivered even if their sender resets the connection
// meanwhile. New connections work.
func (w *World) Stall(from, to string, share float64, d time.Duration) {
	w.addTrace(nil, "stall", from+">"+to)
	conns := w.Node(to).conns
	for _, id := range slices.Sorted(maps.Keys(conns)) {
		if c := conns[id]; c.remoteMachine == from && w.Net.Chance(share) {
			w.Count("connection stalled")
			c.stalledUntil = w.Now() + d
		}
	}
}
