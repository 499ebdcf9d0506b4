package channel

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Sender sends requests to the active controller.
type Sender interface {
	// Send calls done once, from any goroutine. ctx is the client request that is being forwarded,
	// or nil for the node's own request.
	Send(ctx *rpc.Context, req protocol.Request, version int16, done func(protocol.Response, error))
}

// Forwarder is a Sender that also tells how far the metadata log was committed after a request.
type Forwarder interface {
	Sender
	// Forward sends a client's request in the client's version. highWatermark covers the request's
	// records. It is -1 unless the controller is a remote one that reports it, which Kafka's do not.
	Forward(ctx *rpc.Context, req protocol.Request, done func(resp protocol.Response, highWatermark int64, err error))
}

// ErrNoController is the error of a request that timed out before an active controller responded.
var ErrNoController = errors.New("no active controller could be reached in time")

// retryDelay is the pause before a request is retried on the same controller.
const retryDelay = 50 * time.Millisecond

// reopenDelay is the pause before a connection that Options.KeepOpen asks for is made again.
const reopenDelay = time.Second

// Options configure a Manager.
type Options struct {
	NodeID   int32
	ClientID string
	// Timeout limits the whole request, including the time spent waiting for an active controller.
	Timeout time.Duration
	// AttemptTimeout, if set, is how long a request waits on one connection before the channel
	// retries it on a new connection. Set it only if all requests are safe to repeat.
	AttemptTimeout time.Duration
	Dialer         rpc.Dialer
	// KeepOpen connects before the first request, and again after the controller has closed an idle
	// connection. Rare requests then do not wait for TCP, TLS, ApiVersions and SASL.
	KeepOpen bool
	// OnDisconnect, if set, runs when the connection breaks or another controller becomes active.
	OnDisconnect func()
	// Local handles a request inside the process, and returns false for an API that controllers do
	// not serve. It is nil unless this node is a controller. See LocalController.
	Local func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool
	// Address returns a controller's host:port, or "" if unknown. It is called from any goroutine.
	Address func(id int32) string
}

// Manager is the Sender of a real node (Kafka's NodeToControllerChannelManager). It calls the
// active controller directly if that runs in this process, and over one connection otherwise. A
// request waits while there is no active controller, and is retried after NOT_CONTROLLER or a
// network error. Forwarded changes keep their order (order.go). Only functions that run on its env.Queue access its state.
type Manager struct {
	Options
	env        env.Env
	queue      env.Queue
	leader     raft.LeaderAndEpoch
	client     *rpc.Client
	lastClient *rpc.Client   // stays when client is closed
	waiting    []*request    // requests other than changes that wait for an active controller or for a retry
	inFlight   []*request    // requests that client has and has not completed, oldest first; see in_flight.go
	hasBroken  bool          // a connection to the leader has broken or failed since its epoch became known
	refusedAt  time.Duration // the monotonic time of the last NOT_CONTROLLER
	changes    changeQueue
	retryTimer env.Timer // set while a retry is scheduled
}

// request is a request that has not completed yet.
type request struct {
	ctx       rpc.Context
	forwarded bool // sent on behalf of a client
	isChange  bool // forwarded, and able to change the metadata
	req       protocol.Request
	version   int16
	deadline  time.Duration
	timer     env.Timer
	attempt   int                            // number of the current attempt; responses to earlier ones are ignored
	breaks    int                            // see noteBreak
	sentTo    raft.LeaderAndEpoch            // the target of the last attempt
	sentAt    time.Duration                  // the monotonic time of the last attempt over a connection
	done      func(protocol.Response, error) // nil once called

	endsWithClient bool // the client has asked for this itself, unlike for the creation of a topic on first use

	highWatermark int64 // from the last response; see Forwarder
}

// New returns a Manager that knows no controller yet. Register it with raft as a leader listener.
func New(e env.Env, name string, o Options) *Manager {
	return &Manager{Options: o, env: e, queue: e.NewQueue(name), leader: raft.LeaderAndEpoch{LeaderID: raft.NoNode}}
}

// Send implements Sender.
func (m *Manager) Send(ctx *rpc.Context, req protocol.Request, version int16, done func(protocol.Response, error)) {
	m.enqueue(ctx, &request{req: req, version: version, done: done})
}

// Forward implements Forwarder.
func (m *Manager) Forward(ctx *rpc.Context, req protocol.Request, done func(protocol.Response, int64, error)) {
	r := &request{req: req, version: ctx.APIVersion, highWatermark: -1, endsWithClient: true}
	r.done = func(resp protocol.Response, err error) { done(resp, r.highWatermark, err) }
	m.enqueue(ctx, r)
}

func (m *Manager) enqueue(ctx *rpc.Context, r *request) {
	if ctx != nil {
		r.ctx, r.forwarded = *ctx, true
		r.isChange = AsksForChange(r.req)
	} else {
		r.ctx = rpc.Context{ClientID: m.ClientID, Principal: "User:ANONYMOUS"}
	}
	r.ctx.APIKey, r.ctx.APIVersion = r.req.APIKey(), r.version
	m.queue.Post("send", func() {
		r.deadline = m.env.Monotonic() + m.Timeout
		r.timer = m.queue.After(m.Timeout, "request timeout", func() { m.expire(r) })
		if r.isChange {
			m.changes.requests = append(m.changes.requests, r)
			m.sendChanges()
		} else {
			m.attemptSend(r)
		}
	})
}

// Close fails the waiting requests and closes the connection. Later responses are dropped.
func (m *Manager) Close() {
	m.queue.Post("close", func() {
		for _, r := range slices.Concat(m.waiting, m.changes.requests[m.changes.sent:]) {
			m.finish(r, nil, ErrNoController)
		}
		m.waiting, m.KeepOpen = nil, false
		m.disconnect()
		m.leader = raft.LeaderAndEpoch{LeaderID: raft.NoNode}
	})
}

func (m *Manager) finish(r *request, resp protocol.Response, err error) {
	if r.done == nil {
		return
	}
	r.timer.Stop()
	m.forgetSent(r)
	if r.isChange {
		m.removeChange(r)
	}
	done := r.done
	r.done = nil
	done(resp, err)
}

// attemptSend sends a request to the active controller. If no controller is known, it adds the
// request to c.waiting.
func (m *Manager) attemptSend(r *request) {
	r.attempt++
	r.sentTo = m.leader
	attempt := r.attempt
	onResponse := func(resp protocol.Response, highWatermark int64, err error) {
		m.queue.Post("response", func() {
			r.highWatermark = highWatermark
			m.handleResponse(r, attempt, resp, err)
		})
	}
	switch {
	case r.done == nil: // the request has timed out meanwhile
	case !m.knowsController():
		m.waiting = append(m.waiting, r)
	case m.leader.LeaderID == m.NodeID && m.Local != nil:
		if !m.Local(&r.ctx, r.req, func(resp protocol.Response) { onResponse(resp, -1, nil) }) {
			m.finish(r, nil, fmt.Errorf("controllers do not serve API key %d", r.req.APIKey()))
		}
	default:
		m.ensureClient()
		m.noteSent(r)
		m.send(r, onResponse)
	}
}

func (m *Manager) knowsController() bool { return m.leader.LeaderID != raft.NoNode }

func (m *Manager) ensureClient() {
	if m.client == nil {
		m.client = m.newClient(m.leader.LeaderID)
		m.lastClient = m.client
	}
}

// open makes one attempt to connect for KeepOpen. If that fails, the next request connects.
func (m *Manager) open() {
	if id := m.leader.LeaderID; m.KeepOpen && id != raft.NoNode && (id != m.NodeID || m.Local == nil) {
		m.ensureClient()
		m.client.Send(protocol.NewApiVersionsRequest(), 0, m.Timeout, func(protocol.Response, error) {})
	}
}

func (m *Manager) onDisconnect() {
	if m.OnDisconnect != nil {
		m.OnDisconnect()
	}
	m.queue.Post("disconnected", func() {
		m.hasBroken = true
		m.changes.isAccepting = false // the next connection may lead to a new process
		if m.KeepOpen {
			m.queue.After(reopenDelay, "reopen", m.open)
		}
	})
}

// newClient continues the lineage of the earlier clients, in case a controller is active a second time.
func (m *Manager) newClient(id int32) *rpc.Client {
	peer := rpc.Peer{
		Name: fmt.Sprint("controller ", id), ClientID: m.ClientID,
		Address: func() string { return m.Address(id) }, OnDisconnect: m.onDisconnect,
	}
	if m.lastClient != nil {
		return m.lastClient.Successor(peer)
	}
	return m.Dialer.NewClient(m.env, peer)
}

func (m *Manager) handleResponse(r *request, attempt int, resp protocol.Response, err error) {
	switch {
	case r.done == nil || attempt != r.attempt: // the response is too late; drop it
	case errors.Is(err, rpc.ErrUnsupportedVersion), errors.Is(err, ErrEnvelope), errors.Is(err, errUnreadable):
		m.finish(r, nil, err)
	case err != nil || IsNotController(resp):
		m.noteFailure(err)
		if r.isChange && m.noteBreak(r, err) {
			m.withdrawChanges(r)
			m.finish(r, nil, err)
			return
		}
		m.retry(r)
	default:
		if r.isChange && r.sentTo == m.leader && MayHaveChanged(resp) {
			m.changes.isAccepting = true
		}
		m.finish(r, resp, nil)
	}
}

// retry sends a request again when the leader has changed, or retryDelay has passed.
func (m *Manager) retry(r *request) {
	m.forgetSent(r)
	if r.isChange {
		m.withdrawChanges(r)
	} else {
		m.waiting = append(m.waiting, r)
	}
	switch {
	case r.sentTo != m.leader: // a new controller was elected meanwhile
		m.retryWaiting()
	case m.retryTimer == nil:
		m.retryTimer = m.queue.After(retryDelay, "retry", m.retryWaiting)
	}
}

func (m *Manager) retryWaiting() {
	if m.retryTimer != nil {
		m.retryTimer.Stop()
		m.retryTimer = nil
	}
	waiting := m.waiting
	m.waiting = nil
	for _, r := range waiting {
		m.attemptSend(r)
	}
	m.sendChanges()
}

func (m *Manager) disconnect() {
	if m.client != nil {
		m.client.Close()
		m.client = nil
	}
	m.inFlight = nil
}

// HandleLeaderChange implements raft.LeaderListener. The quorum's leader is the active controller.
func (m *Manager) HandleLeaderChange(l raft.LeaderAndEpoch) {
	m.queue.Post("leader change", func() {
		if l != m.leader {
			m.reviewConnection(l)
			m.hasBroken = m.hasBroken && l.LeaderID == raft.NoNode
			m.changes.isAccepting = false
			if m.OnDisconnect != nil && l.LeaderID != raft.NoNode {
				m.OnDisconnect()
			}
		}
		m.leader = l
		if m.retryWaiting(); m.client == nil {
			m.open()
		}
	})
}
