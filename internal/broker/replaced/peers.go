package replaced

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// A busy controller makes the metadata late on all brokers at once. If each of 30 brokers then connected
// to all others, the cluster would get 870 logins when it can least afford them. So a broker starts with
// a few peers, and keeps its connections for the next time. Their responses show whether it is the only
// one that is late. It then probes all peers, because an election can move a single partition to any of them.
const (
	firstPeers = 2
	// widenInterval is the time after which one more peer is probed. The first ones may be as far behind
	// as this broker.
	widenInterval = time.Second
	// keepConnections is how long the metadata must have been fresh for the connections to be closed.
	keepConnections = 5 * time.Minute
)

// peer is a broker that has replicas of partitions led here.
type peer struct {
	id         int32
	address    string
	partitions []ledPartition // grouped by topic
	next       int            // the index in partitions at which the next probe starts
	toSweep    int            // the partitions to probe without a pause, after new evidence
	inFlight   bool
	isProbed   bool
	// lastSign is when the peer last responded or refused a connection, or else was first probed. A refusal
	// shows that the network works, and that the peer's process is gone and so has replaced no leader.
	lastSign time.Duration
}

// ledPartition is a partition that this broker leads according to its metadata.
type ledPartition struct {
	id          partitionID
	leaderEpoch int32
}

// listPeers finds the peers and their partitions, unless it has done so for these topics already. The
// list starts behind this broker's id, so that different brokers start with different peers.
func (w *Watch) listPeers(img *image.Image) {
	if w.peersOf == img.Topics {
		return
	}
	w.forgetPeers()
	w.peersOf, w.listedAt = img.Topics, w.Env.Monotonic()
	self, byPeer := w.Config.NodeID, map[int32][]ledPartition{}
	for t := range img.Topics.All() {
		for index, p := range t.Partitions {
			for _, replica := range p.Replicas {
				if p.Leader == self && replica != self {
					byPeer[replica] = append(byPeer[replica], ledPartition{partitionID{t.ID, int32(index)}, p.LeaderEpoch})
				}
			}
		}
	}
	ids := slices.Sorted(maps.Keys(byPeer))
	start, _ := slices.BinarySearch(ids, self)
	for _, id := range slices.Concat(ids[start:], ids[:start]) {
		// A fenced broker counts too, because it may have been unfenced since this image.
		if address := img.Cluster.BrokerAddress(id, w.Config.InterBrokerListener); address != "" {
			w.peers = append(w.peers, &peer{id: id, address: address, partitions: byPeer[id]})
		}
	}
}

func (w *Watch) forgetPeers() {
	w.peers, w.peersOf = nil, nil
	w.mayBeBehind = false
}

// widenIfBehind probes all peers at once, unless the result of a probe shows that the peer's metadata is as late. One
// more record is no sign, because a controller that stops has rarely sent its last one to all brokers.
func (w *Watch) widenIfBehind(resp protocol.Response, err error) {
	applied, isLevel := w.applied.Load(), false
	if err == nil {
		offset, isTold := resp.(*protocol.FetchResponse).MetadataOffset()
		isLevel = isTold && offset <= applied.Provenance.Offset+1
	}
	if isLevel || w.mayBeBehind || !w.isStale(w.Env.Monotonic()-applied.at) {
		return
	}
	w.mayBeBehind = true
	for _, p := range w.peers {
		if !p.isProbed {
			w.probe(p)
		}
	}
}

// peersToProbe returns all peers if this broker may be the one in trouble, and otherwise the first few.
func (w *Watch) peersToProbe() []*peer {
	now := w.Env.Monotonic()
	isUnanswered := now-max(w.listedAt, w.lastAnswer) >= probeTimeout
	if w.mayBeBehind || len(w.superseded) > 0 || isUnanswered || w.DiskStalled() || w.HeartbeatSilence() > w.sessionTimeout {
		return w.peers
	}
	return w.peers[:min(firstPeers+int((now-w.listedAt)/widenInterval), len(w.peers))]
}

// clientFor returns the connection to a peer, which opens with its first request.
func (w *Watch) clientFor(p *peer) *rpc.Client {
	if w.clients[p.address] == nil {
		w.clients[p.address] = w.Dialer.NewClient(w.Env, rpc.Peer{
			Name: fmt.Sprint("broker ", p.id), ClientID: fmt.Sprintf("broker-%d-leadership-check", w.Config.NodeID), Address: rpc.At(p.address),
		})
	}
	return w.clients[p.address]
}

func (w *Watch) closeClients() {
	for _, address := range slices.Sorted(maps.Keys(w.clients)) {
		w.clients[address].Close()
	}
	clear(w.clients)
}
