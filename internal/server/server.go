package server

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/admission"
	"github.com/ottla-io/ottla/internal/authz"
	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/quota"
	"github.com/ottla-io/ottla/internal/security"
)

// Options bound what clients can do.
type Options struct {
	MaxRequest    int           // socket.request.max.bytes
	IdleTimeout   time.Duration // connections.max.idle.ms
	SendBuffer    int           // socket.send.buffer.bytes
	ReceiveBuffer int           // socket.receive.buffer.bytes
	Backlog       int           // socket.listen.backlog.size, if it is given

	// The node-wide limits come from these two. Without Settings the defaults apply.
	Settings  *config.Node
	Resources Resources
	// Quotas meters clients; nil means no quotas.
	Quotas *quota.Manager
	// Security has the listeners with TLS or SASL; nil means that all are plaintext.
	Security *security.Endpoints
	// Authorizer is nil if every client may do everything.
	Authorizer *authz.Authorizer

	// Of one connection: so many requests, and so many bytes of them, may be unanswered before no more is read.
	MaxInFlight      int
	MaxInFlightBytes int

	// Who the node is, for clients that say whom they mean.
	ClusterID string
	NodeID    int32

	// Image tells which features are finalized. Any goroutine.
	Image func() *image.Image
	// KRaftVersion is the finalized level of kraft.version. Any goroutine.
	KRaftVersion func() int16
}

// OptionsFrom takes the bounds from a node's settings.
func OptionsFrom(n *config.Node) Options {
	o := Options{
		MaxRequest: n.Int("socket.request.max.bytes"),
		SendBuffer: n.Int("socket.send.buffer.bytes"), ReceiveBuffer: n.Int("socket.receive.buffer.bytes"),
		MaxInFlight: 32, MaxInFlightBytes: 8 << 20, NodeID: n.NodeID, Settings: n,
	}
	if _, given := n.Given("socket.listen.backlog.size"); given {
		o.Backlog = n.Int("socket.listen.backlog.size")
	}
	if ms := n.Long("connections.max.idle.ms"); ms > 0 {
		o.IdleTimeout = time.Duration(ms) * time.Millisecond
	}
	return o
}

// Server is the listeners of a node and their connections.
type Server struct {
	env       env.Env
	o         Options
	connIDs   atomic.Uint64
	throttled atomic.Int64
	// ThrottledClients counts the same by client.
	ThrottledClients *budget.Tally
	log              *garbageLog
	logins           loginCounts
	limits
	inspection inspection

	mu        sync.Mutex
	listeners []*listener
	roles     [2]role                 // by Kind
	times     map[int16]*requestTimes // by API; all kinds of listeners share it
	conns     map[*connection]struct{}
}

// role is the state that all listeners of a kind share, also those that open later.
type role struct {
	table           map[int16]*api
	serving, closed bool
}

// listener is one of them. Until it serves, its connections wait.
type listener struct {
	s        *Server
	name     string
	kind     Kind
	l        env.Listener
	security *security.Endpoint // nil for plaintext
	gate     *admission.Gate
	accepted atomic.Int64
	logins   loginCounts
	closed   bool           // guarded by Server.mu
	table    map[int16]*api // set before it serves
	serving  bool           // guarded by Server.mu
}

// New makes a server without listeners.
func New(e env.Env, o Options) *Server {
	s := &Server{env: e, o: o, conns: map[*connection]struct{}{}, times: map[int16]*requestTimes{}, log: newGarbageLog(e)}
	s.ThrottledClients = budget.NewTally(e.Monotonic)
	s.initLimits()
	return s
}

// Bind says whom the listeners that are there serve. It comes before Serve.
func (s *Server) Bind(t Targets) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kind := range []Kind{OnBroker, OnController} {
		v := &versions{o: &s.o, kind: kind}
		t.versions, t.sasl, t.envelopes = v, new(sasl), newEnvelopes(&t)
		v.table = bind(&t, kind)
		v.table[protocol.KeyInspect] = s.inspection.api()
		for key, a := range v.table {
			if s.times[key] == nil {
				s.times[key] = &requestTimes{name: a.name}
			}
			a.times = s.times[key]
		}
		if t.envelopes != nil {
			t.envelopes.table, t.envelopes.maxElements = v.table, s.maxElements
		}
		s.roles[kind].table = v.table
		for _, l := range s.listeners {
			if l.kind == kind {
				l.table = v.table
			}
		}
	}
}

// Listen opens a listener and returns its address, with the port filled in. Connections are taken at once and wait until Serve is
// called with the same name.
func (s *Server) Listen(name, addr string, kind Kind) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.roles[kind]
	if r.closed {
		return "", errors.New("the node is shutting down")
	}
	l := &listener{s: s, name: name, kind: kind, table: r.table, serving: r.serving, gate: s.newGate(name, kind)}
	l.security = s.o.Security.All()[name]
	var handshakeTimeout time.Duration
	if l.security != nil {
		handshakeTimeout = l.security.Profile().Timeout
	}
	var err error
	l.l, err = s.env.Net().Listen(addr, env.ListenOptions{
		MaxMessage: s.o.MaxRequest, IdleTimeout: s.o.IdleTimeout, SendBuffer: s.o.SendBuffer, ReceiveBuffer: s.o.ReceiveBuffer,
		Backlog: s.o.Backlog, Gate: l.gate, TLS: l.security.ServerTLS(), HandshakeTimeout: handshakeTimeout,
	}, l.accept)
	if err != nil {
		return "", err
	}
	s.listeners = append(s.listeners, l)
	return l.l.Addr(), nil
}

// accept makes the handler of a connection.
func (l *listener) accept(c env.Conn) env.Handler {
	k := &connection{l: l, s: l.s, conn: c, account: admission.AccountOf(c), id: l.s.connIDs.Add(1), remote: c.RemoteAddr(), local: c.LocalAddr()}
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if l.closed {
		return nil
	}
	l.accepted.Add(1)
	k.startLogin()
	l.s.conns[k] = struct{}{}
	if !k.overConnectionQuota() && !l.serving {
		k.waiting = true
		c.Pause()
	}
	return k
}

// Serve begins to read requests that come in on a listener.
func (s *Server) Serve(name string) { s.serve(func(l *listener) bool { return l.name == name }) }

// ServeAll is Serve for all listeners of a kind, including those that open later.
func (s *Server) ServeAll(kind Kind) {
	s.mu.Lock()
	s.roles[kind].serving = true
	s.mu.Unlock()
	s.serve(func(l *listener) bool { return l.kind == kind })
}

// Serving reports whether a listener reads requests.
func (s *Server) Serving(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.listeners, func(l *listener) bool { return l.name == name && l.serving })
}

func (s *Server) serve(selected func(*listener) bool) {
	s.mu.Lock()
	var waiting []*connection
	for _, l := range s.listeners {
		if selected(l) {
			l.serving = true
		}
	}
	for k := range s.conns {
		if k.waiting && k.l.serving {
			k.waiting = false
			waiting = append(waiting, k)
		}
	}
	s.mu.Unlock()
	sortByID(waiting)
	for _, k := range waiting {
		k.conn.Resume()
	}
}

// Close ends the listeners of some kinds and their connections; all of them, if no kind is named.
func (s *Server) Close(kinds ...Kind) {
	if len(kinds) == 0 {
		kinds = []Kind{OnBroker, OnController}
	}
	s.mu.Lock()
	for _, kind := range kinds {
		s.roles[kind].closed = true
	}
	s.mu.Unlock()
	s.close(func(l *listener) bool { return slices.Contains(kinds, l.kind) })
}

// CloseListener ends one listener and its connections.
func (s *Server) CloseListener(name string) {
	s.close(func(l *listener) bool { return l.name == name })
}

func (s *Server) close(closes func(*listener) bool) {
	s.mu.Lock()
	var listeners []*listener
	for _, l := range s.listeners {
		if closes(l) {
			l.closed = true
			listeners = append(listeners, l)
		}
	}
	s.listeners = slices.DeleteFunc(s.listeners, closes)
	s.mu.Unlock()
	for _, l := range listeners { // nobody new comes
		_ = l.l.Close() // there is nothing to be done about it
		l.gate.Close()
	}
	s.mu.Lock()
	var conns []*connection
	for k := range s.conns {
		if closes(k.l) {
			conns = append(conns, k)
		}
	}
	s.mu.Unlock()
	sortByID(conns)
	for _, k := range conns {
		k.conn.Close()
	}
}

// Connections is the number of open connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

func (s *Server) forget(k *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, k)
}
