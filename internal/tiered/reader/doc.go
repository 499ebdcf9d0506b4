// Package reader serves reads of remote segments from two bounded memory caches, one for chunks of
// records and one for indexes.
//
// A read is a plain function over the caches. If it needs bytes that are not cached, it returns
// ErrPending, and the Reader runs it again once they have arrived. No caller waits for the store.
//
// Called by package tiered from any goroutine. Never returns a batch whose CRC it has not checked,
// and never passes over bytes that it cannot read. No callback runs under Reader.mu.
package reader
