package rpc

import "time"

// Flow lets the handler of a Produce request slow its connection down. Its methods may be called from any
// goroutine, one at a time, until the response.
type Flow interface {
	// Hold stops reading the connection until Consume, so that no later request overtakes this one. It
	// returns false if the node has no memory for keeping the request.
	Hold() bool
	// Consume tells that the handler no longer refers to the request's records, which frees their memory.
	Consume()
	// Refuse tells that the records will not be appended. No later request of the connection is read, because
	// it would overtake the retry, and the connection closes after its responses. Consume may follow.
	Refuse(reason string)
	// Waited returns about how long the request has waited in the sockets, at most. patience is how long
	// its client waits for a response, given the request's timeout, or 0 for an unknown client.
	Waited(timeout time.Duration) (waited, patience time.Duration)
}
