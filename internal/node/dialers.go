package node

import (
	"time"

	"github.com/ottla-io/ottla/internal/rpc"
)

// controllerDialer returns the settings for connections to controllers.
func (n *Node) controllerDialer() rpc.Dialer { return n.Dialer(n.cfg.ControllerListeners[0]) }

// brokerDialer returns the settings for connections to other brokers' inter-broker listener.
func (n *Node) brokerDialer() rpc.Dialer { return n.Dialer(n.cfg.InterBrokerListener) }

// replicaDialer returns the settings for the connections over which followers receive records.
func (n *Node) replicaDialer() rpc.Dialer {
	d := n.brokerDialer()
	d.ReceiveBuffer = n.cfg.SocketBuffer("replica.socket.receive.buffer.bytes")
	return d
}

// Dialer returns the settings for connections to a listener of other nodes.
func (n *Node) Dialer(listener string) rpc.Dialer {
	return rpc.Dialer{
		Conditions:      n.conditions,
		Security:        n.security.All()[listener],
		SetupTimeout:    n.cfg.Duration("socket.connection.setup.timeout.ms"),
		SetupTimeoutMax: n.cfg.Duration("socket.connection.setup.timeout.max.ms"),
	}
}

// heartbeatTimeout returns how long a heartbeat waits for a response on one connection. A heartbeat
// is sent one interval into the broker's session. It waits for half of the rest of the session,
// which leaves the other half for a retry on a new connection. The result is at least a quarter of
// the session, unless controller.socket.timeout.ms is smaller.
func (n *Node) heartbeatTimeout() time.Duration {
	session := n.cfg.Duration("broker.session.timeout.ms")
	half := max((session-n.cfg.Duration("broker.heartbeat.interval.ms"))/2, session/4)
	return min(half, n.cfg.Duration("controller.socket.timeout.ms"))
}
