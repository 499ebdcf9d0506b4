package inspect

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// silenceTTL is how long a failed request makes later ones fail at once, while a probe checks the
	// node in the background. So only the first page waits for a frozen node.
	silenceTTL = 5 * time.Second
	// unsupportedTTL is how long a node without the API is left alone: Kafka logs an error each time.
	unsupportedTTL = 5 * time.Minute
)

// ErrUnsupported means that a node runs, but closes the connection on a query.
var ErrUnsupported = errors.New("runs Apache Kafka or an older Ottla")

// SilentError means that requests to a node have failed since some time.
type SilentError struct{ Since time.Time }

func (e SilentError) Error() string {
	return fmt.Sprintf("no response for %s", max(time.Since(e.Since), time.Second).Truncate(time.Second))
}

// peerKey has the API, because responses come in order and a query may wait for a ListOffsets.
type peerKey struct {
	node     int32
	api      int16
	listener string
}

type peer struct {
	client *rpc.Client

	mu               sync.Mutex
	silentSince      time.Time // zero if the last request succeeded
	failedAt         time.Time
	unsupportedUntil time.Time
	probing          bool
}

// route returns where a node serves an API. It prefers the controller listener, which serves while
// the broker is still fenced.
func (i *Inspector) route(node int32, api int16) (listener, addr string, err error) {
	cfg, cluster := i.n.Config(), i.n.Image().Cluster
	if name := cfg.ControllerListeners[0]; api == protocol.KeyInspect {
		if addr := i.n.Quorum().ControllerAddress(node); addr != "" {
			return name, addr, nil
		}
		if c := cluster.Controller(node); c != nil && cluster.Broker(node) == nil {
			for _, e := range c.Endpoints {
				if e.Name == name {
					return name, config.HostPort{Host: e.Host, Port: int(e.Port)}.String(), nil
				}
			}
		}
	}
	b := cluster.Broker(node)
	if b == nil {
		return "", "", errors.New("not registered")
	}
	e, ok := b.Endpoint(cfg.InterBrokerListener)
	if !ok || e.SecurityProtocol != 0 && i.n.Security().All()[e.Name] == nil {
		return "", "", errors.New("only a broker's console can connect to it")
	}
	return e.Name, config.HostPort{Host: e.Host, Port: int(e.Port)}.String(), nil
}

func (i *Inspector) peer(node int32, api int16) (*peer, error) {
	listener, _, err := i.route(node, api)
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed {
		return nil, rpc.ErrClosed
	}
	key := peerKey{node, api, listener}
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

// Close closes the connections to other nodes.
func (i *Inspector) Close() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
	for _, p := range i.peers {
		p.client.Close()
	}
}

func (i *Inspector) send(ctx context.Context, node int32, req protocol.Request, version int16) (protocol.Response, error) {
	p, err := i.peer(node, req.APIKey())
	if err == nil {
		err = p.admit(req.APIKey())
	}
	if err != nil {
		return nil, err
	}
	sent := time.Now()
	r, err := Await(ctx, func(done func(Reply[protocol.Response])) {
		p.client.Send(req, version, Timeout, func(resp protocol.Response, err error) {
			done(Reply[protocol.Response]{Value: resp, Err: p.note(sent, err)})
		})
	})
	if err != nil {
		return nil, err
	}
	return r.Value, r.Err
}

// admit returns why a request is not worth sending.
func (p *peer) admit(api int16) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case time.Now().Before(p.unsupportedUntil):
		return ErrUnsupported
	case time.Since(p.failedAt) > silenceTTL:
		p.silentSince = time.Time{} // nobody has watched the node meanwhile
	}
	if p.silentSince.IsZero() {
		return nil
	}
	if !p.probing {
		p.probing = true
		p.probe(api)
	}
	return SilentError{p.silentSince}
}

// note records the outcome of a request, and returns the error to show.
func (p *peer) note(sent time.Time, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.silentSince = time.Time{}
		return nil
	}
	if p.failedAt = time.Now(); p.silentSince.IsZero() {
		p.silentSince = sent
	}
	return SilentError{p.silentSince}
}

// probe checks with ApiVersions whether the node is back, and then whether it takes queries.
func (p *peer) probe(api int16) {
	sent := time.Now()
	finish := func(err error, unsupported bool) {
		_ = p.note(sent, err)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.probing = false; unsupported {
			p.unsupportedUntil = time.Now().Add(unsupportedTTL)
		}
	}
	p.client.Send(protocol.NewApiVersionsRequest(), 0, Timeout, func(_ protocol.Response, err error) {
		if err != nil || api != protocol.KeyInspect {
			finish(err, false)
			return
		}
		p.client.Send(new(protocol.InspectRequest), 0, Timeout, func(_ protocol.Response, err error) {
			finish(err, errors.Is(err, rpc.ErrDisconnected))
		})
	})
}
