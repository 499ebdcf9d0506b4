package real

import (
	"crypto/tls"
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/env"
)

// passGate asks the listener's admission control (env.Gate) to admit an accepted socket, and
// reports whether it did. An admitted connection gets a ticket, which grants the memory for its
// requests.
func (k *conn) passGate(gate env.Gate) bool {
	if gate == nil {
		return true
	}
	ticket := gate.Admit(k.RemoteAddr(), k)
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

// reserve waits until the connection's ticket grants the memory for the whole incomplete frame, and
// then allocates it. It returns false if the connection is closed. A paused connection first waits
// to be resumed, so that it does not hold memory for a frame that it cannot deliver.
func (k *conn) reserve() bool {
	r := &k.reader
	k.mu.Lock()
	k.awaitResume(r.frame.B)
	k.mu.Unlock()
	// The first two bytes of a request are its API key.
	if !k.ticket.Reserve(r.size, int16(binary.BigEndian.Uint16(r.frame.B))) {
		return false
	}
	r.resize(r.size)
	return true
}

// Abort implements env.Controls. It resets a connection in the middle of a write, because after a plain close the kernel
// keeps the unsent bytes of a client that does not read for minutes.
func (k *conn) Abort(reason error) {
	k.mu.Lock()
	isWriting := k.writing
	k.mu.Unlock()
	if isWriting {
		k.resetWith(reason)
		return
	}
	k.closeWith(reason)
}

// Flush implements env.Controls.
func (k *conn) Flush() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.handling = false
	k.startWriting()
}

// FitBuffer implements env.Controls.
func (k *conn) FitBuffer(d env.Direction, allowed int64) (bytes int64, limited bool) {
	return k.buffers.fit(d, allowed)
}

// Arrived implements env.ReceiveBuffer.
func (k *conn) Arrived() int64 { return k.buffers.unread() + k.reader.received.Load() }

// LimitReceiveBuffer implements env.ReceiveBuffer.
func (k *conn) LimitReceiveBuffer(bytes int64) { k.buffers.limitReceive(bytes) }

// Ticket implements env.Socket.
func (k *conn) Ticket() env.Ticket { return k.ticket }

// TLSState implements env.Socket.
func (k *conn) TLSState() *tls.ConnectionState {
	if c, ok := k.socket.(*tls.Conn); ok {
		return new(c.ConnectionState())
	}
	return nil
}
