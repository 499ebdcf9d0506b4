package server

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/limits/admission"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/server/authz"
	"github.com/ottla-io/ottla/internal/traffic"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Options configure a Server.
type Options struct {
	MaxRequest    int           // socket.request.max.bytes
	IdleTimeout   time.Duration // connections.max.idle.ms
	SendBuffer    int           // socket.send.buffer.bytes, or 0 if it is not set
	ReceiveBuffer int           // socket.receive.buffer.bytes, or 0 if it is not set
	Backlog       int           // socket.listen.backlog.size, or 0 if it is not set

	// The node-wide limits are derived from Settings and Resources. Without Settings the defaults
	// apply.
	Settings  *config.Node
	Resources Resources
	// The alarms raise a condition when clients reach one of those limits. They may be nil.
	ConnectionAlarm, MemoryAlarm *budget.Alarm
	// Conditions, if set, has the table of refusals, which the server feeds.
	Conditions *condition.Set
	// Quotas meters clients; nil means no quotas.
	Quotas *quota.Manager
	// Security has the listeners with TLS or SASL; nil means that all are plaintext.
	Security *security.Endpoints
	// Authorizer is nil if every client may do everything.
	Authorizer *authz.Authorizer

	// The server stops reading a connection while it has MaxInFlight unanswered requests, or
	// unanswered requests of MaxInFlightBytes in total. With Produce requests it stops earlier; see flow.go.
	MaxInFlight int
	// MaxProducesInFlight, if positive, replaces MaxInFlight for Produce. Behind a slow follower, a write waits
	// for that many requests of every other producer. An idempotent producer sends up to five.
	MaxProducesInFlight int
	// ExemptsSmallProduces lifts MaxProducesInFlight while a connection's requests are small.
	ExemptsSmallProduces bool
	MaxInFlightBytes     int

	// ClusterID and NodeID are compared with those that a client expects (KIP-1242).
	ClusterID string
	NodeID    int32

	// Image returns the image that has the finalized features. It is called from any goroutine.
	Image func() *image.Image
	// KRaftVersion returns the finalized kraft.version. It is called from any goroutine.
	KRaftVersion func() int16
}

// OptionsFrom builds Options from a node's static configuration.
func OptionsFrom(n *config.Node) Options {
	const producesKey = "ottla.max.in.flight.produce.requests"
	_, limitsProduces := n.Given(producesKey)
	o := Options{
		MaxRequest: n.Int("socket.request.max.bytes"),
		SendBuffer: n.SocketBuffer("socket.send.buffer.bytes"), ReceiveBuffer: n.SocketBuffer("socket.receive.buffer.bytes"),
		MaxInFlight: 32, MaxInFlightBytes: 8 << 20, NodeID: n.NodeID, Settings: n,
		MaxProducesInFlight: n.Int(producesKey), ExemptsSmallProduces: !limitsProduces,
	}
	if _, given := n.Given("socket.listen.backlog.size"); given {
		o.Backlog = n.Int("socket.listen.backlog.size")
	}
	if ms := n.Long("connections.max.idle.ms"); ms > 0 {
		o.IdleTimeout = duration.Millis(ms)
	}
	return o
}

// Server holds the listeners of a node and their connections.
type Server struct {
	env       env.Env
	opts      Options
	connIDs   atomic.Uint64
	throttled atomic.Int64 // requests and connections that a quota has throttled
	// ThrottledClients counts the throttled requests by client.
	ThrottledClients *budget.Tally
	disconnects      *disconnectLog
	logins           loginCounts
	limits
	inspection inspection
	refusal    refusal
	// reporter is nil until OnReport has been called.
	reporter  atomic.Pointer[Reporter]
	allTopics atomic.Pointer[allTopicsSize] // see allTopicsBytes

	traffic          *traffic.Table
	reportingTraffic sync.Mutex

	mu        sync.Mutex
	listeners []*listener
	kinds     [2]kindState            // by Kind
	times     map[int16]*requestTimes // by API key; shared by all listeners

	consumerFetches, followerFetches requestTimes

	conns        map[*connection]struct{}
	lineages     map[uuid.UUID][]*connection         // by protocol.Lineage.Client
	byCredential map[string]map[*connection]struct{} // see sasl.Identity.Credential
}

// kindState is the state that all listeners of a Kind share, including those that open later.
type kindState struct {
	table           map[int16]*api
	serving, closed bool
}

// listener is one listening socket. Its connections are not read until it is serving.
type listener struct {
	server   *Server
	name     string
	kind     Kind
	socket   env.Listener
	security *security.Endpoint // nil for plaintext
	gate     *admission.Gate    // enforces the limits on connections and memory
	accepted atomic.Int64
	logins   loginCounts
	closed   bool           // guarded by Server.mu
	table    map[int16]*api // the APIs by key; set before the listener serves
	serving  bool           // guarded by Server.mu
}

// New returns a server without listeners.
func New(e env.Env, o Options) *Server {
	s := &Server{
		env: e, opts: o, disconnects: newDisconnectLog(e),
		consumerFetches: requestTimes{name: "FetchConsumer"}, followerFetches: requestTimes{name: "FetchFollower"},
		conns: map[*connection]struct{}{}, times: map[int16]*requestTimes{}, lineages: map[uuid.UUID][]*connection{},
		byCredential: map[string]map[*connection]struct{}{},
	}
	s.ThrottledClients = budget.NewTally(e.Monotonic)
	s.traffic = traffic.NewTable(traffic.LimitsFor(o.Resources.Memory()), e.Monotonic(), s.existingTopic)
	s.initLimits()
	o.Conditions.ForgetCreatedTopics(s.lacksTopic)
	return s
}

// Bind connects the dispatch table to the node's handlers. Call it before Serve.
func (s *Server) Bind(t Targets) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kind := range []Kind{OnBroker, OnController} {
		v := &versionsHandler{opts: &s.opts, kind: kind}
		t.versions, t.sasl, t.envelopes = v, new(sasl), newEnvelopes(&t)
		t.cluster = newClusterDescriber(s, &t, kind)
		v.table = buildTable(&t, kind)
		v.table[protocol.KeyInspect] = ownAPI(protocol.KeyInspect, &s.inspection, (*inspection).inspect)
		if kind == OnController && t.Reports != nil {
			v.table[protocol.KeyReport] = ownAPI(protocol.KeyReport, t.Reports, ReportHandler.report)
		}
		if kind == OnController && t.Usage != nil {
			v.table[protocol.KeyUsage] = ownAPI(protocol.KeyUsage, t.Usage, UsageHandler.usage)
		}
		addMirrorAPI(v.table, &t, kind)
		for key, a := range v.table {
			if s.times[key] == nil {
				s.times[key] = &requestTimes{name: a.name}
			}
			a.times = s.times[key]
		}
		if t.envelopes != nil {
			t.envelopes.table, t.envelopes.maxElements = v.table, s.maxElements
		}
		s.kinds[kind].table = v.table
		for _, l := range s.listeners {
			if l.kind == kind {
				l.table = v.table
			}
		}
	}
}

// Listen opens a listener and returns its address, with the port filled in. It accepts connections
// at once, but does not read them until Serve is called with the same name.
func (s *Server) Listen(name, addr string, kind Kind) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.kinds[kind]
	if r.closed {
		return "", errors.New("the node is shutting down")
	}
	l := &listener{server: s, name: name, kind: kind, table: r.table, serving: r.serving, gate: s.newGate(name, kind)}
	l.security = s.opts.Security.All()[name]
	var handshakeTimeout time.Duration
	if l.security != nil {
		handshakeTimeout = l.security.Profile().Timeout
	}
	var err error
	l.socket, err = s.env.Net().Listen(addr, env.ListenOptions{
		MaxMessage: s.opts.MaxRequest, IdleTimeout: s.opts.IdleTimeout,
		SendBuffer: s.opts.SendBuffer, ReceiveBuffer: s.opts.ReceiveBuffer,
		Backlog: s.opts.Backlog, Gate: l.gate, TLS: l.security.ServerTLS(), HandshakeTimeout: handshakeTimeout,
	}, l.accept)
	if err != nil {
		return "", err
	}
	s.listeners = append(s.listeners, l)
	return l.socket.Addr(), nil
}

// accept returns the handler of a new connection, or nil to reject it.
func (l *listener) accept(c env.Conn) env.Handler {
	conn := &connection{
		listener: l, server: l.server, socket: c, account: admission.AccountOf(c),
		id: l.server.connIDs.Add(1), remote: c.RemoteAddr(), answered: budget.Recent{Period: windowPeriod},
	}
	conn.meter = l.server.traffic.NewMeter(hostOf(conn.remote))
	conn.loginTime.Store(int64(l.server.env.Monotonic()))
	l.server.mu.Lock()
	defer l.server.mu.Unlock()
	if l.closed {
		return nil
	}
	l.accepted.Add(1)
	conn.startLogin()
	l.server.conns[conn] = struct{}{}
	if !conn.enforceConnectionQuota() && !l.serving {
		conn.awaitsServing = true
		c.Pause()
	}
	return conn
}

// Serve starts reading requests on a listener.
func (s *Server) Serve(name string) { s.serve(func(l *listener) bool { return l.name == name }) }

// ServeAll is Serve for all listeners of a kind, including those that open later.
func (s *Server) ServeAll(kind Kind) {
	s.mu.Lock()
	s.kinds[kind].serving = true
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
	for conn := range s.conns {
		if conn.awaitsServing && conn.listener.serving {
			conn.awaitsServing = false
			waiting = append(waiting, conn)
		}
	}
	s.mu.Unlock()
	sortByID(waiting)
	for _, conn := range waiting {
		conn.socket.Resume()
	}
}

// Close closes the listeners of the given kinds, or of all kinds, and their connections.
func (s *Server) Close(kinds ...Kind) {
	if len(kinds) == 0 {
		kinds = []Kind{OnBroker, OnController}
	}
	s.mu.Lock()
	for _, kind := range kinds {
		s.kinds[kind].closed = true
	}
	s.mu.Unlock()
	s.close(func(l *listener) bool { return slices.Contains(kinds, l.kind) })
}

// CloseListener closes one listener and its connections.
func (s *Server) CloseListener(name string) {
	s.close(func(l *listener) bool { return l.name == name })
}

func (s *Server) close(selected func(*listener) bool) {
	s.mu.Lock()
	var listeners []*listener
	for _, l := range s.listeners {
		if selected(l) {
			l.closed = true
			listeners = append(listeners, l)
		}
	}
	s.listeners = slices.DeleteFunc(s.listeners, selected)
	s.mu.Unlock()
	// Close the listeners before their connections, so that no new connection arrives meanwhile.
	for _, l := range listeners {
		_ = l.socket.Close() // nothing can be done about an error
		l.gate.Close()
	}
	for _, conn := range s.connectionsOf(selected) {
		conn.socket.Close()
	}
}

// connectionsOf returns the open connections of the selected listeners, sorted by id.
func (s *Server) connectionsOf(selected func(*listener) bool) []*connection {
	s.mu.Lock()
	var conns []*connection
	for conn := range s.conns {
		if selected(conn.listener) {
			conns = append(conns, conn)
		}
	}
	s.mu.Unlock()
	sortByID(conns)
	return conns
}

// Connections returns the number of open connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

func (s *Server) forget(conn *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
	s.leaveLineage(conn)
	s.forgetLogin(conn)
}
