package server

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/quota"
)

// This file bounds the requests that a connection has in progress, and implements rpc.Flow.
// docs/design/backpressure.md has the queues before and after this one.

const (
	// A connection may have as many bytes in progress as were answered in the last one to two windowPeriods,
	// and at least minWindowBytes. Where responses are slow, it thus has one large request, as in Kafka.
	windowPeriod   = 250 * time.Millisecond
	minWindowBytes = 512 << 10
	// A request of up to maxModestBytes may wait in the part of the parked budget that bulk producers cannot fill.
	maxModestBytes = 256 << 10
	// refusalLinger lets the last responses reach the client. A close with unread requests is a reset, which
	// would discard them.
	refusalLinger = time.Second
)

// window returns the request bytes in progress at which reading pauses. The caller holds mu.
func (conn *connection) window(now time.Duration) int {
	return min(max(int(conn.answered.Sum(now)), minWindowBytes), conn.server.opts.MaxInFlightBytes)
}

// Hold implements rpc.Flow.
func (x *call) Hold() bool {
	conn := x.conn
	conn.mu.Lock()
	x.holds, conn.held = true, true
	conn.socket.Pause()
	conn.mu.Unlock()
	conn.watchUnread()
	return x.lease.Park(x.size > maxModestBytes)
}

// Consume implements rpc.Flow. It also charges the records to the client's quota, so that a connection
// whose responses wait for followers is muted before its next request.
func (x *call) Consume() {
	conn := x.conn
	x.chargeProduce()
	x.lease.ReleaseFrame(x.size)
	x.frame.Release()
	x.frame = nil
	if x.holds {
		conn.mu.Lock()
		conn.held = false
		conn.resume()
		conn.mu.Unlock()
	}
}

// chargeProduce charges a Produce request to its client's quota once, and mutes the connection if that is exceeded.
func (x *call) chargeProduce() {
	quotas := x.conn.server.opts.Quotas
	if x.isCharged || x.api.key != protocol.KeyProduce || !quotas.Limits(quota.Produce) {
		return
	}
	x.isCharged = true
	if x.produceDelay = quotas.Charge(quota.Produce, x.quotaClient(), float64(x.size)); x.produceDelay > 0 {
		x.conn.mute(x.produceDelay)
		x.conn.watchUnread()
	}
}

// Refuse implements rpc.Flow.
func (x *call) Refuse(reason string) {
	conn := x.conn
	x.isCharged = true // its retry will be
	conn.mu.Lock()
	defer conn.mu.Unlock()
	conn.refusal = reason
	conn.socket.Pause()
}

// closeAfterRefusal runs when the last response of a connection with a refused request has been written.
func (conn *connection) closeAfterRefusal(reason string) {
	conn.server.env.AfterFunc(refusalLinger, func() {
		conn.drop("a Produce request was refused, and the client must send it and the later ones again", errors.New(reason))
	})
}

// Waited implements rpc.Flow.
func (x *call) Waited(timeout time.Duration) (waited, patience time.Duration) {
	return x.waited, libraryOf(x.ctx.ClientSoftwareName).patience(timeout)
}
