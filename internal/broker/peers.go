package broker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// peers holds the connections of this broker's coordinators to other brokers. Each API has a
// connection of its own, because responses come in order and a request of one API may wait for
// a request of another.
type peers struct {
	dialer rpc.Dialer

	mu      sync.Mutex
	clients map[peerKey]*rpc.Client
	closed  bool
}

type peerKey struct {
	broker int32
	api    int16
}

// peer returns the client for a broker's current inter-broker endpoint; nil if it has none.
func (b *Broker) peer(key peerKey) *rpc.Client {
	addr := b.peerAddress(key.broker)
	b.peers.mu.Lock()
	defer b.peers.mu.Unlock()
	if b.peers.closed || addr == "" {
		return nil
	}
	if b.peers.clients[key] == nil {
		b.peers.clients[key] = b.peers.dialer.NewClient(b.env, rpc.Peer{
			ClientID: fmt.Sprintf("broker-%d-%s", b.id, protocol.Lookup(key.api).Name),
			Address:  func() string { return b.peerAddress(key.broker) },
		})
	}
	return b.peers.clients[key]
}

// peerAddress is empty for a broker that is fenced or not registered.
func (b *Broker) peerAddress(id int32) string {
	n, ok := reachable(b.Image().Cluster.Broker(id), b.cfg.InterBrokerListener)
	if !ok || n.fenced {
		return ""
	}
	return config.HostPort{Host: n.host, Port: int(n.port)}.String()
}

// dropPeers closes the connections to brokers that were fenced, so that requests to
// them fail now and not at their timeout. With shutdown it closes all, for good.
func (b *Broker) dropPeers(shutdown bool) {
	var stale []*rpc.Client
	b.peers.mu.Lock()
	b.peers.closed = b.peers.closed || shutdown
	for _, key := range slices.SortedFunc(maps.Keys(b.peers.clients), func(x, y peerKey) int {
		return cmp.Or(cmp.Compare(x.broker, y.broker), cmp.Compare(x.api, y.api))
	}) {
		if c := b.peers.clients[key]; shutdown || c.Addr() == "" {
			stale = append(stale, c)
			delete(b.peers.clients, key)
		}
	}
	b.peers.mu.Unlock()
	for _, c := range stale {
		c.Close()
	}
}

// sendToPeer sends a coordinator's request to a broker. Markers for this one are a function call.
func (b *Broker) sendToPeer(broker int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	if markers, ok := req.(*protocol.WriteTxnMarkersRequest); ok && broker == b.id {
		b.WriteTxnMarkers(nil, markers, func(resp *protocol.WriteTxnMarkersResponse) { done(resp, nil) })
		return
	}
	c := b.peer(peerKey{broker, req.APIKey()})
	if c == nil {
		done(nil, kerr.BrokerNotAvailable)
		return
	}
	c.Send(req, version, b.requestTimeout, done)
}
