package env

import "crypto/tls"

// Gate decides when a listener accepts a connection. Only env/real consults it.
type Gate interface {
	// Admit blocks until the connection may be served; the listener accepts no other meanwhile. It
	// returns nil to refuse the connection.
	Admit(remoteAddr string, c Controls) Ticket
}

// Controls are the operations that a Gate may perform on a connection, from any goroutine.
type Controls interface {
	// Abort closes the connection; the handler's Closed gets the reason.
	Abort(reason error)
	// Flush starts writing the queued frames. It is called before the reader blocks.
	Flush()
}

// Ticket is an admitted connection's share of the node's resources.
type Ticket interface {
	// Reserve blocks until a frame of size bytes, whose first two bytes are apiKey, may be read into
	// memory. It returns false if the connection was closed.
	Reserve(size int, apiKey int16) bool
	// Received and Sent report progress in bytes.
	Received(n int)
	Sent(n int)
	// Close releases the share.
	Close()
}

// Socket is implemented by connections that are backed by a real socket.
type Socket interface {
	// Ticket returns the ticket that the listener's Gate issued for the connection, or nil.
	Ticket() Ticket
	// TLSState returns the result of the TLS handshake, or nil without TLS. It is valid from the
	// first message on.
	TLSState() *tls.ConnectionState
	// Cork holds back sent frames until Uncork. Uncork writes them on the caller's goroutine, as
	// far as the socket accepts them without blocking, which saves a thread wake-up. A frame's Done
	// may run inside Uncork.
	Cork()
	Uncork()
}
