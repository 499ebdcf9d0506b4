package real

import (
	"crypto/tls"
	"encoding/binary"
	"net"

	"github.com/ottla-io/ottla/internal/env"
)

// pass takes an accepted socket through the listener's gate; false if the gate refuses it.
func (k *conn) pass(gate env.Gate, c net.Conn) bool {
	if gate == nil {
		return true
	}
	ticket := gate.Admit(c.RemoteAddr().String(), k)
	if ticket == nil {
		return false
	}
	k.mu.Lock()
	k.ticket, k.reader.ticket = ticket, ticket
	aborted := k.closed
	k.mu.Unlock()
	if aborted {
		ticket.Close()
	}
	return !aborted
}

// reserve waits for the memory of the frame under way and allocates it; false if the connection is
// closed. A paused connection reserves nothing, because it could not hand the frame over.
func (k *conn) reserve() bool {
	k.mu.Lock()
	k.awaitResume()
	k.mu.Unlock()
	r := &k.reader
	if !k.ticket.Reserve(r.size, int16(binary.BigEndian.Uint16(r.frame.B))) {
		return false
	}
	r.resize(r.size)
	return true
}

// Abort implements env.Controls.
func (k *conn) Abort(reason error) { k.shut(reason) }

// Flush implements env.Controls.
func (k *conn) Flush() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.handling = false
	k.startWriting()
}

// Ticket implements env.Socket.
func (k *conn) Ticket() env.Ticket { return k.ticket }

// TLSState implements env.Socket.
func (k *conn) TLSState() *tls.ConnectionState {
	if c, ok := k.c.(*tls.Conn); ok {
		return new(c.ConnectionState())
	}
	return nil
}
