package server

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// A connection's requests take effect in their order, because a client's request starts when the earlier ones have
// their responses. Until then it stays in the socket layer, where it takes no request memory.
//
// There are two exceptions. A Produce may overlap other Produce requests, and an OffsetCommit other commits. Their
// handlers append in the order of their start, and then only wait for followers.
//
// The rule does not apply to Ottla's nodes. Their requests, such as the markers of two producers, are independent of
// each other, and a node that needs an order keeps it itself, as package broker/channel does.

// mayOverlap reports whether the connection reads on while a request of this API is in progress.
func (conn *connection) mayOverlap(key int16) bool {
	if conn.isNode {
		return !isLargeListing(key) // any client can claim to be a node
	}
	return key == protocol.KeyProduce || key == protocol.KeyOffsetCommit
}

// isLargeListing reports whether a response can be as large as a coordinator's state. It is charged only once the
// coordinator has built it, so a connection must not ask for many at once.
func isLargeListing(key int16) bool {
	switch key {
	case protocol.KeyOffsetFetch, protocol.KeyListGroups, protocol.KeyDescribeGroups, protocol.KeyConsumerGroupDescribe,
		protocol.KeyShareGroupDescribe, protocol.KeyStreamsGroupDescribe, protocol.KeyDescribeShareGroupOffsets,
		protocol.KeyListTransactions, protocol.KeyDescribeTransactions:
		return true
	}
	return false
}

// keepOrder lets only requests of the same API start beside a client's request that may overlap. Any other request
// pauses reading altogether; see maxCallsWith. The caller holds mu.
func (conn *connection) keepOrder(key int16) {
	if !conn.isNode && !conn.isRestricted && conn.mayOverlap(key) {
		conn.isRestricted = true
		conn.socket.AllowOnly(key)
	}
}

// allowAll undoes keepOrder when no request is in progress. The caller holds mu.
func (conn *connection) allowAll() {
	if conn.isRestricted {
		conn.isRestricted = false
		conn.socket.AllowOnly(env.AnyAPI)
	}
}

// Hold implements rpc.Flow.
func (x *call) Hold() (release func()) {
	conn := x.conn // x may be reused before the release
	conn.mu.Lock()
	defer conn.mu.Unlock()
	conn.isHeld = true
	conn.socket.Pause()
	return func() {
		conn.mu.Lock()
		defer conn.mu.Unlock()
		conn.isHeld = false
		conn.resume()
	}
}
