package env

import "crypto/tls"

// Gate decides when a listener takes a connection. Only env/real consults it.
type Gate interface {
	// Admit blocks until the connection may be served; the listener accepts no other meanwhile. It
	// returns nil to refuse the connection.
	Admit(remoteAddr string, c Controls) Ticket
}

// Controls are what a Gate may do to a connection, from any goroutine.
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
	// Close gives the share back.
	Close()
}

// Socket is implemented by the connections that have a real socket underneath.
type Socket interface {
	// Ticket returns what the listener's Gate admitted the connection with, or nil.
	Ticket() Ticket
	// TLSState returns the result of the TLS handshake, or nil without TLS. It is valid from the
	// first message on.
	TLSState() *tls.ConnectionState
	// Cork holds back what is sent until Uncork, which writes it on the caller's goroutine as far as
	// the socket takes it at once. That saves a thread wake-up. Done may run inside Uncork.
	Cork()
	Uncork()
}
