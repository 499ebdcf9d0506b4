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
		k := &conn{Conn: c, e: n.e, out: c}
		if intercept := n.e.opts.Intercept; intercept != nil {
			k.interceptor = intercept(c.(Socket))
			k.out = k.interceptor
		}
		if !k.register() {
			return nil
		}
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
	k := &conn{e: n.e, addr: addr}
	// Hold k.mu until k.Conn is set. The handler and Kill may run before Dial returns, and wait for
	// the lock in awaitDial.
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.register() {
		return deadConn{}
	}
	k.Conn = n.inner.Dial(addr, o, &handler{Handler: h, k: k})
	k.out = k.Conn
	return k
}

// conn is a connection of the node.
type conn struct {
	env.Conn
	e       *Env
	addr    string        // the dialled address; empty for an accepted connection
	closed  chan struct{} // closed by finish
	closing bool          // guarded by gate.mu

	hasFetched  bool        // the node has sent a Fetch; guarded by gate.mu
	interceptor Interceptor // may be nil
	out         output      // the interceptor, or else Conn

	mu         sync.Mutex
	heldFrames []env.Outgoing // frames held back while the connection is cut off
}

type output interface {
	Send(env.Outgoing)
	Close()
}

// register makes a connection known to Kill. It returns false if the node is dead.
func (k *conn) register() bool {
	k.closed = make(chan struct{})
	k.e.mu.Lock()
	defer k.e.mu.Unlock()
	if k.e.dead {
		return false
	}
	k.e.conns[k] = struct{}{}
	return true
}

// isCutOff reports whether the connection's traffic is blocked. The caller holds gate.mu.
func (k *conn) isCutOff() bool {
	return !k.closing && (k.e.gate.cutAll || k.addr != "" && k.e.gate.cutAddrs[k.addr])
}

// finish unregisters a closed connection and drops its held frames.
func (k *conn) finish() {
	k.Close()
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
	k.noteFetch(o)
	held := k.isCutOff() && !g.killed
	if held {
		k.mu.Lock()
		k.heldFrames = append(k.heldFrames, o)
		k.mu.Unlock()
	}
	g.mu.Unlock()
	if !held {
		k.flush()
		k.out.Send(o)
	}
}

// flush sends the held frames.
func (k *conn) flush() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, o := range k.heldFrames {
		k.out.Send(o)
	}
	k.heldFrames = nil
}

// Close closes the connection, even while it is cut off.
func (k *conn) Close() {
	k.e.gate.update(func() { k.closing = true })
	k.out.Close()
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
	if h.k.interceptor == nil {
		h.deliver(b)
		return
	}
	h.k.e.gate.runUnblocked(h.k.isCutOff, func() {}) // the interceptor sees only what reaches the node
	h.k.interceptor.Request(b, h.deliver)
}

func (h *handler) deliver(b *env.Buffer) {
	blocked := func() bool { return h.k.isCutOff() || h.k.e.gate.holdsAppends() && h.k.frameAppends(b.B) }
	if !h.k.e.gate.enter(blocked) {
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
func (deadConn) AllowOnly(int16)    {}
func (deadConn) SetMaxMessage(int)  {}
func (deadConn) LocalAddr() string  { return "" }
func (deadConn) RemoteAddr() string { return "" }

func (deadConn) LastProgress() time.Duration { return 0 }
