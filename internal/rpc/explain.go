package rpc

// Explainer is a Conn that keeps the causes of its requests' errors for the node's table of refusals.
type Explainer interface {
	Explain(correlationID int32, cause error)
}

// Explain tells the node's operator why the request fails, where the response has only an error code. The cause wraps
// that protocol error, and its text must hold no secret. Call Explain before responding, from any goroutine.
func (c *Context) Explain(cause error) {
	if conn, ok := c.Conn.(Explainer); ok {
		conn.Explain(c.CorrelationID, cause)
	}
}
