package server

import (
	"net/netip"
	"reflect"
	"time"

	"github.com/ottla-io/ottla/internal/acl"
	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/quota"
)

// Throttling follows KIP-219: the response goes out at once with its throttle time, and the
// connection is not read for that long.

// run runs a request's handler, and charges the time that it takes on the connection's goroutine.
func (conn *connection) run(x exchange) {
	c, quotas := x.base(), conn.server.opts.Quotas
	c.timed = quotas.Limits(quota.RequestTime) && conn.listener.kind == OnBroker && !exempt(x)
	if !c.timed {
		conn.authorizeAndHandle(x)
		return
	}
	client, began := c.client(), conn.server.env.Monotonic()
	conn.authorizeAndHandle(x) // the call may be reused from here on
	quotas.Charge(quota.RequestTime, client, 100*(conn.server.env.Monotonic()-began).Seconds())
}

// exempt reports whether a request is the cluster's own work or sets up a connection.
func exempt(x exchange) bool {
	switch req := x.request().(type) {
	case *protocol.FetchRequest:
		return (req.ReplicaId >= 0 || req.ReplicaState.ReplicaId >= 0) && x.base().ctx.MayCluster(acl.ClusterAction)
	case *protocol.AddPartitionsToTxnRequest:
		return len(req.Transactions) > 0 && x.base().ctx.MayCluster(acl.ClusterAction)
	case *protocol.ProduceRequest:
		return req.Acks == 0
	case *protocol.ApiVersionsRequest, *protocol.SaslHandshakeRequest, *protocol.SaslAuthenticateRequest:
		return true
	}
	return protocol.Lookup(x.base().api.key).ClusterAction && x.base().ctx.MayCluster(acl.ClusterAction)
}

func (x *call) client() quota.Client { return quota.ClientOf(x.ctx.Principal, x.ctx.ClientID) }

// throttle applies the longest throttle time of a call. resp is nil for Produce with acks=0.
func (x *call) throttle(resp protocol.Response) {
	quotas := x.conn.server.opts.Quotas
	delay := time.Duration(handlerThrottleMs(resp)) * time.Millisecond
	if x.api.key == protocol.KeyProduce && quotas.Limits(quota.Produce) {
		delay = quotas.Charge(quota.Produce, x.client(), float64(x.size))
	}
	if shareFetch, ok := resp.(*protocol.ShareFetchResponse); ok {
		delay = quotas.Charge(quota.Fetch, x.client(), float64(shareFetchBytes(shareFetch)))
	}
	if x.timed {
		delay = max(delay, quotas.Charge(quota.RequestTime, x.client(), 0))
	}
	if delay <= 0 {
		return
	}
	if resp != nil {
		if field := reflect.ValueOf(resp).Elem().FieldByName("ThrottleTimeMs"); field.IsValid() {
			field.SetInt(delay.Milliseconds())
		}
	}
	x.conn.server.recordThrottled(x.ctx.Client(), x.api.String(), delay)
	x.conn.mute(delay)
}

// handlerThrottleMs is the throttle time of the handlers that enforce a quota themselves.
func handlerThrottleMs(resp protocol.Response) int32 {
	switch r := resp.(type) {
	case *protocol.FetchResponse:
		return r.ThrottleTimeMs
	case *protocol.CreateTopicsResponse:
		return r.ThrottleTimeMs
	case *protocol.CreatePartitionsResponse:
		return r.ThrottleTimeMs
	case *protocol.DeleteTopicsResponse:
		return r.ThrottleTimeMs
	}
	return 0
}

func shareFetchBytes(resp *protocol.ShareFetchResponse) (n int) {
	for _, t := range resp.Responses {
		for _, p := range t.Partitions {
			n += len(p.Records)
		}
	}
	return n
}

// mute stops reading requests for at least d.
func (conn *connection) mute(d time.Duration) {
	conn.mu.Lock()
	defer conn.mu.Unlock()
	until := conn.server.env.Monotonic() + d
	if conn.ended || until <= conn.mutedUntil {
		return
	}
	conn.stopUnmute()
	conn.mutedUntil = until
	conn.socket.Pause()
	conn.unmute = conn.server.env.AfterFunc(d, func() {
		conn.mu.Lock()
		defer conn.mu.Unlock()
		if conn.mutedUntil == until {
			conn.mutedUntil = 0
			conn.resume()
		}
	})
}

// resume resumes reading, unless the calls in flight or a quota hold the connection back. The
// caller holds mu.
func (conn *connection) resume() {
	if !conn.paused && conn.mutedUntil == 0 {
		conn.socket.Resume()
	}
}

// stopUnmute cancels the timer that ends a throttle time. The caller holds mu.
func (conn *connection) stopUnmute() {
	if conn.unmute != nil {
		conn.unmute.Stop()
	}
}

// overConnectionQuota charges a new connection to its address. A connection above the quota is
// held unread for the throttle time and then closed.
func (conn *connection) overConnectionQuota() bool {
	peer, err := netip.ParseAddrPort(conn.remote)
	if err != nil || conn.listener.kind != OnBroker {
		return false
	}
	client := quota.Client{IP: peer.Addr().Unmap().WithZone("").String()}
	delay := conn.server.opts.Quotas.TryCharge(quota.Connections, client, 1)
	if delay > 0 {
		conn.server.recordThrottled(budget.Client{Address: peer.Addr().Unmap().String()}, "a new connection", delay)
		conn.socket.Pause()
		conn.server.env.AfterFunc(delay, func() { conn.drop("connection_creation_rate exceeded", nil) })
	}
	return delay > 0
}

func (s *Server) recordThrottled(client budget.Client, request string, delay time.Duration) {
	s.throttled.Add(1)
	if s.ThrottledClients.Count(client) {
		s.env.Logger().Info("Throttled a client that exceeds its quota", "principal", client.Principal, "clientId", client.ID,
			"address", client.Address, "request", request, "delay", delay)
	}
}

// Throttled counts the requests and connections that a client quota has throttled.
func (s *Server) Throttled() int64 { return s.throttled.Load() }
