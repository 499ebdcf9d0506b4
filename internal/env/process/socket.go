package process

import (
	"crypto/tls"

	"github.com/ottla-io/ottla/internal/env"
)

// Ticket implements env.Socket for accepted connections.
func (k *conn) Ticket() env.Ticket { return k.Conn.(env.Socket).Ticket() }

// TLSState implements env.Socket for accepted connections.
func (k *conn) TLSState() *tls.ConnectionState { return k.Conn.(env.Socket).TLSState() }

// Cork implements env.Socket for accepted connections.
func (k *conn) Cork() { k.Conn.(env.Socket).Cork() }

// Uncork implements env.Socket for accepted connections.
func (k *conn) Uncork() { k.Conn.(env.Socket).Uncork() }

// Arrived implements env.ReceiveBuffer for accepted connections.
func (k *conn) Arrived() int64 { return k.Conn.(env.ReceiveBuffer).Arrived() }

// LimitReceiveBuffer implements env.ReceiveBuffer for accepted connections.
func (k *conn) LimitReceiveBuffer(bytes int64) { k.Conn.(env.ReceiveBuffer).LimitReceiveBuffer(bytes) }

// Reset implements env.Resetter.
func (k *conn) Reset() {
	env.Reset(k.Conn)
	k.Close()
}
