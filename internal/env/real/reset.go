package real

import (
	"crypto/tls"
	"syscall"
)

// Reset implements env.Resetter.
func (k *conn) Reset() { k.resetWith(syscall.ECONNRESET) }

func (k *conn) resetWith(reason error) {
	k.mu.Lock()
	socket := k.socket
	k.mu.Unlock()
	if secured, ok := socket.(*tls.Conn); ok {
		socket = secured.NetConn().(*batchingConn).Conn
	}
	if tcp, ok := socket.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is broken already
	}
	k.closeWith(reason) // with a reason, TLS sends no close_notify, which the peer would read as EOF
}
