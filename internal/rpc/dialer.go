package rpc

import (
	"cmp"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// Dialer holds the settings that a node's connections to one kind of listener share. The zero
// value has Kafka's defaults.
type Dialer struct {
	// SetupTimeout bounds the name lookup, the connect and the handshake together
	// (socket.connection.setup.timeout.ms). It doubles with each failure, up to SetupTimeoutMax.
	SetupTimeout, SetupTimeoutMax time.Duration
	// Security is nil for plaintext.
	Security Security
	// Traffic may be nil.
	Traffic *Traffic
}

// Peer describes the node that a client talks to.
type Peer struct {
	// Name identifies the node in the log, for example "broker 2".
	Name     string
	ClientID string
	// Address returns the node's current host:port, or "" if it is unknown. The client calls it
	// for every request, on the sender's goroutine, and reconnects when the result changes.
	Address func() string
	// OnDisconnect, if set, runs when the peer or the network closes an established connection.
	// It must not block.
	OnDisconnect func()
}

// At is the Peer.Address of a node that is known only by its address.
func At(addr string) func() string { return func() string { return addr } }

// NewClient returns the client for node-to-node requests. Each of its connections starts with
// ApiVersions, so the version given to Send is an upper bound.
func (d Dialer) NewClient(e env.Env, p Peer) *Client {
	return &Client{e: e, dialer: d, peer: p, negotiate: true}
}

// setupTimeout is the time allowed for a connection attempt that follows so many failed ones.
func (d Dialer) setupTimeout(failures int) time.Duration {
	timeout, limit := cmp.Or(d.SetupTimeout, 10*time.Second), cmp.Or(d.SetupTimeoutMax, 30*time.Second)
	for ; failures > 0 && timeout < limit/2; failures-- {
		timeout *= 2
	}
	if failures > 0 {
		return limit
	}
	return min(timeout, limit)
}
