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
func (k *connection) run(x exchange) {
	c, quotas := x.base(), k.s.o.Quotas
	if c.timed = quotas.Limits(quota.RequestTime) && k.l.kind == OnBroker && !exempt(x); !c.timed {
		k.authorizeAndHandle(x)
		return
	}
	client, began := c.client(), k.s.env.Monotonic()
	k.authorizeAndHandle(x) // the call may be reused from here on
	quotas.Charge(quota.RequestTime, client, 100*(k.s.env.Monotonic()-began).Seconds())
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
	quotas := x.conn.s.o.Quotas
	delay := time.Duration(handlerThrottleMs(resp)) * time.Millisecond
	if x.api.key == protocol.KeyProduce && quotas.Limits(quota.Produce) {
		delay = quotas.Charge(quota.Produce, x.client(), float64(x.size))
	}
	if shared, ok := resp.(*protocol.ShareFetchResponse); ok {
		delay = quotas.Charge(quota.Fetch, x.client(), float64(shareFetchBytes(shared)))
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
	x.conn.s.noteThrottled(x.ctx.Client(), x.api.String(), delay)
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
func (k *connection) mute(d time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	until := k.s.env.Monotonic() + d
	if k.ended || until <= k.mutedUntil {
		return
	}
	k.stopUnmute()
	k.mutedUntil = until
	k.conn.Pause()
	k.unmute = k.s.env.AfterFunc(d, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.mutedUntil == until {
			k.mutedUntil = 0
			k.resume()
		}
	})
}

// resume reads on unless requests in flight or a quota hold the connection back. mu is held.
func (k *connection) resume() {
	if !k.paused && k.mutedUntil == 0 {
		k.conn.Resume()
	}
}

// stopUnmute cancels the end of a throttle time. mu is held.
func (k *connection) stopUnmute() {
	if k.unmute != nil {
		k.unmute.Stop()
	}
}

// overConnectionQuota charges a new connection to its address. A connection above the quota is
// held unread for the throttle time and then closed.
func (k *connection) overConnectionQuota() bool {
	peer, err := netip.ParseAddrPort(k.remote)
	if err != nil || k.l.kind != OnBroker {
		return false
	}
	delay := k.s.o.Quotas.TryCharge(quota.Connections, quota.Client{IP: peer.Addr().Unmap().WithZone("").String()}, 1)
	if delay > 0 {
		k.s.noteThrottled(budget.Client{Address: peer.Addr().Unmap().String()}, "a new connection", delay)
		k.conn.Pause()
		k.s.env.AfterFunc(delay, func() { k.drop("connection_creation_rate exceeded", nil) })
	}
	return delay > 0
}

func (s *Server) noteThrottled(client budget.Client, request string, delay time.Duration) {
	s.throttled.Add(1)
	if s.ThrottledClients.Count(client) {
		s.env.Logger().Info("Throttled a client that exceeds its quota", "principal", client.Principal, "clientId", client.ID,
			"address", client.Address, "request", request, "delay", delay)
	}
}

// Throttled counts the requests and connections that a client quota has throttled.
func (s *Server) Throttled() int64 { return s.throttled.Load() }
