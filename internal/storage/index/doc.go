// Package index owns the offset, time and transaction indexes of a segment (KIP-33, KIP-98).
// Package segment calls it, from any goroutine. It never reads records, so it cannot know whether
// an entry is correct: callers compare an entry with its batch before they trust it.
package index
