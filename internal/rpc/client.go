package rpc

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// Errors of Client.Send, besides those of dialling and of encoding the request.
var (
	ErrTimeout      = errors.New("no answer in time")
	ErrDisconnected = errors.New("the connection broke before the answer came")
	ErrClosed       = errors.New("the client is closed")
	ErrNoAddress    = errors.New("the node has no known address")
)

// ConnectError wraps the error of a request that got no connection: the dial or the handshake failed, or
// outlasted the request's timeout.
type ConnectError struct{ error }

func (e ConnectError) Unwrap() error { return e.error }

// Client talks to one node over one connection, which it makes when there is something to send, and makes again
// after it broke. Any goroutine may use it.
type Client struct {
	e         env.Env
	dialer    Dialer
	peer      Peer
	negotiate bool

	mu         sync.Mutex // never held while a done callback runs
	addr       string     // the peer's address at the last request
	session    *session   // the established connection, or nil
	attempts   []*session // connections being set up, oldest first; at most two
	waiting    []*call    // not yet sent, in order
	sent       []*call    // in the order of the answers to come
	stream     *Stream    // of the established connection, or nil
	next       int32      // correlation id
	failures   int        // attempts to connect, since the last that succeeded
	rejections int        // failures of TLS or SASL
	outage     outage
	lineage    protocol.Lineage // of the next connection
	backoff    env.Timer        // will connect
	closed     bool
}

// call is a request under way.
type call struct {
	req           protocol.Request
	build         func(Versions) (protocol.Request, error) // makes req, if set
	key, version  int16
	correlationID int32
	frame         []byte
	oneWay        bool // nobody will answer
	isUpdate      bool // of the stream; it has no response, timer or callback
	timeout       time.Duration
	timer         env.Timer
	done          func(protocol.Response, *env.Buffer, error)
}

// ProbeClientID names the ApiVersions request by which a controller finds out whether a broker
// serves requests. The controller sends it in plaintext, also to a TLS listener.
const ProbeClientID = "controller-probe"

// NewClient makes a client for a fixed address that sends each request in exactly the version
// given, without a handshake. It is for probes and test drivers; nodes use Dialer.NewClient.
func NewClient(e env.Env, addr, clientID string) *Client {
	return &Client{e: e, addr: addr, peer: Peer{ClientID: clientID, Address: At(addr)}}
}

// Addr is the address that the client talks to.
func (c *Client) Addr() string { return c.peer.Address() }

// Send sends a request and calls done once, never inside Send: with the response, whose bytes stay
// valid, or with an error. The caller must not change the request until then.
//
// Requests wait for a connection, and fail if the attempt fails. The timeout starts again whenever a part
// of a large response arrives, so a slow link does not fail a request. A request in flight that times out
// closes the connection, because responses come in order; the others in flight then fail with
// ErrDisconnected. The peer may have carried out a request that fails here. A Produce request with
// acks=0 completes with a nil response once it is written.
func (c *Client) Send(req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, error)) {
	c.SendLent(req, version, timeout, func(resp protocol.Response, _ *env.Buffer, err error) { done(resp, err) })
}

// SendLent is Send for large answers: done is given the bytes of the answer too, and releases them when it does not look at the answer any more.
// There are none with an error.
func (c *Client) SendLent(req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, *env.Buffer, error)) {
	p, isProduce := req.(*protocol.ProduceRequest)
	c.enqueue(&call{req: req, version: version, oneWay: isProduce && p.Acks == 0, done: done}, timeout)
}

// SendBuilt is Send for a request whose content depends on the peer's API versions. build runs at
// most once, on any goroutine, and must not call the client.
func (c *Client) SendBuilt(build func(Versions) (protocol.Request, error), version int16, timeout time.Duration, done func(protocol.Response, error)) {
	c.enqueue(&call{build: build, version: version, done: func(resp protocol.Response, _ *env.Buffer, err error) { done(resp, err) }}, timeout)
}

func (c *Client) enqueue(k *call, timeout time.Duration) {
	addr := c.peer.Address()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		c.failLater(k, ErrClosed)
		return
	case addr == "":
		c.failLater(k, ErrNoAddress)
		return
	case addr != c.addr:
		for _, broken := range c.drop() {
			c.failLater(broken, c.errMoved(addr))
		}
		c.addr, c.failures = addr, 0
	}
	k.timeout, k.timer = timeout, c.e.AfterFunc(timeout, func() { c.timedOut(k) })
	c.waiting = append(c.waiting, k)
	if c.session != nil && c.session.ready() {
		c.sendWaiting()
	}
	c.connect()
}

func (c *Client) errMoved(addr string) error {
	return fmt.Errorf("%w: the node has moved from %s to %s", ErrDisconnected, c.addr, addr)
}

// prepare encodes a call in the highest version that the established connection allows.
func (c *Client) prepare(k *call) (err error) {
	if k.build != nil {
		if k.req, err = k.build(c.session.versions); err != nil {
			return err
		}
	}
	wanted, version := k.version, k.version
	if c.negotiate && !protocol.IsPrivate(k.req.APIKey()) { // a private API is not advertised
		if version, err = c.session.versions.Pick(k.req.APIKey(), wanted); err != nil {
			return err
		}
	}
	if err = c.encode(k, k.req, version); err != nil && version < wanted {
		return fmt.Errorf("%w: %w", ErrUnsupportedVersion, err)
	}
	return err
}

func (c *Client) encode(k *call, req protocol.Request, version int16) error {
	k.key, k.version, k.correlationID = req.APIKey(), version, c.next
	c.next = (c.next + 1) & math.MaxInt32
	hv := protocol.RequestHeaderVersion(k.key, k.version)
	if hv < 0 {
		return fmt.Errorf("encode request: API key %d is unknown", k.key)
	}
	h := protocol.NewRequestHeader()
	h.RequestApiKey, h.RequestApiVersion, h.CorrelationId, h.ClientId = k.key, k.version, k.correlationID, &c.peer.ClientID
	b, err := h.Encode(make([]byte, 0, 256), hv)
	if err == nil {
		k.frame, err = req.Encode(b, k.version)
	}
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	return nil
}

// outgoing hands the encoded request over to a connection.
func (k *call) outgoing() env.Outgoing {
	o := env.Outgoing{Parts: []env.Part{{Bytes: k.frame}}}
	k.req, k.frame = nil, nil
	return o
}

// failLater ends a call outside the caller's stack.
func (c *Client) failLater(k *call, err error) {
	c.e.AfterFunc(0, func() { k.end(err) })
}

// finish must be called once, without the lock, by whoever took the call out of the client's lists.
func (k *call) finish(resp protocol.Response, b *env.Buffer, err error) {
	if k.timer != nil {
		k.timer.Stop()
	}
	k.done(resp, b, err)
}

// end is finish without an answer.
func (k *call) end(err error) { k.finish(nil, nil, err) }

// sendWaiting is called with the lock held.
func (c *Client) sendWaiting() {
	for i, k := range c.waiting {
		if err := c.prepare(k); err != nil && k.isUpdate {
			c.waiting = c.waiting[i:]
			c.failConnection(err)
			return
		} else if err != nil {
			c.failLater(k, err)
			continue
		}
		c.dialer.Traffic.sent(k.frame)
		o := k.outgoing()
		if k.oneWay {
			o.Done = func() { c.written(k) }
		}
		if !k.isUpdate {
			c.sent = append(c.sent, k)
		}
		c.session.conn.Send(o)
	}
	c.waiting = nil
}

// written ends a call that nobody answers. (If it was dropped instead, its session has ended, or is about to.)
func (c *Client) written(k *call) {
	c.mu.Lock()
	found := remove(&c.sent, k)
	c.mu.Unlock()
	if found {
		k.end(nil)
	}
}

func remove(list *[]*call, k *call) bool {
	for i, other := range *list {
		if other == k {
			*list = append((*list)[:i:i], (*list)[i+1:]...)
			return true
		}
	}
	return false
}

// EstablishedAt returns the monotonic time since which the client has its connection, or false if it has none.
func (c *Client) EstablishedAt() (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil {
		return 0, false
	}
	return c.session.establishedAt, true
}

// LastProgress returns the monotonic time at which a part of a large response last arrived, or 0.
func (c *Client) LastProgress() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastProgress()
}

func (c *Client) lastProgress() time.Duration {
	if c.session == nil {
		return 0
	}
	return c.session.conn.LastProgress()
}

// extendTimeout restarts the timer of a request in flight if a response is still arriving, and reports
// whether it did. The lock is held.
func (c *Client) extendTimeout(k *call) bool {
	progress := c.lastProgress()
	remaining := progress + k.timeout - c.e.Monotonic()
	if progress == 0 || remaining <= 0 || !slices.Contains(c.sent, k) {
		return false
	}
	k.timer = c.e.AfterFunc(remaining, func() { c.timedOut(k) })
	return true
}

func (c *Client) timedOut(k *call) {
	c.mu.Lock()
	if c.extendTimeout(k) {
		c.mu.Unlock()
		return
	}
	found, addr := remove(&c.waiting, k), c.addr
	err := fmt.Errorf("%w from %s", ErrTimeout, addr)
	if c.session == nil {
		err = ConnectError{err}
	}
	var broken []*call
	if found {
		for _, s := range c.attempts {
			s.overdue = true
		}
		if c.session != nil { // its re-authentication has stalled
			broken = c.drop()
			c.connect()
		}
	}
	if !found && remove(&c.sent, k) {
		found = true
		broken = c.drop()
	}
	c.mu.Unlock()
	if !found {
		return
	}
	k.end(err)
	c.finishAll(broken, fmt.Errorf("%w: %s did not answer another request", ErrDisconnected, addr))
}

func (c *Client) finishAll(calls []*call, err error) {
	for _, k := range calls {
		k.end(err)
	}
}

// Close ends the connection. Requests under way fail with ErrClosed.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	if c.backoff != nil {
		c.backoff.Stop()
	}
	sent := c.drop() // which also removes the waiting updates
	for _, k := range append(sent, c.waiting...) {
		c.failLater(k, ErrClosed)
	}
	c.waiting = nil
}

// match finds the request of an answer and decodes it. The lock is held. After an error the connection is of no use
// any more.
func (c *Client) match(b []byte) (*call, protocol.Response, error) {
	if c.isPush(b) {
		c.dialer.Traffic.received(b)
		resp, err := c.stream.pushes.decode(b)
		if err != nil {
			return nil, nil, fmt.Errorf("decode push from %s: %w", c.addr, err)
		}
		return &c.stream.pushes, resp, nil
	}
	for len(c.sent) > 0 && c.sent[0].oneWay { // was written, or this answer would not be here
		k := c.sent[0]
		c.sent = c.sent[1:]
		c.e.AfterFunc(0, func() { k.end(nil) })
	}
	if len(c.sent) == 0 {
		return nil, nil, fmt.Errorf("%w: %s sent a response without a request", ErrDisconnected, c.addr)
	}
	k := c.sent[0]
	c.sent = c.sent[1:]
	c.dialer.Traffic.received(b)
	resp, err := k.decode(b)
	if err != nil {
		return k, nil, fmt.Errorf("decode response from %s: %w", c.addr, err)
	}
	return k, resp, nil
}

func (k *call) decode(b []byte) (protocol.Response, error) {
	d := wire.NewDecoder(b)
	var h protocol.ResponseHeader
	if err := h.Decode(d, protocol.ResponseHeaderVersion(k.key, k.version)); err != nil {
		return nil, err
	}
	if h.CorrelationId != k.correlationID {
		return nil, fmt.Errorf("correlation id is %d, not %d", h.CorrelationId, k.correlationID)
	}
	resp := protocol.NewResponse(k.key)
	switch k.key {
	case protocol.KeyInspect:
		resp = new(protocol.InspectResponse)
	case protocol.KeyReport:
		resp = new(protocol.ReportResponse)
	case protocol.KeyUsage:
		resp = new(protocol.UsageResponse)
	case protocol.KeyMirror:
		resp = new(protocol.MirrorResponse)
	}
	if err := resp.Decode(d, k.version); err != nil {
		return nil, err
	}
	return resp, nil
}
