package server

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/admission"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
)

// anonymous is who a client is that did not say so.
const anonymous = "User:ANONYMOUS"

// connection is a client. Requests start in the order in which they came, before the answers to earlier ones are there; answers
// leave in that order.
type connection struct {
	s             *Server
	l             *listener
	conn          env.Conn
	account       *admission.Account // nil in the simulator
	id            uint64
	remote, local string
	waiting       bool // for its listener to serve; guarded by Server.mu

	// Of the reader.
	decoder  wire.Decoder
	login    login
	decoding *call
	clientID string // the last one, so that it is not copied each time

	mu                            sync.Mutex
	first, last                   *call // not answered yet, in order
	calls                         int   // whose answers are not written yet
	bytes                         int   // of their requests
	paused                        bool
	mutedUntil                    time.Duration // the end of the throttle time, or 0
	unmute                        env.Timer
	closed                        bool
	ended                         bool // Closed was called
	closeWhenDone                 bool // once the last response is written
	whenClosed                    []func()
	softwareName, softwareVersion string
}

// Opened is for connections that we make.
func (k *connection) Opened(env.Conn) {}

// Message starts a request.
func (k *connection) Message(_ env.Conn, b *env.Buffer) {
	if k.login.state == exchanging && k.login.bare {
		k.bareMessage(b)
		return
	}
	h, err := parseHeader(b.B)
	if err != nil {
		b.Release()
		k.drop("invalid request header", err)
		return
	}
	a := k.l.table[h.key]
	switch {
	case !k.permits(h.key):
		b.Release()
		return
	case a == nil:
		b.Release()
		k.drop("unsupported api", fmt.Errorf("api key %d, version %d", h.key, h.version))
		return
	case h.version < a.min || h.version > a.max:
		b.Release()
		if h.key == protocol.KeyApiVersions {
			k.unsupportedApiVersions(a, h)
			return
		}
		k.drop("unsupported version", fmt.Errorf("version %d of %s", h.version, a))
		return
	}
	x := a.make()
	if !k.begin(x.base(), a, h, b) {
		x.base().finish(callSilent)
		return
	}
	if err := k.decode(x, h); err != nil {
		k.drop("invalid request", fmt.Errorf("%s version %d: %w", a, h.version, err))
		x.base().finish(callSilent)
		return
	}
	if !k.park(x) {
		k.drop("too many waiting requests", fmt.Errorf("%s does not fit into ottla.parked.max.request.bytes", a))
		x.base().finish(callSilent)
		return
	}
	k.noteSoftware(x)
	k.run(x)
}

// begin puts a call at the end of those that are under way, and charges its memory. It returns
// false if the connection closed meanwhile.
func (k *connection) begin(c *call, a *api, h header, b *env.Buffer) bool {
	if string(h.clientID) != k.clientID {
		k.clientID = wire.String(h.clientID)
	}
	c.conn, c.api, c.frame, c.size, c.state, c.began = k, a, b, len(b.B), callOpen, k.s.env.Monotonic()
	k.mu.Lock()
	c.ctx = rpc.Context{
		ClientID: k.clientID, APIKey: h.key, APIVersion: h.version, CorrelationID: h.correlationID, Listener: k.l.name,
		Principal: k.login.principal, Authenticated: k.login.identified, TokenAuthenticated: k.login.token,
		RemoteAddr: k.remote, LocalAddr: k.local, ConnID: k.id, Quotas: k.s.o.Quotas,
		ClientSoftwareName: k.softwareName, ClientSoftwareVersion: k.softwareVersion, CloseConn: k.closeFor, Conn: k,
	}
	if a := k.s.o.Authorizer; a != nil {
		c.ctx.Authorizer = a
	}
	k.append(c)
	k.mu.Unlock()
	return c.lease.Begin(k.account, h.key, c.size)
}

// append adds a call, and stops reading when there are enough. mu is held.
func (k *connection) append(c *call) {
	c.next = nil
	if k.last == nil {
		k.first = c
	} else {
		k.last.next = c
	}
	k.last = c
	k.calls++
	k.bytes += c.size
	if !k.paused && (k.calls >= k.s.o.MaxInFlight || k.bytes >= k.s.o.MaxInFlightBytes || k.account.Short()) {
		k.paused = true
		k.conn.Pause()
	}
}

// unsupportedApiVersions answers a client from the future in version 0, so that it can ask again.
func (k *connection) unsupportedApiVersions(a *api, h header) {
	x := &typedCall[*versions, protocol.ApiVersionsRequest, protocol.ApiVersionsResponse, *protocol.ApiVersionsRequest, *protocol.ApiVersionsResponse]{}
	x.sent = x.done
	h.version = 0
	k.begin(&x.call, a, h, env.NewBuffer(0))
	x.complete(callAnswered, unsupportedVersion(a))
}

// noteSoftware keeps what a client says about itself (KIP-511).
func (k *connection) noteSoftware(x exchange) {
	c := x.base()
	if c.api.key != protocol.KeyApiVersions || c.ctx.APIVersion < 3 {
		return
	}
	if req, ok := x.request().(*protocol.ApiVersionsRequest); ok && validSoftware(req) {
		k.mu.Lock()
		k.softwareName, k.softwareVersion = req.ClientSoftwareName, req.ClientSoftwareVersion
		k.mu.Unlock()
	}
}

// answered takes the answer of a call. What can leave now leaves.
func (k *connection) answered(c *call, state callState) {
	var silent []*call
	k.mu.Lock()
	if c.frame != nil {
		c.frame.Release()
		c.frame = nil
	}
	c.state = state
	if k.ended { // Closed has emptied the list
		silent = append(silent, c)
	}
	for k.first != nil && k.first.state != callOpen {
		c := k.first
		if k.first = c.next; k.first == nil {
			k.last = nil
		}
		c.next = nil
		if c.state == callSilent || k.closed {
			silent = append(silent, c)
			continue
		}
		c.state = callDone
		k.conn.Send(env.Outgoing{Parts: c.parts, Done: c.sent})
	}
	k.mu.Unlock()
	for _, c := range silent {
		c.done()
	}
}

// finished says that the answer of a call of so many bytes was written or dropped.
func (k *connection) finished(c *call) {
	k.mu.Lock()
	k.calls--
	k.bytes -= c.size
	resume := k.paused && k.calls <= k.s.o.MaxInFlight/2 && k.bytes <= k.s.o.MaxInFlightBytes/2 && (k.calls == 0 || !k.account.Short())
	last := k.closeWhenDone && k.calls == 0
	if resume && !last {
		k.paused = false
		k.resume()
	}
	k.mu.Unlock()
	if last {
		k.conn.Close()
	}
}

// closeFor is rpc.Context.CloseConn.
func (k *connection) closeFor(reason string) { k.drop(reason, nil) }

// fail ends the connection because of an answer of ours.
func (k *connection) fail(what string, c *call, err error) {
	k.s.env.Logger().Error("Closing connection: "+what, "peer", k.remote, "api", c.api.String(), "version", c.ctx.APIVersion, "err", err)
	k.conn.Close()
}

// drop ends the connection because of what the client sent.
func (k *connection) drop(what string, err error) {
	k.mu.Lock()
	again := k.closed
	k.closed = true
	k.mu.Unlock()
	if !again {
		k.s.log.line(what, k, err)
		k.conn.Close()
	}
}

// Closed is the last call of the connection.
func (k *connection) Closed(_ env.Conn, err error) {
	k.mu.Lock()
	again := k.closed
	k.closed, k.ended = true, true
	k.stopUnmute()
	tell := k.whenClosed
	k.whenClosed = nil
	for k.first != nil { // responses must not stay behind a request that is still parked
		c := k.first
		if k.first, c.next = c.next, nil; c.state != callOpen {
			tell = append(tell, c.done)
		}
	}
	k.last = nil
	k.mu.Unlock()
	for _, fn := range tell {
		fn()
	}
	k.s.forget(k)
	k.login.stopTimer()
	var frame *env.FrameError
	switch {
	case again || err == nil:
	case errors.As(err, &frame):
		k.s.log.line("invalid frame", k, err)
	case errors.Is(err, admission.ErrStalledRequest), errors.Is(err, admission.ErrUnreadResponses), errors.Is(err, admission.ErrDisplaced):
		k.s.log.line("limit reached", k, err)
	case errors.Is(err, env.ErrFileRead):
		k.s.env.Logger().Error("Closed a connection because its response could not be read from disk; check the disk", "peer", k.remote, "error", err)
	case errors.Is(err, env.ErrHandshake):
		k.logFailedLogin(err)
	case errors.Is(err, env.ErrIdle):
		k.s.env.Logger().Debug("Closing idle connection", "peer", k.remote, "listener", k.l.name)
	default:
		k.s.env.Logger().Debug("Connection broke", "peer", k.remote, "listener", k.l.name, "err", err)
	}
}

// WhenClosed is that of rpc.Conn.
func (k *connection) WhenClosed(fn func()) {
	k.mu.Lock()
	ended := k.ended
	if !ended {
		k.whenClosed = append(k.whenClosed, fn)
	}
	k.mu.Unlock()
	if ended {
		fn()
	}
}

func sortByID(conns []*connection) {
	slices.SortFunc(conns, func(a, b *connection) int {
		if a.id < b.id {
			return -1
		}
		return 1
	})
}
