package real

// maxDirectWrites is the number of connections that Uncork writes to for each frame received.
// Further responses go to writer goroutines, so that a record with many consumers does not delay
// its producer's connection.
const maxDirectWrites = 16

// Cork implements env.Socket.
func (k *conn) Cork() {
	k.mu.Lock()
	k.corks++
	k.mu.Unlock()
}

// Uncork implements env.Socket.
func (k *conn) Uncork() {
	k.mu.Lock()
	k.corks--
	write := len(k.sendQueue) > 0 && !k.writing && !k.closed && !k.readerWrites()
	k.writing = k.writing || write
	k.mu.Unlock()
	if write && (k.env.directWrites.Add(1) > maxDirectWrites || !k.write(false)) {
		go k.env.guard("connection", "write", k.writeAll)
	}
}

// readerWrites reports whether the reader is about to write the queue, when its handler returns.
// The caller holds mu.
func (k *conn) readerWrites() bool {
	return k.handling && k.env.Monotonic()-k.handlingSince <= maxHandlerWait
}
