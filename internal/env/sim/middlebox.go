package sim

import "time"

// Blackhole makes the established connections between two machines drop every frame from now on,
// as a NAT does that has lost its table. Neither end is told, and new connections work.
func (w *World) Blackhole(a, b string) {
	w.note(nil, "blackhole", a+"<>"+b)
	for _, c := range w.Node(a).conns {
		if c.remoteMachine == b && c.peer != nil {
			w.Count("connection blackholed")
			c.silent, c.peer.silent = true, true
		}
	}
}

// RestartProxy acts as a TCP proxy in front of all ports of a machine that is down for a while: it
// resets the inbound connections and refuses new ones, the machine's own included.
func (w *World) RestartProxy(name string, down time.Duration) {
	w.Count("proxy restart")
	n := w.Node(name)
	for _, id := range sortedKeys(n.conns) {
		if c := n.conns[id]; !c.dialled {
			c.peer.fail(w.latency(), errReset)
			c.fail(w.latency(), errReset)
		}
	}
	for _, from := range w.machines {
		w.Refuse(from.name, name)
		w.After(down, "proxy is back", func() { w.Admit(from.name, name) })
	}
}
