package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// silenceTTL is how long a failed request makes later ones fail at once, while a probe checks the
	// node in the background. So only the first page waits for a frozen node.
	silenceTTL = 5 * time.Second
	// probePatience is how long a request waits for that probe, so that a node that is back is not called silent once more.
	probePatience = 100 * time.Millisecond
	// unsupportedTTL is how long a node without the API gets no query: Kafka logs an error each time.
	unsupportedTTL = 5 * time.Minute
)

// ErrUnsupported means that a node runs, but does not know a query or closes the connection on it.
var ErrUnsupported = errors.New("runs Apache Kafka or an older Ottla")

// SilentError means that requests to a node have failed since some time.
type SilentError struct{ Since time.Time }

func (e SilentError) Error() string {
	return fmt.Sprintf("no response for %s", max(time.Since(e.Since), time.Second).Truncate(time.Second))
}

// IsSilence reports whether an error means that no response has come. Any other error shows that the node runs, or says
// nothing about it.
func IsSilence(err error) bool {
	return errors.As(err, new(SilentError)) || errors.Is(err, errBusy) || errors.Is(err, rpc.ErrClosed)
}

// peerKey has the API, because responses come in order and a query may wait for a ListOffsets.
type peerKey struct {
	node     int32
	api      int16
	listener string
	lane     string // empty for the connection that most queries share
}

type peer struct {
	client           *rpc.Client
	probing          atomic.Bool
	unsupportedUntil atomic.Int64 // seconds since 1970

	mu          sync.Mutex
	silentSince time.Time // zero if the last request succeeded
	failedAt    time.Time
}

// route returns where a node serves an API. It prefers the controller listener, which serves while
// the broker is still fenced.
func (i *Inspector) route(node int32, api int16) (listener, addr string, err error) {
	cfg, cluster := i.n.Config(), i.n.Image().Cluster
	if name := cfg.ControllerListeners[0]; api == protocol.KeyInspect || api == protocol.KeyDescribeQuorum {
		if addr := i.n.Quorum().ControllerAddress(node); addr != "" {
			return name, addr, nil
		}
		if c := cluster.Controller(node); c != nil && cluster.Broker(node) == nil {
			if e, ok := c.Endpoint(name); ok {
				return name, e.Address(), nil
			}
		}
	}
	b := cluster.Broker(node)
	if b == nil {
		return "", "", errors.New("not registered")
	}
	e, ok := b.Endpoint(cmp.Or(cfg.InterBrokerListener, strings.ToUpper(cfg.String("inter.broker.listener.name")), config.Plaintext))
	if !ok || e.SecurityProtocol != 0 && i.n.Security().All()[e.Name] == nil {
		return "", "", errors.New("only a broker's console can connect to it")
	}
	return e.Name, e.Address(), nil
}

func (i *Inspector) peer(node int32, api int16, lane string) (*peer, error) {
	listener, _, err := i.route(node, api)
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed {
		return nil, rpc.ErrClosed
	}
	key := peerKey{node, api, listener, lane}
	if i.peers[key] == nil {
		address := func() string {
			if now, addr, _ := i.route(node, api); now == listener {
				return addr
			}
			return ""
		}
		id := fmt.Sprintf("ottla-inspect-%d", i.n.ID())
		i.peers[key] = &peer{client: i.n.Dialer(listener).NewClient(i.n.Env(), rpc.Peer{ClientID: id, Address: address})}
	}
	return i.peers[key], nil
}

// Close ends the sampling, and closes the connections to other nodes.
func (i *Inspector) Close() {
	i.sampler.stop(false /* withSave */)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
	for _, p := range i.peers {
		p.client.Close()
	}
}

func (i *Inspector) isClosed() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.closed
}

func (i *Inspector) send(ctx context.Context, node int32, req protocol.Request, version int16) (protocol.Response, error) {
	return i.sendOn(ctx, node, "", req, version, Timeout)
}

func (i *Inspector) sendOn(ctx context.Context, node int32, lane string, req protocol.Request, version int16, timeout time.Duration) (protocol.Response, error) {
	p, err := i.peer(node, req.APIKey(), lane)
	if err == nil {
		err = p.admit(ctx)
	}
	if err != nil {
		return nil, err
	}
	r, err := Await(ctx, func(done func(Reply[protocol.Response])) {
		p.send(req, version, timeout, func(resp protocol.Response, err error) { done(Reply[protocol.Response]{Value: resp, Err: err}) })
	})
	return r.Value, cmp.Or(err, r.Err)
}

// admit fails for a node that was silent a moment ago, unless a probe shows at once that it is back.
func (p *peer) admit(ctx context.Context) error {
	if p.silence() == nil {
		return nil
	}
	if p.probing.CompareAndSwap(false, true) {
		ctx, cancel := context.WithTimeout(ctx, probePatience)
		defer cancel()
		_, _ = Await(ctx, func(done func(error)) { // the probe notes its outcome
			p.probe(func(err error) {
				p.probing.Store(false)
				done(err)
			})
		})
	}
	return p.silence()
}

// silence returns the error of a node that was silent a moment ago, or nil.
func (p *peer) silence() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.failedAt) > silenceTTL {
		p.silentSince = time.Time{} // nobody has watched the node meanwhile
	}
	if p.silentSince.IsZero() {
		return nil
	}
	return SilentError{p.silentSince}
}

// send repeats a request whose connection broke, if the node responds to a probe. A node that then
// closes the connection again does not have the API, and gets only probes.
func (p *peer) send(req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, error)) {
	sent := time.Now()
	if sent.Unix() < p.unsupportedUntil.Load() {
		p.probe(func(err error) { done(nil, cmp.Or(err, ErrUnsupported)) })
		return
	}
	attempt := func(disconnected func()) {
		p.client.Send(req, version, timeout, func(resp protocol.Response, err error) {
			if errors.Is(err, rpc.ErrDisconnected) && req.APIKey() == protocol.KeyInspect {
				disconnected()
			} else {
				done(resp, p.note(sent, err))
			}
		})
	}
	ifAlive := func(next func()) func() {
		return func() {
			p.probe(func(err error) {
				if err != nil {
					done(nil, err)
				} else {
					next()
				}
			})
		}
	}
	giveUp := func() {
		p.unsupportedUntil.Store(time.Now().Add(unsupportedTTL).Unix())
		done(nil, ErrUnsupported)
	}
	attempt(ifAlive(func() { attempt(ifAlive(giveUp)) }))
}

// probe checks with ApiVersions whether the node responds.
func (p *peer) probe(done func(error)) {
	sent := time.Now()
	p.client.Send(protocol.NewApiVersionsRequest(), 0, Timeout, func(_ protocol.Response, err error) { done(p.note(sent, err)) })
}

// note records the outcome of a request, and returns the error to show.
func (p *peer) note(sent time.Time, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.silentSince = time.Time{}
		return nil
	}
	p.unsupportedUntil.Store(0) // the node may come back as another program
	if p.failedAt = time.Now(); p.silentSince.IsZero() {
		p.silentSince = sent
	}
	return SilentError{p.silentSince}
}
