package rpc

// Flow is the connection's side of a request.
type Flow interface {
	// Appended tells that the handler of Produce no longer refers to the request's records, which frees their
	// memory. isSlow says that the response will be slow, so the connection reads no further request
	// until then. The handler calls it once before it responds, from any goroutine.
	Appended(isSlow bool)
	// ResponseRoom returns how large a handler that can choose should make its response at most. It can be negative.
	ResponseRoom() int64
}
