package real

// maxDirectWrites is how many connections Uncork writes to per frame received. Further responses go
// to other goroutines, so that a record with many consumers does not hold up its own connection.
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
	write := len(k.out) > 0 && !k.writing && !k.closed && !k.readerWrites()
	k.writing = k.writing || write
	k.mu.Unlock()
	if write && (k.env.directWrites.Add(1) > maxDirectWrites || !k.write(false)) {
		go k.env.guard("connection", "write", k.writeAll)
	}
}

// readerWrites reports whether the reader will write the queue in a moment, when its handler
// returns. The lock is held.
func (k *conn) readerWrites() bool { return k.handling && k.env.Monotonic()-k.since <= patience }
