package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/duration"
)

// tracked is one attempt at a request. franz-go encodes a request just before it writes it, so AppendTo is where
// the negotiated version is checked, and from where the request may have left this machine.
type tracked struct {
	kmsg.Request
	api
	link    *link
	sent    atomic.Bool
	refusal atomic.Pointer[Error] // why the negotiated version cannot carry the request
}

// track takes the mark of SafeToRepeat off a request.
func track(req kmsg.Request) *tracked {
	t := &tracked{Request: req, api: apiOf(req)}
	if r, ok := req.(repeatable); ok {
		t.Request = r.Request
	}
	return t
}

// AppendTo returns nil for a request that must not be sent, which franz-go then fails without writing a byte.
func (t *tracked) AppendTo(dst []byte) []byte {
	t.link.endLogin()
	if refusal := checkVersion(t.Request); refusal != nil {
		t.refusal.Store(refusal)
		return nil
	}
	t.sent.Store(true)
	return t.Request.AppendTo(dst)
}

// MaxVersion keeps OffsetFetch and OffsetCommit to the versions that identify a topic by its name.
func (t *tracked) MaxVersion() int16 {
	if key := kmsg.Key(t.Key()); key == kmsg.OffsetFetch || key == kmsg.OffsetCommit {
		return min(9, t.Request.MaxVersion())
	}
	return t.Request.MaxVersion()
}

// At returns a requestor that makes one attempt for each request, at one address. The attempt fails with a *NodeError
// if the node stays silent for wait, or for as long as the client's settings allow if that is less.
func (a *Client) At(address string, wait time.Duration) kmsg.Requestor {
	return direct{a, address, wait}
}

type direct struct {
	client  *Client
	address string
	wait    time.Duration
}

func (d direct) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	wait := min(d.client.Timeout, d.client.FirstByteWait(d.wait))
	return d.client.send(ctx, d.address, req, wait, wait)
}

// Send makes one attempt at one address, with the client's usual waits. If no response comes, the error is a *NodeError.
func (a *Client) Send(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	return a.At(address, cmp.Or(a.Hurry, a.Timeout)).Request(ctx, req)
}

// send allows a node to be silent for connectWait on a new connection, and for responseWait once it has the request.
func (a *Client) send(ctx context.Context, address string, req kmsg.Request, connectWait, responseWait time.Duration) (_ kmsg.Response, err error) {
	if err := a.checkServed(address, req.Key()); err != nil {
		return nil, err
	}
	t := track(req)
	if ctx.Err() != nil {
		return nil, nodeError(ctx, address, t, 0, ctx.Err())
	}
	if t.link, err = a.links.get(linkKey{address, t.viaController && t.effect == reads}, a.opts); err != nil {
		return nil, err
	}
	began := time.Now()
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, linkContextKey{}, t.link))
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		a.watch(ctx, address, t, connectWait, responseWait)
		cancel(context.DeadlineExceeded)
	})
	resp, err := t.link.client.SeedBrokers()[0].Request(ctx, t)
	if err == nil {
		a.learnAddresses(resp)
		return resp, nil
	}
	if refusal := t.refusal.Load(); refusal != nil {
		return nil, *refusal
	}
	err = nodeError(ctx, address, t, time.Since(began), err)
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) { // later requests would queue behind this one
		a.links.drop(t.link)
	}
	return nil, err
}

// watch returns when ctx ends, or when a node has been silent for too long. Each wait counts from the node's latest
// byte, because a response may be large, or may stand in line behind others. A node that has begun a login is not
// frozen, so the login gets request.timeout.ms, as in Java's clients.
func (a *Client) watch(ctx context.Context, address string, req *tracked, connectWait, responseWait time.Duration) {
	if setup := a.settings.Millis("socket.connection.setup.timeout.ms"); setup > 0 {
		connectWait = min(connectWait, setup)
	}
	requestTimeout := a.settings.Millis("request.timeout.ms")
	if req.effect != changesOnce { // another node may serve it
		responseWait = min(responseWait, requestTimeout+serverWait(req.Request))
	}
	if p, ok := req.Request.(*privateRequest); ok {
		responseWait = a.Timeout + p.serverWait
	}
	for since := time.Now(); ; {
		heard, isLoggingIn := req.link.state()
		if heard.After(since) {
			since = heard
		}
		limit, what := connectWait, "a connection to "+address
		if req.sent.Load() {
			limit, what = responseWait, address+" to respond to "+req.description()
		} else if isLoggingIn {
			limit, what = min(a.Timeout, max(connectWait, requestTimeout)), "the login at "+address
		}
		left := limit - time.Since(since)
		if left <= 0 {
			return
		}
		a.tellAfter(since, "Waiting for "+what+".")
		if Sleep(ctx, min(left, quiet)) != nil {
			return
		}
	}
}

// serverWait returns the timeout that a request gives the node for its own work, or 0 if it has no such field.
func serverWait(req kmsg.Request) time.Duration {
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		return duration.Millis(r.Timeout())
	}
	return 0
}

// checkServed fails if the address is known to be a controller's, and that controller does not serve an API.
func (a *Client) checkServed(address string, key int16) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	keys, isKnown := a.served[address]
	if isKnown && key <= kmsg.MaxKey && !slices.ContainsFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key }) {
		return &NodeError{Address: address, Cause: NotServed, Err: kerr.UnsupportedVersion, api: api{name: kmsg.NameForKey(key)}}
	}
	return nil
}
