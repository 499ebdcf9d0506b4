package raft

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The highest versions of the requests that this node sends.
const (
	voteVersion             = 2
	beginQuorumEpochVersion = 1
	endQuorumEpochVersion   = 1
	fetchVersion            = 18
	fetchSnapshotVersion    = 1
	addRaftVoterVersion     = 1
	removeRaftVoterVersion  = 0
	updateRaftVoterVersion  = 0
	apiVersionsVersion      = 5
)

// destination is the target of a request. The id is NoNode for a bootstrap server.
type destination struct {
	id      int32
	address string
}

// transport is Kafka's NetworkChannel: it carries requests to other nodes. done is called once,
// from any goroutine, but never inside send.
type transport interface {
	send(to destination, req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, error))
	close()
}

// rpcTransport has one connection to each address.
type rpcTransport struct {
	newClient func(destination) *rpc.Client

	mu      sync.Mutex
	clients map[string]*rpc.Client
}

func newRPCTransport(e env.Env, dialer rpc.Dialer, nodeID int32) *rpcTransport {
	clientID := "raft-client-" + strconv.Itoa(int(nodeID))
	return &rpcTransport{clients: map[string]*rpc.Client{}, newClient: func(to destination) *rpc.Client {
		peer := rpc.Peer{ClientID: clientID, Address: rpc.At(to.address)}
		if to.id != NoNode {
			peer.Name = "controller " + strconv.Itoa(int(to.id))
		}
		return dialer.NewClient(e, peer)
	}}
}

func (t *rpcTransport) send(
	to destination, req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, error),
) {
	t.mu.Lock()
	c := t.clients[to.address]
	if c == nil {
		c = t.newClient(to)
		t.clients[to.address] = c
	}
	t.mu.Unlock()
	c.Send(req, version, timeout, done)
}

func (t *rpcTransport) close() {
	t.mu.Lock()
	clients := t.clients
	t.clients = map[string]*rpc.Client{}
	t.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(clients)) {
		clients[address].Close()
	}
}

// destination picks the address of a node from its endpoints.
func (q *Quorum) destination(id int32, endpoints []Endpoint) (destination, bool) {
	e, ok := q.pickEndpoint(endpoints)
	if !ok {
		return destination{}, false
	}
	return destination{id, e.Address()}, true
}

// send sends a request. toEvent turns the response or the failure into an event for the queue.
func (q *Quorum) send(to destination, req protocol.Request, version int16, toEvent func(protocol.Response, error) Event) {
	q.net.send(to, req, version, q.cfg.RequestTimeout, func(resp protocol.Response, err error) {
		q.post(toEvent(resp, err))
	})
}

// leaderDestination returns where a follower sends its requests to the leader.
func (q *Quorum) leaderDestination(f *followerState) (destination, bool) {
	to, ok := q.destination(q.election.LeaderID, q.leaderEndpoints)
	to.address = cmp.Or(f.altAddress, to.address)
	return to, ok
}

// leaderAddress returns the address that this node fetches from, or "" if it is not a follower.
func (q *Quorum) leaderAddress() string {
	f, ok := q.state.(*followerState)
	if !ok {
		return ""
	}
	to, _ := q.leaderDestination(f)
	return to.address
}

// ControllerAddress returns a controller's host:port, or "" if it is unknown. For the leader it is
// the address that this node fetches from, which may be newer than the voter set's.
func (q *Quorum) ControllerAddress(id int32) string {
	v := q.view.Load()
	if id == v.leader.LeaderID && v.leaderAddress != "" {
		return v.leaderAddress
	}
	voter := v.voters.Get(id)
	if voter == nil {
		return ""
	}
	to, _ := q.destination(id, voter.Endpoints)
	return to.address
}

// brokerNotAvailable is the error code for every request that reaches a stopped quorum.
var brokerNotAvailable = kerr.BrokerNotAvailable.Code

// sameCluster reports whether id is this cluster's id. A nil id matches.
func (q *Quorum) sameCluster(id *string) bool { return id == nil || *id == q.cfg.ClusterID }

// checkVoterRequest returns an error code if the sender of a Vote, BeginQuorumEpoch or
// EndQuorumEpoch request has an old epoch or an invalid id.
func (q *Quorum) checkVoterRequest(replicaID, epoch int32) int16 {
	switch {
	case epoch < q.election.Epoch:
		return kerr.FencedLeaderEpoch.Code
	case replicaID < 0:
		return kerr.InvalidRequest.Code
	}
	return 0
}

// isAddressedToSelf reports whether a request for the voter with this id and directory is meant for
// this replica. Old versions send a negative id and no directory, which match any replica.
func (q *Quorum) isAddressedToSelf(id int32, dir uuid.UUID) bool {
	return id < 0 || id == q.cfg.NodeID && (dir == uuid.Zero || dir == q.cfg.DirectoryID)
}

// leaderEndpoint returns the current leader's endpoint, if it is known.
func (q *Quorum) leaderEndpoint() (Endpoint, bool) {
	if q.election.LeaderID == NoNode {
		return Endpoint{}, false
	}
	if q.election.LeaderID == q.cfg.NodeID {
		return q.pickEndpoint(q.cfg.Listeners)
	}
	return q.pickEndpoint(q.leaderEndpoints)
}

// pickEndpoint chooses the endpoint of the controller listener, or else the first one.
func (q *Quorum) pickEndpoint(endpoints []Endpoint) (Endpoint, bool) {
	for _, e := range endpoints {
		if strings.EqualFold(e.Name, q.cfg.ListenerName) {
			return e, true
		}
	}
	if len(endpoints) > 0 {
		return endpoints[0], true
	}
	return Endpoint{}, false
}

// endpointsOf returns a voter's endpoints, or nil if id is not a voter.
func (q *Quorum) endpointsOf(id int32) []Endpoint {
	if v := q.voters().Get(id); v != nil {
		return v.Endpoints
	}
	return nil
}
