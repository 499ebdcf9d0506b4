package real

// maxDirectWrites limits how many times Uncork writes on its caller's goroutine after the node has
// received a frame. One Produce request can complete the fetches of many consumers. Beyond this
// limit their responses go to writer goroutines, so that they do not delay the producer's
// connection.
const maxDirectWrites = 16

// Cork implements env.Socket. Until Uncork, Send only queues frames and starts no writer goroutine.
func (k *conn) Cork() {
	k.mu.Lock()
	k.corks++
	k.mu.Unlock()
}

// Uncork implements env.Socket. It writes the queued frames without blocking, and leaves the rest
// to a writer goroutine.
func (k *conn) Uncork() {
	k.mu.Lock()
	k.corks--
	mustWrite := len(k.sendQueue) > 0 && !k.writing && !k.closed && !k.readerWillWrite()
	k.writing = k.writing || mustWrite
	k.mu.Unlock()
	if mustWrite && (k.env.directWrites.Add(1) > maxDirectWrites || !k.write(nonBlocking)) {
		go k.env.guard("connection", "write", k.writeAll)
	}
}

// readerWillWrite reports whether the connection's reading goroutine will soon write the queued
// frames itself, because it is running a handler that started recently. The caller holds mu.
func (k *conn) readerWillWrite() bool {
	return k.handling && k.env.Monotonic()-k.handlingSince <= maxHandlerWait
}
