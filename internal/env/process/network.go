package process

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// Net returns real TCP, subject to Freeze, CutOff and Kill.
func (e *Env) Net() env.Network { return &network{e.Env.Net(), e} }

type network struct {
	inner env.Network
	e     *Env
}

// Listen accepts connections. A frozen node accepts them but does not respond.
func (n *network) Listen(addr string, o env.ListenOptions, accept func(env.Conn) env.Handler) (env.Listener, error) {
	inner, err := n.inner.Listen(addr, o, func(c env.Conn) env.Handler {
		k := n.e.newConn("")
		if k == nil {
			return nil
		}
		k.Conn = c
		h := &handler{k: k}
		if !n.e.gate.enter(k.isCutOff) {
			k.finish()
			return nil
		}
		defer n.e.gate.leave()
		if h.Handler = accept(k); h.Handler == nil {
			k.finish()
			return nil
		}
		return h
	})
	if err != nil {
		return nil, err
	}
	l := &listener{inner, n.e}
	return l, n.e.track(inner)
}

type listener struct {
	env.Listener
	e *Env
}

func (l *listener) Close() error {
	l.e.untrack(l.Listener)
	return l.Listener.Close()
}

// Dial connects to addr. A dead node gets a connection that drops every frame.
func (n *network) Dial(addr string, o env.DialOptions, h env.Handler) env.Conn {
	k := n.e.newConn(addr)
	if k == nil {
		return &conn{Conn: deadConn{}, e: n.e}
	}
	// Hold k.mu until k.Conn is set. The handler may be called before Dial returns, and waits for
	// the lock in awaitDial.
	k.mu.Lock()
	defer k.mu.Unlock()
	k.Conn = n.inner.Dial(addr, o, &handler{Handler: h, k: k})
	return k
}

// conn is a connection of the node.
type conn struct {
	env.Conn
	e       *Env
	addr    string        // the dialled address; empty for an accepted connection
	closed  chan struct{} // closed by finish
	closing bool          // guarded by gate.mu

	mu         sync.Mutex
	heldFrames []env.Outgoing // frames held back while the connection is cut off
}

// newConn registers a connection. It returns nil if the node is dead.
func (e *Env) newConn(addr string) *conn {
	k := &conn{e: e, addr: addr, closed: make(chan struct{})}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		return nil
	}
	e.conns[k] = struct{}{}
	return k
}

// isCutOff reports whether the connection's traffic is blocked. The caller holds gate.mu.
func (k *conn) isCutOff() bool {
	return !k.closing && (k.e.gate.cutAll || k.addr != "" && k.e.gate.cutAddrs[k.addr])
}

// finish unregisters a closed connection and drops its held frames.
func (k *conn) finish() {
	k.e.gate.update(func() { k.closing = true })
	k.e.mu.Lock()
	delete(k.e.conns, k)
	k.e.mu.Unlock()
	k.mu.Lock()
	waiting := k.heldFrames
	k.heldFrames = nil
	k.mu.Unlock()
	for _, o := range waiting {
		o.Done()
	}
	close(k.closed)
}

// Send forwards a frame, or holds it until Reconnect.
func (k *conn) Send(o env.Outgoing) {
	// Unwrap this package's files, because env/real uses sendfile only for its own file type.
	for i, p := range o.Parts {
		if f, ok := p.File.(*file); ok {
			o.Parts[i].File = f.File
		}
	}
	g, done := k.e.gate, o.Done
	o.Done = func() {
		if done != nil {
			done()
		}
		g.update(func() { g.sending-- })
	}
	g.mu.Lock()
	g.sending++
	held := k.isCutOff() && !g.killed
	if held {
		k.mu.Lock()
		k.heldFrames = append(k.heldFrames, o)
		k.mu.Unlock()
	}
	g.mu.Unlock()
	if !held {
		k.flush()
		k.Conn.Send(o)
	}
}

// flush sends the held frames.
func (k *conn) flush() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, o := range k.heldFrames {
		k.Conn.Send(o)
	}
	k.heldFrames = nil
}

// Close closes the connection, even while it is cut off.
func (k *conn) Close() {
	k.e.gate.update(func() { k.closing = true })
	k.Conn.Close()
}

// handler passes a connection's events to the node, but holds them back while the node is frozen or
// the connection is cut off, and drops them after a kill.
type handler struct {
	env.Handler
	k *conn
}

func (h *handler) Opened(env.Conn) {
	h.k.awaitDial()
	if h.k.e.gate.enter(h.k.isCutOff) {
		defer h.k.e.gate.leave()
		h.Handler.Opened(h.k)
	}
}

func (h *handler) Message(_ env.Conn, b *env.Buffer) {
	if !h.k.e.gate.enter(h.k.isCutOff) {
		b.Release()
		return
	}
	defer h.k.e.gate.leave()
	h.Handler.Message(h.k, b)
}

func (h *handler) Closed(_ env.Conn, err error) {
	h.k.awaitDial()
	defer h.k.finish()
	if h.k.e.gate.enter(h.k.isCutOff) {
		defer h.k.e.gate.leave()
		h.Handler.Closed(h.k, err)
	}
}

// awaitDial waits until Dial has set k.Conn. It only needs to pass through k.mu, which Dial holds
// until then.
func (k *conn) awaitDial() {
	k.mu.Lock()
	defer k.mu.Unlock()
}

// deadConn is the connection that Dial returns to a dead node.
type deadConn struct{}

func (deadConn) Send(o env.Outgoing) {
	if o.Done != nil {
		go o.Done()
	}
}
func (deadConn) Close()             {}
func (deadConn) Pause()             {}
func (deadConn) Resume()            {}
func (deadConn) SetMaxMessage(int)  {}
func (deadConn) LocalAddr() string  { return "" }
func (deadConn) RemoteAddr() string { return "" }

func (deadConn) LastProgress() time.Duration { return 0 }
