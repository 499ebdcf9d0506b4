package env

import "crypto/tls"

// Gate is a listener's admission control: it decides whether and when the listener accepts a
// connection. Only env/real consults it.
type Gate interface {
	// Admit blocks until the connection may be served; the listener accepts no other connection
	// meanwhile. It returns nil to refuse the connection.
	Admit(remoteAddr string, c Controls) Ticket
}

// Controls are the operations that a Gate may perform on a connection, from any goroutine.
type Controls interface {
	// Abort closes the connection; the handler's Closed gets the reason.
	Abort(reason error)
	// Flush starts writing the queued frames. The Gate calls it before it blocks the goroutine that
	// reads the connection, because that goroutine would otherwise have written them.
	Flush()
	// FitBuffer keeps the kernel's buffer for one direction within allowed bytes, and lifts that
	// limit when a later call allows enough. It returns the memory that the buffer can hold until the
	// next read or write, and whether it is limited. A buffer of a configured size counts as 0.
	FitBuffer(d Direction, allowed int64) (bytes int64, limited bool)
}

// Direction selects one of a socket's two buffers.
type Direction int8

// The directions.
const (
	Receive Direction = iota
	Send
)

// Ticket is what a Gate issues for an admitted connection. It stands for the connection's place
// within the connection limits, and grants the memory for the connection's requests.
type Ticket interface {
	// Reserve blocks until a frame of size bytes, whose first two bytes are apiKey, may be read into
	// memory. It returns false if the connection was closed.
	Reserve(size int, apiKey int16) bool
	// Received and Sent tell the Gate that n more bytes were read or written.
	Received(n int)
	Sent(n int)
	// Close gives the connection's place and memory back to the Gate.
	Close()
}

// Socket is implemented by connections that are backed by a real socket.
type Socket interface {
	// Ticket returns the ticket that the listener's Gate issued for the connection, or nil.
	Ticket() Ticket
	// TLSState returns the result of the TLS handshake, or nil without TLS. It is valid from the
	// first message on.
	TLSState() *tls.ConnectionState
	// Cork makes Send only queue frames, without starting a writer goroutine, until Uncork is
	// called. Uncork writes the frames on the caller's goroutine, as far as the socket accepts them
	// without blocking, which saves a thread wake-up. A frame's Done may run inside Uncork.
	Cork()
	Uncork()
}
