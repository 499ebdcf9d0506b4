package raft

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// destination is where a request goes. The id is NoNode for a server of which only the address is known.
type destination struct {
	id      int32
	address string
}

// transport carries requests to other nodes. done is called once, from any goroutine, never inside send.
type transport interface {
	send(to destination, req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, error))
	close()
}

// rpcTransport has one connection to each address.
type rpcTransport struct {
	newClient func(address string) *rpc.Client

	mu      sync.Mutex
	clients map[string]*rpc.Client
}

func newRPCTransport(e env.Env, dialer rpc.Dialer, nodeID int32) *rpcTransport {
	clientID := "raft-client-" + strconv.Itoa(int(nodeID))
	return &rpcTransport{clients: map[string]*rpc.Client{}, newClient: func(address string) *rpc.Client {
		return dialer.NewClient(e, rpc.Peer{ClientID: clientID, Address: rpc.At(address)})
	}}
}

func (t *rpcTransport) send(to destination, req protocol.Request, version int16, timeout time.Duration, done func(protocol.Response, error)) {
	t.mu.Lock()
	c := t.clients[to.address]
	if c == nil {
		c = t.newClient(to.address)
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

// destination of a node of which endpoints are known.
func (q *Quorum) destination(id int32, endpoints []Endpoint) (destination, bool) {
	e, ok := q.pickEndpoint(endpoints)
	if !ok {
		return destination{}, false
	}
	return destination{id, e.address()}, true
}

// send asks another node; the answer, or the lack of it, comes back as an event.
func (q *Quorum) send(to destination, req protocol.Request, version int16, answer func(protocol.Response, error) Event) {
	q.net.send(to, req, version, q.cfg.RequestTimeout, func(resp protocol.Response, err error) {
		q.post(answer(resp, err))
	})
}

// leaderAddress is where this node fetches from the leader, or "" if it follows none.
func (q *Quorum) leaderAddress() string {
	f, ok := q.state.(*follower)
	if !ok {
		return ""
	}
	to, _ := q.destination(q.election.LeaderID, q.leaderEndpoints)
	return cmp.Or(f.via, to.address)
}

// ControllerAddress is a controller's host:port, or "" if it is unknown. For the leader it is the
// address that this node fetches from, which may be newer than the voter set's. Any goroutine.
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
