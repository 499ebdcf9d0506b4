package server

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// fetchExchange is the exchange of Fetch, whatever its handler.
type fetchExchange interface {
	exchange
	onResponse(*rpc.FetchReply)
}

// BeginStream implements rpc.Pusher.
func (conn *connection) BeginStream() bool { return !conn.hasStream.Swap(true) }

// Push implements rpc.Pusher. A push is a call without a request.
func (conn *connection) Push(ctx *rpc.Context, reply *rpc.FetchReply) {
	a := conn.listener.table[protocol.KeyFetch]
	x := a.newCall().(fetchExchange)
	c := x.base()
	c.conn, c.api, c.ctx, c.state, c.isPush = conn, a, *ctx, callHandling, true
	c.ctx.CorrelationID = rpc.PushCorrelationID
	conn.mu.Lock()
	if !conn.closed { // otherwise onResponse ends the call
		conn.link(c)
	}
	conn.callsInFlight++
	conn.mu.Unlock()
	x.onResponse(reply)
}
