package process

import "github.com/ottla-io/ottla/internal/env"

// Options adapt an Env to a test.
type Options struct {
	// InBubble must be set inside a testing/synctest bubble; see bubble.go.
	InBubble bool
	// Intercept, if set, returns the Interceptor of each accepted connection.
	Intercept func(Socket) Interceptor
}

// Socket is the client's side of an Interceptor.
type Socket interface {
	Send(env.Outgoing)
	Close()
	// Flush starts writing the queued frames. Interceptor.Request calls it before it blocks.
	Flush()
}

// Interceptor sits between an accepted connection and the node, where frames are not encrypted.
type Interceptor interface {
	// Request owns a frame from the client. It may block, and calls deliver at most once.
	Request(frame *env.Buffer, deliver func(*env.Buffer))
	// Send takes the place of Socket.Send.
	Send(env.Outgoing)
	// Close ends the Interceptor's waits and closes the Socket. It may be called repeatedly.
	Close()
}
