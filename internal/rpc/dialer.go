package rpc

import (
	"cmp"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Dialer holds the settings that a node's connections to one kind of listener share. The zero
// value has Kafka's defaults.
type Dialer struct {
	// SetupTimeout bounds the name lookup, the connect and the handshake together
	// (socket.connection.setup.timeout.ms). It doubles with each failure, up to SetupTimeoutMax.
	SetupTimeout, SetupTimeoutMax time.Duration
	// Security is nil for plaintext.
	Security Security
	// Conditions, if set, learns of failed attempts to connect.
	Conditions *condition.Set
	// Traffic may be nil.
	Traffic *Traffic
	// ReceiveBuffer is the size of each socket's receive buffer. With 0 the kernel sizes it.
	ReceiveBuffer int
	// AnyRelease makes the handshake work with a Kafka that is older than KRaft. It then carries no
	// protocol.Lineage, so the client must send nothing whose order matters.
	AnyRelease bool
	// IsSettingUp, if set, reports whether the peers may not be installed yet. Any goroutine calls it.
	IsSettingUp func() bool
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
//
// A request that has failed does not take effect after a later request of the same client. The client
// resets the connection, which discards what the kernel has not delivered. For what has arrived
// already, the next handshake makes an Ottla peer close the old connection first (protocol.Lineage).
func (d Dialer) NewClient(e env.Env, p Peer) *Client {
	return &Client{e: e, dialer: d, peer: p, negotiate: true, lineage: protocol.Lineage{Client: uuid.Draw(e.Rand().Read)}}
}

// Successor returns a client that takes the place of c, which the caller closes. It keeps the promise of
// NewClient for the requests that c has given up.
func (c *Client) Successor(p Peer) *Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	lineage := c.lineage
	lineage.Generation++ // c may still complete an attempt
	return &Client{e: c.e, dialer: c.dialer, peer: p, negotiate: c.negotiate, lineage: lineage}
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
