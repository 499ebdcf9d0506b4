package coordhost

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// peers holds the connections of this broker's coordinators to other brokers. Each API has a
// connection of its own. A connection delivers responses in order, so on a shared connection a
// request could block a later request of another API whose result it is waiting for.
type peers struct {
	dialer rpc.Dialer

	mu      sync.Mutex
	clients map[peerKey]*rpc.Client
	closed  bool
	// concurrent has the brokers whose latest connection has shown that they run requests concurrently.
	concurrent map[int32]bool
}

type peerKey struct {
	broker int32
	api    int16
	lane   lane
}

// lane separates the requests of one API.
type lane int8

const (
	mainLane    lane = iota
	abortLane        // abort markers, whose fsyncs must not delay the responses to commit markers
	lettersLane      // the internal topic of dead letters, which must not wait for a group's own topic that hangs
)

// laneOf returns the lane of a request. A coordinator never mixes commit and abort markers.
func laneOf(req protocol.Request) lane {
	if r, ok := req.(*protocol.WriteTxnMarkersRequest); ok && len(r.Markers) > 0 && !r.Markers[0].TransactionResult {
		return abortLane
	}
	if r, ok := req.(*protocol.ProduceRequest); ok && r.TopicData[0].Name == deadletter.Topic {
		return lettersLane
	}
	return mainLane
}

// peer returns the client for one API of a broker, and creates it on first use. It returns nil if
// the broker has no usable address, or if the Host is closed.
func (h *Host) peer(key peerKey) *rpc.Client {
	addr := h.peerAddress(key.broker)
	h.peers.mu.Lock()
	defer h.peers.mu.Unlock()
	if h.peers.closed || addr == "" {
		return nil
	}
	if h.peers.clients[key] == nil {
		h.peers.clients[key] = h.peers.dialer.NewClient(h.env, h.describePeer(key))
	}
	return h.peers.clients[key]
}

func (h *Host) describePeer(key peerKey) rpc.Peer {
	clientID := fmt.Sprintf("broker-%d-%s", h.id, protocol.Lookup(key.api).Name)
	if key.lane == lettersLane {
		clientID = topics.AdminClientID
	}
	return rpc.Peer{
		Name:     fmt.Sprint("broker ", key.broker),
		ClientID: clientID,
		Address:  func() string { return h.peerAddress(key.broker) },
	}
}

// peerAddress returns the host:port of a broker's inter-broker listener, or "" if the broker is
// fenced, is not registered or lacks that listener.
func (h *Host) peerAddress(id int32) string {
	n, ok := routing.NodeOf(h.image().Cluster.Broker(id), h.cfg.InterBrokerListener)
	if !ok || n.Fenced {
		return ""
	}
	return config.HostPort{Host: n.Host, Port: int(n.Port)}.String()
}

// closeFencedPeers closes the connections to fenced brokers, so that requests to them fail now and
// not at their timeout.
func (h *Host) closeFencedPeers() { h.closePeers(false) }

// closeAllPeers closes all connections and prevents new ones.
func (h *Host) closeAllPeers() { h.closePeers(true) }

func (h *Host) closePeers(shutdown bool) {
	var toClose []*rpc.Client
	h.peers.mu.Lock()
	h.peers.closed = h.peers.closed || shutdown
	for _, key := range slices.SortedFunc(maps.Keys(h.peers.clients), func(x, y peerKey) int {
		return cmp.Or(cmp.Compare(x.broker, y.broker), cmp.Compare(x.api, y.api), cmp.Compare(x.lane, y.lane))
	}) {
		if c := h.peers.clients[key]; shutdown || c.Addr() == "" {
			toClose = append(toClose, c)
			h.peers.clients[key] = c.Successor(h.describePeer(key)) // a marker may still be on its way
		}
	}
	h.peers.mu.Unlock()
	for _, c := range toClose {
		c.Close()
	}
}

// Send sends a coordinator's request to a broker. A WriteTxnMarkers request for this broker goes
// directly to the handler, without a connection.
func (h *Host) Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error)) {
	if markers, ok := req.(*protocol.WriteTxnMarkersRequest); ok && broker == h.id {
		h.writeTxnMarkers(nil, markers, func(resp *protocol.WriteTxnMarkersResponse) { done(resp, nil) })
		return
	}
	c := h.peer(peerKey{broker, req.APIKey(), laneOf(req)})
	if c == nil {
		done(nil, kerr.BrokerNotAvailable)
		return
	}
	isOttla := false
	c.SendBuilt(func(v rpc.Versions) (protocol.Request, error) {
		_, isOttla = v[protocol.KeyInspect]
		return req, nil
	}, version, h.requestTimeout, func(resp protocol.Response, err error) {
		h.peers.mu.Lock()
		h.peers.concurrent[broker] = isOttla
		h.peers.mu.Unlock()
		done(resp, err)
	})
}

// RunsOttla asks a broker, whose connection lists the private APIs if it does.
func (h *Host) RunsOttla(broker int32, done func(bool, error)) {
	h.Send(broker, protocol.NewApiVersionsRequest(), 0, func(_ protocol.Response, err error) { done(h.MayPipeline(broker), err) })
}

// MayPipeline implements txn.Cluster. Kafka starts a request only after its response to the previous one, so
// several small requests would take longer there than one large one.
func (h *Host) MayPipeline(broker int32) bool {
	h.peers.mu.Lock()
	defer h.peers.mu.Unlock()
	return h.peers.concurrent[broker]
}
